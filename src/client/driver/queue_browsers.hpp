// Asks a peer what an address or a subscription is.
#pragma once

#include <sluice/client/remote.hpp>
#include <sluice/engine/connection.hpp>

#include <map>
#include <memory>
#include <string>

namespace sluice::client::detail {

class link_core;

enum class browser_kind : std::uint8_t {
    /// Goes ahead of a link to a plain address; see may_become_topic(). The peer creates a new
    /// address as a queue, and refuses the browser for a topic, which stays as it is. The
    /// capability on the link itself would add a queue to that topic, and divert its messages.
    ///
    /// Most links do not wait for the answer, because the peer takes a session's attaches in order.
    /// Other refusals are ignored: the peer creates the queue before it checks the right to browse.
    queue,
    /// Goes ahead of a sender to a topic; see may_bypass_queue(). The peer refuses it for a queue.
    /// The sender waits for the answer, because its own attach would add a topic to that queue.
    topic,
    /// Follows an unsubscribe; see unsubscribe_proof::lookup. It has no source, so the peer looks
    /// for the subscription of its link name. [2.6.3]
    subscription,
};

/// The short-lived receivers of a session that have no credit, and whose only purpose is the peer's
/// answer to their attach. Strand only.
class queue_browsers {
public:
    /// @param node for browser_kind::subscription, the source of `follower`
    /// @param follower gets on_browser_end()
    /// @returns false if the session takes no such attach, and so none of `follower` either
    bool attach(engine::session& on, browser_kind kind, terminus const& node, link_core& follower);
    /// Detaches a browser that the peer has attached. @returns true if one has ended
    bool on_event(engine::event const& e);
    bool any() const noexcept { return !browsers_.empty(); }
    bool any_for(link_core const& follower) const noexcept;
    /// The engine's session goes.
    void clear() noexcept { browsers_.clear(); }

private:
    struct browser {
        browser_kind kind;
        std::weak_ptr<link_core> follower;
    };

    std::map<engine::link const*, browser> browsers_;
};

}  // namespace sluice::client::detail
