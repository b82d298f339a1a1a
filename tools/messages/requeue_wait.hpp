// When a drain counts again after a connection was cut, as a state machine without I/O.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

namespace sluice::tools {

/// A broker that has not noticed a cut still holds the old link's messages, so the queue only looks
/// empty.
///
/// Promises, tested on generated cases in tests/tools/requeue_wait_test.cpp:
///  1. on_empty() is true only for a drain that began after the broker had requeued the messages of
///     every cut link, if it does that within `hold_time`.
///  2. It is true for the second drain after `hold_time`, or after the last other consumer's end.
class requeue_wait {
public:
    using time_point = std::chrono::steady_clock::time_point;

    explicit requeue_wait(std::chrono::milliseconds hold_time) : hold_time_{hold_time} {}

    void on_cut(time_point now) noexcept { cut_at_ = now; }

    /// A drain has found nothing.
    /// @param other_consumers as the broker has counted them since; a cut link is one
    /// @returns whether the queue is empty
    bool on_empty(std::optional<std::uint64_t> other_consumers, time_point now) noexcept
    {
        if (!cut_at_)
            return true;
        if (other_consumers == 0u || !may_be_held(now))
            cut_at_.reset();
        return false;
    }

    bool may_be_held(time_point now) const noexcept
    {
        return cut_at_ && now - *cut_at_ < hold_time_;
    }

private:
    std::chrono::milliseconds hold_time_;
    std::optional<time_point> cut_at_;
};

}  // namespace sluice::tools
