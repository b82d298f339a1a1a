// Makes a peer create a new address as a queue.
#pragma once

#include <sluice/engine/connection.hpp>

#include <map>
#include <memory>
#include <string>

namespace sluice::client::detail {

class link_core;

/// The short-lived links of a session that go ahead of a link to a plain address; see
/// may_become_topic(). Each asks to browse the address as a queue, and has no credit. The peer then
/// creates a new address as a queue, and refuses the browser for a topic, which stays as it is.
/// The capability on the link itself would add a queue to that topic, and divert its messages.
///
/// Most links do not wait for a browser's answer, because the peer takes a session's attaches in
/// order. A refusal is ignored: the peer creates the queue before it checks the right to browse.
/// Strand only.
class queue_browsers {
public:
    /// @param follower is told if the address is a topic
    /// @returns false if the session takes no such attach, and so none of `follower` either
    bool attach(engine::session& on, std::string const& address, link_core& follower);
    /// Detaches a browser that the peer has attached. @returns true if one has ended
    bool on_event(engine::event const& e);
    bool any() const noexcept { return !followers_.empty(); }
    /// The engine's session goes.
    void clear() noexcept { followers_.clear(); }

private:
    std::map<engine::link const*, std::weak_ptr<link_core>> followers_;
};

}  // namespace sluice::client::detail
