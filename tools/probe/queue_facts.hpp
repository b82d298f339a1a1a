// Asks a broker's management about a queue, which costs its messages no delivery.
#pragma once

#include "tools/common/peer_options.hpp"
#include "tools/common/terminal.hpp"
#include "tools/probe/address_facts.hpp"

namespace sluice::tools::probe {

/// Only RabbitMQ 4 and the embedded broker can be asked. A failure is noted on `out`.
address_facts look_up_queue(peer_options const& peer, std::string const& product, line_output& out);

}  // namespace sluice::tools::probe
