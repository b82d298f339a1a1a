// Applies a prefetch controller to a receiver's link and session.
#pragma once

#include <sluice/client/counters.hpp>
#include <sluice/engine/prefetch_controller.hpp>
#include <sluice/engine/receiver.hpp>

#include <atomic>
#include <chrono>
#include <utility>

namespace sluice::client::detail {

/// Strand only, unless stated otherwise.
class adaptive_credit {
public:
    /// @param total how many messages to request in all; 0: no limit
    adaptive_credit(engine::prefetch_limits limits, std::uint64_t total) noexcept
        : controller_{limits}, total_{total == 0 ? UINT64_MAX : total}
    {
    }

    /// Any thread. The application found no message. @returns true if the strand must be told
    bool on_miss() noexcept { return !missed_.exchange(true); }
    /// Any thread.
    void read(receiver_counters& into) const noexcept;

    void on_attach_sent() noexcept { attach_sent_ = clock::now(); }
    void on_attached() noexcept;
    void on_arrival(std::size_t size) noexcept
    {
        ++seen_.arrived;
        seen_.arrived_bytes += size;
        missed_.store(false, std::memory_order_relaxed);
    }
    /// @returns true for the first change since update()
    bool on_change() noexcept { return !std::exchange(changed_, true); }
    /// No credit is granted until a call or a handler waits again.
    void on_drain() noexcept;
    /// The application manages credit from now on.
    void turn_off() noexcept;
    bool is_on() const noexcept { return state_ != state::off; }

    /// After how many messages that the application takes the next update() is due.
    std::size_t update_after() const noexcept { return controller_.window() / 8 + 1; }
    struct supply {
        std::size_t messages = 0;  ///< that the application has not taken
        std::size_t bytes = 0;
        bool call_waits = false;
        bool has_handler = false;
    };
    /// @param link null while no credit may be granted
    void update(engine::receiver* link, supply ready);

private:
    using clock = std::chrono::steady_clock;
    enum class state : std::uint8_t { on, drained, off };

    engine::prefetch_controller controller_;
    std::uint64_t total_;
    std::uint64_t granted_ = 0;  // in all; at most total_
    engine::prefetch_observation seen_;
    clock::time_point attach_sent_;
    state state_ = state::on;
    bool changed_ = false;
    std::atomic<bool> missed_{true};  // One message is requested at the start.
    std::atomic<std::uint32_t> window_{0};
    std::atomic<std::int64_t> round_trip_us_{0};
    std::atomic<std::int64_t> credit_wait_us_{0};
};

}  // namespace sluice::client::detail
