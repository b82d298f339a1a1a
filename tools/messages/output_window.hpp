// How many messages may be on their way from the broker to the output.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace sluice::tools {

/// If the output fails, these messages return to the broker, which may count that as a failed
/// delivery. So the output has to earn them. It does no I/O.
///
/// Promises, tested on generated cases in tests/tools/unconfirmed_output_test.cpp:
///  1. The size is at least 1, and exceeds the number of confirmed messages by at most 1.
///  2. Within a second, it doubles with each window that is confirmed, up to size_max.
///  3. It follows an output that slows down, which leaves the messages to other consumers.
class output_window {
public:
    using time_point = std::chrono::steady_clock::time_point;
    static constexpr std::uint64_t size_max = 65'536;

    void on_confirmed(std::uint64_t count, time_point now) noexcept
    {
        if (now - period_began_ >= std::chrono::seconds{1}) {
            previous_ = std::exchange(current_, 0);
            period_began_ = now;
        }
        current_ += count;
    }
    /// For a topic, which takes no message back, and drops those that wait for credit too long.
    /// The size is then size_max.
    void open_fully() noexcept { least_ = size_max; }
    std::uint64_t size() const noexcept
    {
        return std::min(least_ + previous_ + current_, size_max);
    }

private:
    std::uint64_t least_ = 1;
    std::uint64_t previous_ = 0;  // confirmed in the period before the current one
    std::uint64_t current_ = 0;
    time_point period_began_;
};

}  // namespace sluice::tools
