// Targets that accept a message and then drop it, because they cannot route it.
#pragma once

#include "tools/common/peer_options.hpp"

#include <string>

namespace sluice::tools {

/// On RabbitMQ 3 it opens another connection to `peer`, because the broker can close the one that
/// asks for a missing queue.
/// @returns why the target of `to` may drop messages; otherwise an empty string
/// @throws std::invalid_argument if it is a queue that does not exist
std::string check_routing(peer_options const& peer, client::container& in,
                          client::remote_open const& broker, client::sender const& to);

}  // namespace sluice::tools
