// The size of an adaptive prefetch, or of one on demand, from what a receiver observes.
#pragma once

#include "client/state/demand_policy.hpp"
#include "client/state/prefetch_policy.hpp"

#include <sluice/client/counters.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <optional>
#include <utility>

namespace sluice::client::detail {

/// It returns the credit that it wants, and the credit_ledger decides. Strand only, unless stated
/// otherwise.
class adaptive_credit {
public:
    explicit adaptive_credit(engine::prefetch_limits limits) noexcept : policy_{limits} {}
    explicit adaptive_credit(demand_policy on_demand) noexcept
        : policy_{engine::prefetch_limits{}}, demand_{on_demand}, missed_{false}
    {
    }

    /// Any thread. Null with adaptive prefetch.
    demand_policy const* demand() const noexcept { return demand_ ? &*demand_ : nullptr; }
    /// Any thread. It leaves out is_on(), which belongs to the strand.
    demand_status shared_status() const noexcept
    {
        return {.has_open_request = missed_, .keeps_window = keeps_window_};
    }
    demand_status status() const noexcept
    {
        return {.is_on = is_on(), .has_open_request = missed_, .keeps_window = keeps_window_};
    }
    void open_window() noexcept { keeps_window_ = true; }
    void set_open_request(bool is_open) noexcept { missed_ = is_open; }
    /// The limit of demand() while that is in force, else 0.
    std::uint32_t unsettled_max() const noexcept
    {
        return demand_ && is_on() ? demand_->unsettled_max() : 0;
    }

    /// Any thread. The application found no message. @returns true if the strand must be told
    bool on_miss() noexcept { return !missed_.exchange(true); }
    /// Any thread. @returns true if the strand must be told
    bool set_free_workers(std::uint32_t count) noexcept
    {
        return free_workers_.exchange(count) < count && count > 1 && !more_workers_.exchange(true);
    }
    /// Any thread. @returns true if the strand must be told
    bool keep_messages(bool keeps) noexcept { return keeps_.exchange(keeps) != keeps; }
    /// Any thread. It applies to the credit and the queued messages together, from the next grant.
    void limit_stock(std::size_t count) noexcept { stock_max_ = count; }
    /// Any thread.
    std::chrono::milliseconds round_trip() const noexcept
    {
        return std::chrono::milliseconds{round_trip_us_.load(std::memory_order_relaxed) / 1'000};
    }
    /// Any thread.
    void read(receiver_counters& into) const noexcept;

    void on_attach_sent() noexcept { attach_sent_ = clock::now(); }
    /// @param link its round trip is measured here
    void on_attached(prefetch_policy::link_facts link) noexcept;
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
    /// The library drains the link to learn whether its source is empty.
    void on_check() noexcept { policy_.on_application_drain(); }
    /// The peer has completed a drain, whoever began it.
    void on_drained() noexcept { policy_.on_drained(); }
    /// The application manages credit from now on.
    void turn_off() noexcept;
    bool is_on() const noexcept { return state_ != state::off; }

    /// After how many messages that the application takes the next update() is due.
    std::size_t update_after() const noexcept { return policy_.controller().window() / 8 + 1; }
    struct supply {
        std::size_t messages = 0;  ///< that the application has not taken
        std::size_t bytes = 0;
        std::size_t calls =
            0;  ///< that wait; a batch counts once for each message that it requests
        bool has_handler = false;
    };
    struct link_view {
        std::uint32_t credit = 0;
        std::uint32_t held = 0;
        std::size_t waiting_frames = 0;
        std::size_t unread_bytes = 0;
        bool is_mid_delivery = false;
    };
    /// @param link unset while no credit may be granted
    prefetch_policy::actions update(std::optional<link_view> link, supply ready);
    /// When update() is due without traffic.
    std::optional<std::chrono::milliseconds> time_to_review() const noexcept;
    prefetch_policy const& policy() const noexcept { return policy_; }

private:
    using clock = std::chrono::steady_clock;
    enum class state : std::uint8_t { on, drained, off };

    prefetch_policy policy_;
    std::optional<demand_policy> const demand_{};
    engine::prefetch_observation seen_;
    clock::time_point attach_sent_;
    state state_ = state::on;
    bool changed_ = false;
    std::atomic<bool> missed_{true};  // One message is requested at the start.
    std::atomic<bool> keeps_{false};
    std::atomic<bool> keeps_window_{false};
    std::atomic<bool> more_workers_{false};  // since update()
    std::atomic<std::uint32_t> free_workers_{0};
    std::atomic<std::size_t> stock_max_{SIZE_MAX};
    std::atomic<std::uint32_t> window_{0};
    std::atomic<std::int64_t> round_trip_us_{0};
    std::atomic<std::int64_t> credit_wait_us_{0};
};

}  // namespace sluice::client::detail
