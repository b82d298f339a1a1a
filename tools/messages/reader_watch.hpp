// When to give up on the reader of the output, as a state machine without I/O.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

namespace sluice::tools {

/// Promises, tested on generated cases in tests/tools/unconfirmed_output_test.cpp:
///  1. Without a signal, it gives up only on a reader that has taken nothing at all, and does so
///     once the output has waited for first_read_max(). After keep_waiting(), it never does.
///  2. After a signal, it gives up once the reader has taken nothing for pause_max, and not before.
class reader_watch {
public:
    using time_point = std::chrono::steady_clock::time_point;
    using seconds = std::chrono::duration<double>;
    enum class verdict : std::uint8_t { wait, never_read, paused };

    static constexpr seconds pause_max{1};

    /// @param timeout the command's --timeout. A shorter one than 3 s leaves a reader that long,
    /// since it may have been started together with the command.
    explicit reader_watch(std::optional<double> timeout = {}) noexcept
        : first_read_max_{std::max(timeout.value_or(30), 3.0)}
    {
    }

    seconds first_read_max() const noexcept { return first_read_max_; }
    /// The reader may have begun unseen, or giving up would lose messages.
    void keep_waiting() noexcept { keeps_waiting_ = true; }

    /// Call it while output waits for the reader.
    /// @param taken starts at 0, and grows whenever the reader is seen to take something
    verdict on_wait(std::uint64_t taken, bool has_signal, time_point now) noexcept
    {
        if (!since_ || taken != taken_ || has_signal != has_signal_)
            since_ = now;
        taken_ = taken;
        has_signal_ = has_signal;
        if (has_signal)
            return now - *since_ >= pause_max ? verdict::paused : verdict::wait;
        if (taken != 0 || keeps_waiting_)
            return verdict::wait;
        return now - *since_ >= first_read_max_ ? verdict::never_read : verdict::wait;
    }

private:
    seconds first_read_max_;
    std::optional<time_point> since_;
    std::uint64_t taken_ = 0;
    bool has_signal_ = false;
    bool keeps_waiting_ = false;
};

}  // namespace sluice::tools
