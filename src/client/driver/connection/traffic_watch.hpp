// Notices large messages on a connection, to explain the calls that time out behind them.
#pragma once

#include "client/state/io_names.hpp"

#include <sluice/engine/connection.hpp>

#include <algorithm>
#include <atomic>
#include <string>

namespace sluice::client::detail {

/// The strand reports the engine's counters, and any thread asks for the advice.
class traffic_watch {
public:
    static constexpr std::uint64_t large_frame_bytes = 4'096;

    void on_counters(engine::connection_counters const& c, clock_time now) noexcept
    {
        incoming_.on_count(c.bytes_received, c.frames_received, now);
        outgoing_.on_count(c.bytes_written, c.frames_written, now);
    }

    /// A large send goes to the engine. @returns its weight, for on_send_done()
    std::uint16_t on_send(std::size_t size) noexcept
    {
        auto const weight = static_cast<std::uint16_t>(std::min<std::uint64_t>(size, sample_bytes));
        unanswered_.fetch_add(weight, std::memory_order_relaxed);
        return weight;
    }
    void on_send_done(std::uint16_t weight) noexcept
    {
        unanswered_.fetch_sub(weight, std::memory_order_relaxed);
    }

    /// @param within how recent the traffic has to be, at most
    /// @returns the end of an error's text; empty if there was no such traffic
    std::string advice(clock_time now, clock_time within) const
    {
        std::string text;
        if (incoming_.was_large_since(now - std::min(within, arrival_gap_max)))
            text +=
                "; large messages are arriving, and everything else waits behind them: lower "
                "their receiver's prefetch (adaptive_prefetch, credit_window, prefetch_max or a "
                "dispatcher's prefetch), or give it a connection of its own";
        if (unanswered_.load(std::memory_order_relaxed) >= sample_bytes
            && outgoing_.was_large_since(now - std::min(within, time_in_socket_max)))
            text += "; large messages are being written, and everything else waits behind them: "
                    "give their sender a connection of its own";
        return text;
    }

private:
    static constexpr std::uint64_t sample_bytes = 32'768;
    static constexpr clock_time arrival_gap_max{2'000};
    /// The socket takes megabytes at once, and a slow line needs that long for them.
    static constexpr clock_time time_in_socket_max{60'000};

    class direction {
    public:
        /// A new engine counts from 0.
        void on_count(std::uint64_t bytes, std::uint64_t frames, clock_time now) noexcept
        {
            if (bytes - bytes_ < sample_bytes) [[likely]]
                return;
            if (bytes > bytes_ && frames - frames_ <= (bytes - bytes_) / large_frame_bytes)
                large_at_.store(now.count(), std::memory_order_relaxed);
            bytes_ = bytes;
            frames_ = frames;
        }
        bool was_large_since(clock_time then) const noexcept
        {
            return large_at_.load(std::memory_order_relaxed) >= then.count();
        }

    private:
        std::uint64_t bytes_ = 0;  // these two: at the start of the sample
        std::uint64_t frames_ = 0;
        std::atomic<clock_time::rep> large_at_{clock_time::min().count()};
    };

    direction incoming_;
    direction outgoing_;
    std::atomic<std::uint64_t> unanswered_{0};  // the weight of large sends without an outcome
};

}  // namespace sluice::client::detail
