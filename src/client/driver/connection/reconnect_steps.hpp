// The application's steps between a reconnect and the return of its links.
#pragma once

#include "client/driver/connection/connection_handle.hpp"
#include "client/driver/container_core.hpp"
#include "client/state/io_names.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/detail/handler.hpp>
#include <sluice/client/reconnect.hpp>

#include <deque>
#include <mutex>

namespace sluice::client::detail {

/// Runs the functions given to connection::on_reconnect(), one after the other.
class reconnect_steps final : private timed {
public:
    using step = unique_handler<void(reconnect_step)>;

    /// @param timeout for each step
    /// @param on_release called on the strand when links no longer have to wait
    reconnect_steps(connection_handle& owner, container_core const& container,
                    deadline_queue& deadlines, milliseconds timeout,
                    std::function<void()> on_release);

    /// Any thread.
    step_registration add(step f);

    // ---- strand

    /// Ends with `on_release`, or with the loss of the connection.
    void run();
    void stop() noexcept;
    bool running() const noexcept { return running_; }
    /// Whether a step has let the receivers go ahead.
    bool receivers_released() const noexcept { return receivers_released_; }

private:
    friend class step_progress;

    void on_step_done(std::optional<std::string> const& fault);
    void start_timeout() { deadlines_.arm(*this, timeout_, read_clock()); }
    void release_receivers();
    void run_next();
    void on_time() override;

    connection_handle& owner_;
    container_core const& container_;
    deadline_queue& deadlines_;
    milliseconds timeout_;
    std::function<void()> on_release_;
    std::mutex mutex_;
    std::deque<std::weak_ptr<step const>> registered_;  // guarded
    std::deque<std::weak_ptr<step const>> due_;
    std::uint64_t round_ = 0;  // identifies the step in progress
    bool running_ = false;
    bool receivers_released_ = false;
};

}  // namespace sluice::client::detail
