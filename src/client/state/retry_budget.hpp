// Limits what retries take from new messages and from a backend that is down.
#pragma once

#include "client/state/consumer_rules.hpp"

namespace sluice::client::detail {

/// It covers the retries that new messages do not wait for. Promises:
///  1. They get half of the workers, or the only one.
///  2. Those that fail keep to their retry_share.
///  3. While nothing succeeds, each 1,024 set-aside messages share ten tries in one `backoff_max`.
class retry_budget {
public:
    explicit retry_budget(consumer_rules const& rules) noexcept
        : workers_{std::max<std::int64_t>(1, static_cast<std::int64_t>(rules.concurrency / 2))},
          spacing_{rules.backoff_max / 10},
          share_{std::max(rules.backoff_max, retry_pause{}.max),
                 static_cast<std::int64_t>(rules.concurrency)}
    {
    }

    bool has_worker() const noexcept { return running_ < workers_; }
    clock_time next_retry() const noexcept { return share_.next_retry(); }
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
        share_.on_failure(started, now);
    }
    /// Of any try, also one outside the budget.
    void on_success(bool was_set_aside, clock_time now) noexcept
    {
        share_.on_success(now);
        next_set_aside_ = {};
        is_recovering_ |= was_set_aside;
    }

private:
    /// How many set-aside messages share ten tries in one `backoff_max`.
    static constexpr std::size_t share_size = 1'024;

    /// How many retries may run at once.
    std::int64_t workers_;
    /// The time between two tries of set-aside messages, if there are at most 1,024 of them.
    clock_time spacing_;
    retry_share share_;
    /// How many retries are between on_start() and on_end().
    std::int64_t running_ = 0;
    /// No set-aside message starts before this time. space_out() sets it; a success clears it.
    clock_time next_set_aside_{};
    /// Whether the latest retry that started was not of a set-aside message.
    bool prefers_set_aside_ = false;
    /// Set when a set-aside message succeeds, until a retry fails. Tries are not spaced out
    /// meanwhile.
    bool is_recovering_ = false;
};

}  // namespace sluice::client::detail
