// What a broker makes of a link to a topic. Its attach does not tell, because some brokers repeat
// whatever they are asked for.
#pragma once

#include "client/state/peer_profile.hpp"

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
/// @param unsubscribes the application has closed the receiver itself
bool redelivers_after_end(terminus const& asked, terminus const& granted, bool unsubscribes);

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
/// Whether the peer refuses another connection of its container id while it is open.
bool is_sole(connection_options const& options, peer_profile const& peer);

/// Whether Artemis gives the receiver a queue that stays when its last consumer detaches.
bool has_own_durable_queue(receiver_options const& asked);

/// Whether the peer would create a receiver's temporary queue twice if a second attach stole its
/// link, and never delete the unused one. Unless the source is dynamic, that needs a topic.
/// @param source from source_for()
bool may_double_queue(terminus const& source, bool has_link_name, peer_profile const& peer);

/// Whether an attach to this source can stall the other links of its session.
bool can_stall_session(terminus const& source, peer_profile const& peer) noexcept;

/// Adds to a dynamic source what this peer needs to delete its node with the link.
void make_temporary(terminus& source, peer_profile const& peer);

/// A receiver's source in the form in which this peer does what it asks for.
terminus source_for(peer_profile const& peer, terminus asked);

/// How the peer departs from a request for a topic, and what to do; empty if it does not.
std::string topic_warning(terminus const& asked, remote_open const& peer);

/// The same for everything that a receiver's source asks for.
std::string source_warning(terminus const& asked, remote_attach const& answer,
                           remote_open const& peer);

}  // namespace sluice::client::detail
