// Keeps a durable subscription from stealing its own link, for which Broker-J would delete it.
#pragma once

#include "client/state/connection_markers.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/error.hpp>
#include <sluice/engine/connection.hpp>

#include <string>

namespace sluice::client::detail {

class connection_core;

/// Carries out the steps of connection_markers. Each request is one attach on a short-lived
/// session, which the application does not see. Strand only.
class subscription_guard {
public:
    explicit subscription_guard(connection_core& owner) : owner_{owner} {}

    void on_connected();
    /// @returns false if a subscriber has to wait in the link_order. It is then told to attach, or
    /// to back off.
    bool admits();
    /// An event of a session or link that has no owner.
    void on_event(engine::event const& e);
    /// The connection ends with `why`. @returns true if that is the refusal of a request
    bool takes_blame(failure const& why);
    /// The engine is about to go.
    void stop() noexcept;

private:
    using step = connection_markers::step;

    bool is_needed() const;
    step start(step next);
    step on_error(amqp_error const& why);
    step on_refused(std::string const& cause, bool for_good = false);
    void finish(step next);
    void on_silence();

    connection_core& owner_;
    connection_markers markers_;
    engine::session* session_ = nullptr;  // of the request in flight
    io::timer silence_{[this] { on_silence(); }};
};

}  // namespace sluice::client::detail
