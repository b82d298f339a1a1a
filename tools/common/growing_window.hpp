// How many messages `recv` and `move` may hold, as a state machine without I/O.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace sluice::tools {

/// If the output or the target fails, the held messages return to the broker, which may count that
/// as a failed delivery. So the window starts at one, and grows with each confirmed message.
///
/// Promises, tested on generated cases in tests/tools/growing_window_test.cpp:
///  1. Until open_fully(), the size exceeds the number of confirmed messages by at most 1.
///  2. It is at least 1, and doubles with each window that is confirmed, up to `size_max`.
class growing_window {
public:
    using time_point = std::chrono::steady_clock::time_point;

    explicit growing_window(std::uint64_t size_max) noexcept : size_max_{size_max} {}

    void on_confirmed(std::uint64_t count) noexcept { current_ += count; }
    /// Keeps only the last one to two seconds of confirmations. The window then follows an output
    /// that slows down, which leaves the messages to other consumers.
    void forget_old(time_point now) noexcept
    {
        if (now - period_began_ < std::chrono::seconds{1})
            return;
        previous_ = std::exchange(current_, 0);
        period_began_ = now;
    }
    /// For a source that counts no returns, and may drop messages that wait for credit.
    void open_fully() noexcept { least_ = size_max_; }
    /// How many messages may be requested while `held` are unconfirmed.
    std::uint64_t room(std::uint64_t held) const noexcept
    {
        auto const size = std::min(least_ + previous_ + current_, size_max_);
        return size - std::min(size, held);
    }

private:
    std::uint64_t size_max_;
    std::uint64_t least_ = 1;
    std::uint64_t previous_ = 0;  // confirmed in the period before the current one
    std::uint64_t current_ = 0;
    time_point period_began_;
};

}  // namespace sluice::tools
