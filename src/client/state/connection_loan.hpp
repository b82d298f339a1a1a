// Decides which part of a connection's I/O is left to its busy handlers and callers.
#pragma once

#include "client/state/io_names.hpp"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace sluice::client::detail {

/// A loan begins when a turn starts several handlers, when large messages or the reads of a stream
/// follow each other closely, or when a caller_loop is fast. The I/O thread reviews it after each
/// period. Waking that thread for each command or read would cost more than the holders' own work.
///
/// Promise: the first period without a write by a holder ends the loan, and the first without input
/// returns the input. So a holder that blocks or ends delays nothing beyond two periods.
/// Thread-safe, so that a review does not have to wait for a turn.
class connection_loan {
public:
    enum class extent : std::uint8_t {
        none,
        output,            ///< the commands of holders do not wake the I/O thread
        output_and_input,  ///< neither does the socket
    };
    static constexpr clock_time period{1};
    /// The weight that the holders have to write in a period to keep the loan.
    static constexpr unsigned commands_min = 128;
    /// Messages of this size often come one to a turn.
    static constexpr std::size_t large_message = 32'768;

    /// What the send or outcome of a message of `size` bytes counts for, in small commands. The
    /// messages of a command_batch::slice then leave a quarter of the default output buffer free,
    /// so that the last one usually fits into the same write.
    static unsigned weight_of(std::size_t size) noexcept
    {
        constexpr std::size_t bytes_per_command = 3'072;
        if (size < bytes_per_command) [[likely]]
            return 1;
        return static_cast<unsigned>(
            std::min<std::size_t>(1 + size / bytes_per_command, commands_min));
    }
    /// In a turn: a handler starts for a large message, or a stream is read.
    /// @returns true if those before it in this millisecond would have kept a loan
    bool on_large_message(std::size_t size, clock_time now) noexcept
    {
        if (std::exchange(large_at_, now) != now)
            large_weight_ = 0;
        auto const is_dense = large_weight_ >= commands_min;
        large_weight_ += weight_of(size);
        return is_dense;
    }

    bool is_on() const noexcept { return is_on_; }
    /// @pre !is_on()
    void begin() noexcept
    {
        written_ = 0;
        is_on_ = true;
    }
    /// The caller then has to look for commands.
    void end() noexcept { is_on_ = false; }
    void on_written(unsigned weight) noexcept { written_ += weight; }
    void on_read() noexcept { was_read_.store(true, std::memory_order_relaxed); }
    /// A blocking caller reads the socket when it runs out of work. It cannot say when it has left,
    /// so it counts until a review finds no new report.
    void on_reading_caller() noexcept
    {
        if (is_on())
            caller_ = reading_caller::reported;
    }
    bool has_reading_caller() const noexcept
    {
        return caller_.load(std::memory_order_relaxed) != reading_caller::none;
    }
    /// @returns whether there was one
    bool forget_reading_caller() noexcept
    {
        return caller_.exchange(reading_caller::none) != reading_caller::none;
    }
    /// @returns whether one has reported since the last call
    bool review_reading_caller() noexcept
    {
        auto expected = reading_caller::reported;
        return caller_.compare_exchange_strong(expected, reading_caller::reviewed);
    }
    std::uint64_t reviews() const noexcept { return reviews_.load(std::memory_order_relaxed); }
    /// @returns the loan for the next period
    extent review() noexcept
    {
        ++reviews_;
        auto const was_read = was_read_.exchange(false);
        if (written_.exchange(0) >= commands_min)
            return was_read ? extent::output_and_input : extent::output;
        return extent::none;
    }

private:
    enum class reading_caller : std::uint8_t { none, reported, reviewed };

    /// The weight, in small commands, that the holders have written in this period. begin() and
    /// each review() set it to 0.
    std::atomic<std::uint64_t> written_{0};
    /// How many reviews there have been, over all loans. It is caller_loop's clock.
    std::atomic<std::uint64_t> reviews_{0};
    /// Whether input was read in this period. Each review() clears it.
    std::atomic<bool> was_read_{false};
    /// Whether a blocking caller reads the socket, and whether a review has seen its report.
    std::atomic<reading_caller> caller_{reading_caller::none};
    /// True from begin() until end().
    std::atomic<bool> is_on_{false};
    /// The millisecond of the latest large message.
    clock_time large_at_{};
    /// The weight, in small commands, of the large messages of that millisecond.
    std::uint64_t large_weight_ = 0;
};

}  // namespace sluice::client::detail
