// What a connection publishes: counters, state changes and failed attempts.
#pragma once

#include "client/driver/audit_watch.hpp"
#include "client/driver/connection/connection_handle.hpp"
#include "client/driver/container_core.hpp"
#include "client/threads/observing.hpp"
#include "client/threads/tally.hpp"

#include <sluice/client/notifications.hpp>
#include <sluice/client/reconnect.hpp>
#include <sluice/engine/connection.hpp>

namespace sluice::client::detail {

/// Written on the strand and read on any thread.
class connection_reports {
public:
    /// @param identity of the connection, for the observer
    connection_reports(connection_handle& owner, void const* identity,
                       connection_options const& options, container_core const& container,
                       std::shared_ptr<completion_queue> completions, bool is_server);
    /// The observer belongs to the application, so it must not be destroyed on an I/O thread.
    void release_observer() noexcept { let_go_at(container_.own_executor(), std::move(feed_)); }

    // ---- any thread

    connection_counters counters() const noexcept;
    audit_counters audited() const noexcept { return audit_->read(); }
    std::uint64_t reconnects() const noexcept
    {
        return reconnects_.load(std::memory_order_relaxed);
    }
    connection_state state() const noexcept { return state_.load(); }
    /// Null if nobody observes.
    observer_feed* observed() const noexcept { return feed_.get(); }
    /// @param end why the connection has ended, or null
    std::shared_ptr<notice_channel<state_change>> state_changes(failure_ptr const& end);
    std::shared_ptr<notice_channel<failure_ptr>> closed(failure_ptr const& end);
    std::shared_ptr<notice_channel<blocked_change>> blocked(failure_ptr const& end);

    // ---- strand

    tally& counted() noexcept { return tally_; }
    std::shared_ptr<audit_tally> const& audit() const noexcept { return audit_; }
    /// A session's counter at index `at` has grown.
    void count_session(std::size_t at, std::uint64_t more) noexcept
    {
        auto& value = of_sessions_[at];
        value.store(value.load(std::memory_order_relaxed) + more, std::memory_order_relaxed);
    }
    void count_reconnect() noexcept { reconnects_.fetch_add(1, std::memory_order_relaxed); }
    void count_traffic(engine::connection const& engine) noexcept;
    /// The next engine counts from zero.
    void on_engine_gone() noexcept;
    void on_state(connection_state state, failure_ptr const& why);
    /// Logs the end of a session or link, unless the application asked for it.
    /// @param more follows the cause
    void on_end(failure_ptr const& why, std::string const& more = {}) const;
    void on_failure(failed_attempt const& attempt);
    void update_blocked(engine::connection& engine, bool socket_is_full);

private:
    using traffic = std::array<std::uint64_t, 4>;

    connection_handle& owner_;
    connection_options const& options_;
    container_core const& container_;
    std::shared_ptr<completion_queue> const completions_;
    bool const is_server_;
    std::shared_ptr<observer_feed> feed_;
    std::shared_ptr<audit_tally> const audit_ = std::make_shared<audit_tally>();
    tally tally_;
    std::array<std::atomic<std::uint64_t>, 4> traffic_{};
    traffic earlier_traffic_{};
    session_values of_sessions_{};
    std::atomic<std::uint64_t> reconnects_{0};
    std::atomic<connection_state> state_{connection_state::open};
    std::atomic<std::size_t> failures_waiting_{0};
    notice_board<state_change> states_;
    notice_board<failure_ptr> closed_;
    notice_board<blocked_change> blocked_;
    bool is_blocked_ = false;
    bool was_open_ = false;  // Until then, connect() reports the failure.
};

}  // namespace sluice::client::detail
