// The application's steps between a reconnect and the return of its links.
#pragma once

#include "client/state/io_names.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/reconnect.hpp>

#include <deque>
#include <mutex>

namespace sluice::client::detail {

class connection_core;

/// Runs the functions given to connection::on_reconnect(), one after the other.
class reconnect_steps final : private timed {
public:
    using step = std::function<void(reconnect_step)>;

    explicit reconnect_steps(connection_core& owner) : owner_{owner} {}

    /// Any thread.
    step_registration add(step f);

    // ---- strand

    /// Ends with connection_core::on_established(), or with the loss of the connection.
    void run();
    void stop() noexcept;
    bool running() const noexcept { return running_; }
    void on_step_done(std::uint64_t round, std::optional<std::string> const& fault);

private:
    void run_next();
    void on_time() override;

    connection_core& owner_;
    std::mutex mutex_;
    std::deque<std::weak_ptr<step const>> registered_;  // guarded
    std::deque<std::weak_ptr<step const>> due_;
    std::uint64_t round_ = 0;  // identifies the step in progress
    bool running_ = false;
};

}  // namespace sluice::client::detail
