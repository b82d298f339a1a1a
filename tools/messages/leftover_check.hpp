// Looks for messages that a drain has left in a queue of Broker-J.
#pragma once

#include "tools/common/interrupt.hpp"
#include "tools/common/peer_options.hpp"
#include "tools/messages/source_selection.hpp"

#include <string>

namespace sluice::tools {

/// Whether a browser finds a message in the queue, such as one of another consumer's group.
/// Broker-J cannot be stopped within a message, so the browser has its own connection, which is
/// abandoned at the first frame.
/// @returns false for another broker, and after any failure, an interrupt or five seconds
bool has_leftovers_on_broker_j(client::remote_open const& broker, peer_options const& peer,
                               std::string const& address, source_selection selection,
                               interrupt const& stop);

}  // namespace sluice::tools
