// What a broker makes of a link to a topic. Its attach does not tell, because some brokers repeat
// whatever they are asked for.
#pragma once

#include "client/state/source_profile.hpp"

#include <sluice/client/counters.hpp>

#include <string>

namespace sluice::client::detail {

bool has_capability(terminus const& t, std::string_view name);

/// Whether some broker would keep this source. Artemis decides by `durable` alone, Broker-J by the
/// expiry policy alone.
bool asks_to_be_kept(terminus const& source);

/// Whether a closing detach could delete a subscription that the program can find again.
/// @param granted empty before the peer's first answer
bool is_durable_subscription(receiver_options const& asked, terminus const& granted,
                             peer_profile const& peer);

/// Whether the peer deletes the subscription if a second attach steals its link.
bool is_deleted_if_stolen(terminus const& source, peer_profile const& peer);

/// Whether the source is known to collect messages while it has no receiver.
bool keeps_messages(receiver_options const& asked, terminus const& granted,
                    peer_profile const& peer);

/// Whether the source is a subscription that ends with this receiver.
bool is_plain_subscription(terminus const& asked, terminus const& granted);

/// Whether an unsettled message can come again because its receiver has ended.
/// @param unsubscribes the application has asked to delete the subscription
bool redelivers_after_end(terminus const& asked, terminus const& granted, bool unsubscribes,
                          peer_profile const& peer);

/// Whether the source may be an exchange, for which what follows a slash is a routing key. A
/// receiver of Broker-J that does not ask for a topic waits only if it has a link name.
bool may_have_routing_keys(receiver_options const& asked);

/// Whether a message for `target` may reach a subscription of `topic`.
bool may_reach(std::string_view target, std::string_view topic, bool has_routing_keys) noexcept;

/// Equal for receivers that take from one queue, or from one subscription of a topic.
std::string source_identity(std::string const& address, std::string const& link_name,
                            bool is_topic);

/// Whether it asks to be the only connection of its container id.
bool asks_to_be_sole(connection_options const& options);
/// Whether the broker is asked to refuse a second connection. With the policy of closing the first
/// instead, Broker-J serves the second before the first has ended.
bool excludes_second_connection(connection_options const& options);
/// Whether the peer refuses another connection of its container id while it is open.
bool is_sole(connection_options const& options, peer_profile const& peer);

/// Whether Artemis gives the receiver a queue that stays when its last consumer detaches.
bool has_own_durable_queue(receiver_options const& asked, peer_profile const& peer);

/// Whether the peer would create a receiver's temporary queue twice if a second attach stole its
/// link, and never delete the unused one. Unless the source is dynamic, that needs a topic.
/// @param source from source_for()
bool may_double_queue(terminus const& source, bool has_link_name, peer_profile const& peer);

/// Whether an attach to this source can stall the other links of its session.
bool can_stall_session(terminus const& source, peer_profile const& peer) noexcept;

/// Whether the peer would create a new node of this plain address as a topic. A wildcard, a named
/// queue of an address, and the broker's management address are never new queues.
bool may_become_topic(terminus const& node, peer_profile const& peer);

/// Whether the peer would accept and drop this sender's messages if its address is a queue.
bool may_bypass_queue(terminus const& target, peer_profile const& peer);

/// What shows that the closing detach of a receiver has deleted its durable subscription.
enum class unsubscribe_proof : std::uint8_t {
    none,    ///< the link is not that of a durable subscription, so its detach deletes none
    detach,  ///< the peer's answer
    lookup,  ///< the peer's refusal of a link that asks for the subscription by name
};
unsubscribe_proof proof_of_unsubscribe(receiver_options const& asked, terminus const& granted,
                                       peer_profile const& peer);

/// Whether the source may have further messages for a receiver although the peer sends none.
bool may_hide_messages(terminus const& asked, receiving_counters const& seen,
                       peer_profile const& peer);

/// A sender's target or a receiver's source in the form in which this peer creates the right node.
terminus node_for(peer_profile const& peer, terminus asked);

/// A receiver's source in the form in which this peer does what it asks for. That includes
/// node_for(), and the end of a dynamic node with its link.
terminus source_for(peer_profile const& peer, terminus asked);

/// Why this peer cannot make the terminus a topic, with the remedy; empty if it can, or need not.
std::string why_no_topic(terminus const& asked, peer_profile const& peer);

/// What a subscription depends on, besides its receiver's options and the peer.
struct subscriber_facts {
    bool has_generated_id = false;  ///< the next run of the program has another container id
    bool is_sole = false;           ///< see excludes_second_connection()
    bool reconnects = false;
    bool has_found_topic = false;  ///< the peer has said so, though not in its attach
};

/// Whether the next run of the program would find the receiver's subscription. A broker knows it by
/// the link's name and, unless it is global, the container id.
bool has_fixed_names(receiver_options const& asked, subscriber_facts const& subscriber);

inline constexpr char remedy_for_takeover[] =
    "this broker deletes a durable subscription's backlog if a second connection with the same "
    "container id opens it; add sole-connection-for-container to "
    "connection_options::desired_capabilities, and set no sole-connection-enforcement-policy";

/// Why the receiver would not get what its source asks for, with the remedy; empty if it would.
/// Promises:
///  1. What can be known without the peer's answer is refused before the attach, which could
///     create or steal a subscription.
///  2. No rule for subscriptions refuses a source that is not known to be a topic.
/// @param answer null before the attach
std::string why_unmet(receiver_options const& asked, remote_attach const* answer,
                      subscriber_facts const& subscriber, peer_profile const& peer);

}  // namespace sluice::client::detail
