// Decides when the next new message and the next retry may start.
#pragma once

#include "client/retries/retry_rules.hpp"

#include <set>

namespace sluice::client::detail {

/// The retries' share of the workers, and the brake. It knows no single message. Pure state
/// machine.
///
/// A *run* consists of the first tries that have failed since the latest success. Those of
/// redeliveries that count as retries apply the brake only to retries.
class retry_pace {
public:
    explicit retry_pace(retry_rules const& rules) noexcept
        : seats_{rules.workers == retry_rules::unknown_workers
                     ? SIZE_MAX
                     : std::max<std::size_t>(1, rules.workers / 2)},
          rest_max_{rules.pause.max},
          probe_interval_{rules.probe_interval}
    {
    }

    bool is_in_run() const noexcept { return run_.length > 0; }
    bool is_braking() const noexcept { return run_.length >= retry_rules::brake_after; }
    std::size_t running_retries() const noexcept { return retries_; }

    clock_time next_first_try() const noexcept { return run_.next_first_try; }
    /// `never_due` while all the workers that retries may use are running one.
    clock_time next_retry() const noexcept
    {
        if (retries_ == seats_)
            return never_due;
        return std::max(run_.next_retry, must_await_rest() ? *resting_.begin() : clock_time{});
    }

    void on_first_try(clock_time now) noexcept
    {
        if (is_braking())
            run_.next_first_try = now + probe_interval_;
    }
    /// @pre next_retry() <= `now`
    void on_retry(clock_time now) noexcept
    {
        if (must_await_rest())
            resting_.erase(resting_.begin());
        ++retries_;
        if (run_.length + run_.redeliveries >= retry_rules::brake_after)
            run_.next_retry = now + probe_interval_;
    }
    /// The program has begun a retry by itself. @pre its workers are unknown
    void on_unplanned_retry() noexcept { ++retries_; }
    /// A retry is over, whatever its result.
    void on_retry_ended() noexcept { --retries_; }
    /// Its worker takes no retry for as long again. Unknown workers rest together.
    void on_retry_failed(clock_time lasted, clock_time now)
    {
        resting_.insert(now + std::min(lasted, rest_max_));
        if (seats_ == SIZE_MAX && resting_.size() > 1)
            resting_.erase(resting_.begin());
    }
    void on_first_failure(bool counts_as_retry) noexcept
    {
        ++(counts_as_retry ? run_.redeliveries : run_.length);
    }
    void on_success() noexcept { run_ = {}; }

private:
    struct run {
        std::size_t length = 0;
        std::size_t redeliveries = 0;  ///< that `length` leaves out
        clock_time next_first_try{};   ///< these two stay 0 until the brake applies
        clock_time next_retry{};
    };

    bool must_await_rest() const noexcept
    {
        return !resting_.empty() && (seats_ == SIZE_MAX || retries_ + resting_.size() >= seats_);
    }

    /// How many retries may run at once.
    std::size_t seats_;
    clock_time rest_max_;
    clock_time probe_interval_;
    /// How many retries are between on_retry() and on_retry_ended().
    std::size_t retries_ = 0;
    /// For each seat whose latest retry has failed, the end of its rest.
    std::multiset<clock_time> resting_;
    run run_;
};

}  // namespace sluice::client::detail
