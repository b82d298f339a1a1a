// The share of a dispatcher's thread that failing retries get.
#pragma once

#include <chrono>

namespace sluice::dispatch::detail {

/// Limits the time that failing retries take from other messages. Pure state machine. Promises,
/// tested in tests/dispatch/failure_backoff_test.cpp:
///  1. While other messages succeed, failed retries take at most a quarter of the time,
///     apart from `burst` and one try.
///  2. While nothing succeeds, no retry waits longer than `pause_max` after the latest failure, so
///     the end of an outage is noticed.
class retry_share {
public:
    using clock_time = std::chrono::milliseconds;

    /// Retries may be so far ahead of their share, so that a few short ones are never delayed.
    static constexpr clock_time burst{250};

    explicit retry_share(clock_time pause_max) noexcept : pause_max_{pause_max} {}

    /// No retry starts before this time.
    clock_time next_retry() const noexcept;
    /// A retry has failed. A message's first try is no retry.
    void on_failure(clock_time started, clock_time now) noexcept;
    /// Any try has succeeded.
    void on_success(clock_time now) noexcept;

private:
    using fine_time = std::chrono::microseconds;

    void forgive_if_idle(clock_time now) noexcept;

    clock_time pause_max_;
    /// The time up to which failed retries have used their share. Each adds four times its
    /// duration.
    fine_time spent_until_{};
    /// When the latest retry failed.
    clock_time failed_at_{};
    /// Whether a try has succeeded since then.
    bool others_succeed_ = false;
};

}  // namespace sluice::dispatch::detail
