// Decides which part of a connection's I/O is left to the thread that runs its handlers.
#pragma once

#include <atomic>
#include <cstdint>

namespace sluice::client::detail {

/// A loan begins when a turn starts several handlers, and the I/O thread reviews it after each
/// millisecond. Waking that thread for each command or read would cost more than the handlers do.
///
/// Promise: the first period without a write by the handlers' thread ends the loan, and the first
/// without input returns the input. So a handler that blocks delays nothing beyond two periods.
/// Thread-safe, so that a review does not have to wait for a turn.
class connection_loan {
public:
    enum class extent : std::uint8_t {
        none,
        output,            ///< the commands of handlers do not wake the I/O thread
        output_and_input,  ///< neither does the socket
    };
    /// What the handlers' thread has to write in a period to keep the loan.
    static constexpr std::uint64_t commands_min = 128;

    bool is_on() const noexcept { return is_on_; }
    /// @pre !is_on()
    void begin() noexcept
    {
        written_ = 0;
        is_on_ = true;
    }
    /// The caller then has to look for commands.
    void end() noexcept { is_on_ = false; }
    void on_written(unsigned commands) noexcept { written_ += commands; }
    void on_read() noexcept { was_read_.store(true, std::memory_order_relaxed); }
    /// @returns the loan for the next period
    extent review() noexcept
    {
        auto const was_read = was_read_.exchange(false);
        if (written_.exchange(0) >= commands_min)
            return was_read ? extent::output_and_input : extent::output;
        return extent::none;
    }

private:
    std::atomic<std::uint64_t> written_{0};
    std::atomic<bool> was_read_{false};
    std::atomic<bool> is_on_{false};
};

}  // namespace sluice::client::detail
