#include "tools/probe/queue_facts.hpp"

#include "tools/common/plain_text.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/rabbitmq_text.hpp"
#include "tools/common/safe_text.hpp"

#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <thread>

namespace sluice::tools::probe {
namespace {

constexpr std::chrono::seconds management_timeout{10};

std::string rabbitmq_queue_name(std::string address)
{
    if (address.starts_with("/queue/"))
        return address.substr(7);
    if (address.starts_with("/amq/queue/"))
        address = "/queues/" + address.substr(11);
    return address.starts_with("/queues/") ? parse_rabbitmq_node(address).value().name : address;
}

address_facts ask_management(client::connection const& on, std::string const& address)
{
    if (auto const reply = find_node_queue(on, address))
        return {.messages = number_in(reply->body, "length"),
                .consumers = number_in(reply->body, "consumers")};
    if (!rabbitmq::is_supported(on.remote()))
        return {};
    auto const queue =
        rabbitmq::management::open(on, {.timeout = management_timeout, .restore_topology = false})
            .get_queue(rabbitmq_queue_name(address));
    return {.messages = queue.message_count,
            .consumers = queue.consumer_count,
            .copies = queue.type == "stream",
            .may_drop = queue.arguments.find("x-max-length") != nullptr
                        || queue.arguments.find("x-max-length-bytes") != nullptr
                        || queue.arguments.find("x-message-ttl") != nullptr};
}

}  // namespace

address_facts look_up_queue(peer_options const& peer, std::string const& product, line_output& out)
try {
    auto const is_rabbitmq = product.starts_with("RabbitMQ");
    if (!is_rabbitmq && !product.starts_with("sluice"))
        return {};
    auto const container = peer.container();
    auto const connection = peer.connect(*container, management_timeout);
    auto const address = peer.address_for(connection.remote(), peer.target());
    if (is_rabbitmq && (address.starts_with("/exchange") || address.starts_with("/topic/")))
        return {.copies = true};
    auto facts = ask_management(connection, address);
    if (facts.consumers > 0) {  // it may be that of a probe that has just ended
        std::this_thread::sleep_for(std::chrono::seconds{1});
        facts = ask_management(connection, address);
    }
    facts.spelling = address;
    return facts;
} catch (std::exception const& e) {
    out.note("sluice probe: cannot ask the broker about the queue: " + safe_text(plain_text(e)));
    return {};
}

}  // namespace sluice::tools::probe
