// The subcommands of `sluice node` that manage the queues and subscriptions of a running node.
#include "tools/command.hpp"
#include "tools/common/peer_options.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/json/text.hpp"

#include <sluice/codec/printable.hpp>

#include <format>
#include <memory>
#include <print>
#include <stdexcept>
#include <string>

namespace sluice::tools {
namespace {

struct node_queue_arguments {
    peer_options peer;
    bool json = false;
    std::uint64_t subscription = 0;
};

std::string waiting_suffix(value const& fields)
{
    auto const waiting = number_in(fields, "waiting");
    return waiting == 0 ? std::string{} : std::format("; {} waiting for room", grouped(waiting));
}

std::string node_queue_line(value const& queue, bool as_json)
{
    std::string name;
    if (auto const* const fields = queue.get_if<value_map>())
        name = fields->at("name").text().value_or("");
    auto const n = [&](char const* key) { return number_in(queue, key); };
    if (!as_json)
        return std::format("queue '{}': {} ({} ready), {}, {}, {}{}", printable(name),
                           counted(n("length"), "message"), grouped(n("ready")),
                           counted(n("bytes"), "byte"), counted(n("consumers"), "consumer"),
                           counted(n("producers"), "producer"), waiting_suffix(queue));
    json_object o;
    o.add("name", name).add("messages", n("length"));
    for (auto const* const key : {"ready", "bytes", "consumers", "producers", "waiting"})
        o.add(key, n(key));
    return o.text();
}

std::string node_subscription_line(value const& subscription, bool as_json)
{
    auto const* const fields = subscription.get_if<value_map>();
    if (!fields)
        throw std::runtime_error{"the node's list of subscriptions is malformed"};
    auto const text = [&](char const* key) { return fields->at(key).text().value_or(""); };
    auto const is = [&](char const* key) { return fields->at(key) == value{true}; };
    auto const n = [&](char const* key) { return number_in(subscription, key); };
    if (!as_json)
        return std::format(
            "subscription {} to '{}': {}{}'{}' of container '{}': {} ({} ready), {}, {}{}", n("id"),
            printable(text("topic")), is("durable") ? "durable " : "",
            is("shared") ? "shared " : "", printable(text("name")), printable(text("container_id")),
            counted(n("length"), "message"), grouped(n("ready")), counted(n("bytes"), "byte"),
            counted(n("consumers"), "consumer"), waiting_suffix(subscription));
    json_object o;
    o.add("id", n("id"));
    for (auto const* const key : {"topic", "name", "container_id", "user"}) o.add(key, text(key));
    for (auto const* const key : {"durable", "shared"}) o.add_json(key, is(key) ? "true" : "false");
    o.add("messages", n("length"));
    for (auto const* const key : {"ready", "bytes", "consumers", "waiting"}) o.add(key, n(key));
    return o.text();
}

std::string node_channel_line(value const& channel, bool as_json)
{
    std::string name;
    if (auto const* const fields = channel.get_if<value_map>())
        name = fields->at("name").text().value_or("");
    auto const n = [&](char const* key) { return number_in(channel, key); };
    if (!as_json)
        return std::format("channel '{}': {} ({} ready), {}", printable(name),
                           counted(n("length"), "value"), grouped(n("ready")),
                           counted(n("bytes"), "byte"));
    return json_object{}
        .add("name", name)
        .add("values", n("length"))
        .add("ready", n("ready"))
        .add("bytes", n("bytes"))
        .text();
}

/// The line for an operation that lists nothing. @param name of the queue, if it has one
std::string node_result_line(std::string const& operation, std::string const& name,
                             value const& reply, node_queue_arguments const& s)
{
    auto const removed = number_in(reply, "count");
    if (operation == "read")
        return node_queue_line(reply, s.json);
    if (operation == "purge")
        return s.json ? json_object{}.add("name", name).add("messages", removed).text()
                      : std::format("purged the queue '{}': {} removed", printable(name),
                                    counted(removed, "message"));
    if (operation == "purge-subscription")
        return s.json ? json_object{}.add("id", s.subscription).add("messages", removed).text()
                      : std::format("purged subscription {}: {} removed", s.subscription,
                                    counted(removed, "message"));
    return s.json ? json_object{}.add("id", s.subscription).text()
                  : std::format("deleted subscription {}", s.subscription);
}

int manage_node(std::string const& operation, bool takes_address, node_queue_arguments const& s)
{
    if (!takes_address && !s.peer.path().empty())
        throw std::invalid_argument{
            operation == "list" ? "node list: give the URL without a queue, or use 'node stat'"
                                : "node " + operation + ": give the URL without an address"};
    auto name = takes_address ? s.peer.target() : std::to_string(s.subscription);
    auto const container = s.peer.container();
    auto const connection = s.peer.connect(*container);
    if (!is_sluice_node(connection.remote()))
        throw std::invalid_argument{"the peer is not a Sluice node; for RabbitMQ, use 'sluice "
                                    "rabbitmq'"};
    name = s.peer.address_on(connection, name);
    auto const reply = ask_node(connection, operation, name);
    if (reply.status != 200 && reply.status != 204)
        throw std::runtime_error{
            std::format("the node refused: {} ({})", reply.description, reply.status)};
    auto const line = operation == "list"            ? node_queue_line
                      : operation == "list-channels" ? node_channel_line
                                                     : node_subscription_line;
    if (auto const* const all = reply.body.get_if<value_list>())
        for (auto const& one : *all) std::print("{}\n", line(one, s.json));
    else
        std::print("{}\n", node_result_line(operation, name, reply.body, s));
    connection.close();
    return 0;
}

}  // namespace

void add_node_queues(CLI::App& program, action& chosen)
{
    auto* const node = program.get_subcommand("node");
    node->require_subcommand(0, 1);
    auto const s = std::make_shared<node_queue_arguments>();
    auto const add = [&](char const* name, char const* operation, char const* summary,
                         bool takes_address = true) {
        auto* const one = node->add_subcommand(name, summary);
        s->peer.add_to(*one);
        one->remove_option(one->get_option("--link-name"));
        if (!takes_address)
            one->remove_option(one->get_option("--address"));
        one->get_option("URL")->required();
        one->add_flag("--json", s->json, "print one line of JSON per result");
        one->callback([&chosen, s, node, operation, takes_address] {
            if (!node->parse_order().empty())
                throw CLI::ValidationError{"put options after the subcommand; those before it "
                                           "are for running a node"};
            chosen = [=] { return manage_node(operation, takes_address, *s); };
        });
        return one;
    };
    auto const add_without_address = [&](char const* name, char const* summary) {
        return add(name, name, summary, false);
    };
    add_without_address("list", "List the queues of a running node");
    add("stat", "read", "Show a queue's messages, bytes and links");
    add("purge", "purge", "Delete the ready messages of a queue");
    add_without_address("list-channels", "List the channels and the values that they hold");
    add_without_address("list-subscriptions", "List the subscriptions of all topics");
    for (auto* const one :
         {add_without_address("purge-subscription", "Delete the ready messages of a subscription"),
          add_without_address("delete-subscription", "Delete a subscription and its messages")})
        one->add_option("ID", s->subscription, "its number in list-subscriptions")->required();
}

}  // namespace sluice::tools
