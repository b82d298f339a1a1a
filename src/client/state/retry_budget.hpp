// Limits what retries take from new messages and from a backend that is down.
#pragma once

#include "client/state/consumer_rules.hpp"

#include <chrono>

namespace sluice::client::detail {

/// It covers the retries that new messages do not wait for. Promises:
///  1. They get half of the workers, or the only one.
///  2. Those that fail get half of these workers' time.
///  3. While nothing succeeds, each 1,024 set-aside messages share ten tries in one `backoff_max`.
class retry_budget {
public:
    explicit retry_budget(consumer_rules const& rules) noexcept
        : workers_{std::max<std::int64_t>(1, static_cast<std::int64_t>(rules.concurrency / 2))},
          spacing_{rules.backoff_max / 10}
    {
    }

    bool has_worker() const noexcept { return running_ < workers_; }
    clock_time next_retry() const noexcept
    {
        return std::chrono::duration_cast<clock_time>(spent_until_) - burst;
    }
    clock_time next_set_aside() const noexcept { return std::max(next_retry(), next_set_aside_); }
    /// Recent failures and set-aside messages take turns, so neither kind starves the other.
    bool prefers_set_aside() const noexcept { return prefers_set_aside_; }

    void on_start(bool is_set_aside) noexcept
    {
        ++running_;
        prefers_set_aside_ = !is_set_aside;
    }
    /// One of `count` set-aside messages starts because its backoff is over.
    void space_out(std::size_t count, clock_time now) noexcept
    {
        auto const shares = 1 + (count - 1) / share_size;
        if (!is_recovering_)
            next_set_aside_ = now + spacing_ / static_cast<std::int64_t>(shares);
    }
    void on_end() noexcept { --running_; }
    void on_failure(clock_time started, clock_time now) noexcept
    {
        is_recovering_ = false;
        spent_until_ =
            std::max<fine_time>(spent_until_, started) + 2 * fine_time{now - started} / workers_;
    }
    /// Of any try, also one outside the budget.
    void on_success(bool was_set_aside) noexcept
    {
        next_set_aside_ = {};
        is_recovering_ |= was_set_aside;
    }

private:
    using fine_time = std::chrono::microseconds;
    /// Retries may be so far ahead of their share, so that a few short ones are never delayed.
    static constexpr clock_time burst{250};
    /// How many set-aside messages share ten tries in one `backoff_max`.
    static constexpr std::size_t share_size = 1'024;

    /// How many retries may run at once.
    std::int64_t workers_;
    /// The time between two tries of set-aside messages, if there are at most 1,024 of them.
    clock_time spacing_;
    /// How many retries are between on_start() and on_end().
    std::int64_t running_ = 0;
    /// The time up to which failed retries have used their share. Each adds twice its duration,
    /// divided by workers_.
    fine_time spent_until_{};
    /// No set-aside message starts before this time. space_out() sets it; a success clears it.
    clock_time next_set_aside_{};
    /// Whether the latest retry that started was not of a set-aside message.
    bool prefers_set_aside_ = false;
    /// Set when a set-aside message succeeds, until a retry fails. Tries are not spaced out
    /// meanwhile.
    bool is_recovering_ = false;
};

}  // namespace sluice::client::detail
