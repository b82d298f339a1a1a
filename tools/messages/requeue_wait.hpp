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
///  1. `empty` is only for a drain that began after the broker had requeued the messages of every
///     cut link. A broker that counts no consumers must do that within `hold_time`.
///  2. It comes by the second drain after the last other consumer's end, or for such a broker after
///     `hold_time`.
///  3. No wait lasts longer than twice `hold_time`, whatever is cut meanwhile.
class requeue_wait {
public:
    using time_point = std::chrono::steady_clock::time_point;

    explicit requeue_wait(std::chrono::milliseconds hold_time) : hold_time_{hold_time} {}

    void on_cut(time_point now) noexcept { cut_at_ = now; }

    enum class ruling : std::uint8_t { empty, drain_again, wait, overdue };

    /// A drain has found nothing.
    /// @param other_consumers as the broker has counted them since; a cut link is one
    ruling on_empty(std::optional<std::uint64_t> other_consumers, time_point now) noexcept
    {
        if (!cut_at_)
            return ruling::empty;
        if (other_consumers ? *other_consumers == 0 : now - *cut_at_ >= hold_time_) {
            cut_at_.reset();
            waits_since_.reset();
            return ruling::drain_again;
        }
        waits_since_ = waits_since_.value_or(now);
        return now - *waits_since_ > 2 * hold_time_ ? ruling::overdue : ruling::wait;
    }

    bool may_be_held() const noexcept { return cut_at_.has_value(); }

private:
    std::chrono::milliseconds hold_time_;
    std::optional<time_point> cut_at_;
    std::optional<time_point> waits_since_;
};

}  // namespace sluice::tools
