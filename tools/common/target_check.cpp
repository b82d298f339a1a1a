// What the attach says about routing, and RabbitMQ 3's test for a queue.
#include "tools/common/target_check.hpp"

#include "tools/common/broker_advice.hpp"
#include "tools/common/plain_text.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/value.hpp>

#include <algorithm>
#include <stdexcept>

namespace sluice::tools {
namespace {

/// Only a receiver is refused for a missing queue. A receiver that came and went would delete an
/// auto-delete queue, so this one has an invalid offset, for which an existing queue refuses it
/// too. Version 3.10 ignores that filter if it is a described value.
std::string check_queue_exists(peer_options peer, client::container& in, std::string const& address)
try {
    peer.reconnect = false;
    client::receiver_options options;
    options.source.filter =
        encoded(value{value_map{{symbol{"rabbitmq:stream-offset-spec"}, "invalid"}}});
    options.credit_window = 0;
    auto const connection = peer.connect(in);
    connection.open_receiver(address, options).close();
    connection.close();
    return "checking the target has deleted it if it is an unused auto-delete queue";
} catch (std::exception const& e) {
    auto const cause = plain_text(e);
    if (cause.find("NOT_FOUND - ") != std::string::npos)
        throw std::invalid_argument{"the queue '" + printable(address)
                                    + "' does not exist or is down, and this broker would accept "
                                      "and drop every message for it"};
    if (cause.find("PRECONDITION_FAILED - ") != std::string::npos)
        return {};
    return "this broker drops messages for a missing queue, and the target cannot be "
           "checked: "
           + cause;
}

}  // namespace

std::string check_routing(peer_options const& peer, client::container& in,
                          client::remote_open const& broker, client::sender const& to)
{
    std::string const warning = "the target accepts and drops a message that it cannot "
                                "route; check the routing key and the bindings";
    if (std::ranges::count(to.remote().target.capabilities, "DISCARD_UNROUTABLE") != 0)
        return warning + ", or set the exchange's unroutableMessageBehaviour to REJECT";
    if (!profile_of(broker).accepts_unroutable)
        return {};
    auto const address = to.address();
    auto const has_streams =
        broker.version.starts_with("3.9.") || broker.version.starts_with("3.1");
    if (address.starts_with("/amq/queue/") && has_streams)
        return check_queue_exists(peer, in, address);
    auto const creates_queue = !address.starts_with('/') || address.starts_with("/queue/");
    return creates_queue ? "" : warning;
}

}  // namespace sluice::tools
