// The links to a broker's management node, for the RabbitMQ and Azure layers.
#pragma once

#include "client/driver/connection/source_watchers.hpp"

#include <sluice/client/connection.hpp>
#include <sluice/client/detail/spawn.hpp>
#include <sluice/client/requester.hpp>

#include <mutex>
#include <vector>

namespace sluice::client::detail {

/// One session with a requester on it. Any number of calls can wait while it opens. Thread-safe.
class management_session : public std::enable_shared_from_this<management_session> {
public:
    /// Opening depends on no caller and no executor, so cancelling one call fails no other.
    void start(connection const& on, std::string address, requester_options options);
    /// Waits until it is open. @pre this object outlives the task
    composed<requester> opened();
    /// It could not be opened, or its session has ended.
    bool failed() const;
    /// Why the session ended, or null.
    failure_ptr error() const;

private:
    class opening;
    class withdrawal;

    void wait(reply_ptr<> r);

    mutable std::mutex mutex_;  // guards the rest
    session session_;
    requester requester_;
    std::exception_ptr failure_;
    bool done_ = false;
    std::vector<reply_ptr<>> waiting_;  // a cancelled call leaves a null entry
};

/// Opens a session when one is needed, and one new session after a failure. Thread-safe.
class management_links {
public:
    management_links(connection on, std::string address, requester_options options);

    std::shared_ptr<management_session> current();
    /// The next call gets a new session, unless `failed` has been replaced already.
    void discard(std::shared_ptr<management_session> const& failed);

private:
    connection const on_;
    std::string const address_;
    requester_options const options_;
    std::mutex mutex_;
    std::shared_ptr<management_session> current_;  // guarded
};

void watch_receivers(connection const& on, std::weak_ptr<source_watcher> watcher);

}  // namespace sluice::client::detail
