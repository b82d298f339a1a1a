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

client::connection connect_to_node(node_queue_arguments const& s, client::container& container)
{
    auto connection = s.peer.connect(container);
    if (!is_sluice_node(connection.remote()))
        throw std::invalid_argument{"the peer is not a Sluice node; for RabbitMQ, use 'sluice "
                                    "rabbitmq'"};
    return connection;
}

node_reply ask_node_or_throw(client::connection const& on, std::string const& operation,
                             std::string const& name)
{
    auto reply = ask_node(on, operation, name);
    if (reply.status != 200 && reply.status != 204)
        throw std::runtime_error{
            std::format("the node refused: {} ({})", reply.description, reply.status)};
    return reply;
}

int manage_node_without_address(std::string const& operation, node_queue_arguments const& s)
{
    if (!s.peer.path().empty())
        throw std::invalid_argument{"node " + operation + ": give the URL without an address"};
    auto const container = s.peer.container();
    auto const connection = connect_to_node(s, *container);
    auto const reply = ask_node_or_throw(connection, operation, std::to_string(s.subscription));
    auto const removed = number_in(reply.body, "count");
    auto const purges = operation == "purge-subscription";
    auto const line = operation == "list-channels" ? node_channel_line : node_subscription_line;
    json_object result;
    result.add("id", s.subscription);
    if (purges)
        result.add("messages", removed);
    if (auto const* const all = reply.body.get_if<value_list>())
        for (auto const& one : *all) std::print("{}\n", line(one, s.json));
    else if (s.json)
        std::print("{}\n", result.text());
    else if (purges)
        std::print("purged subscription {}: {} removed\n", s.subscription,
                   counted(removed, "message"));
    else
        std::print("deleted subscription {}\n", s.subscription);
    connection.close();
    return 0;
}

int manage_node_queues(std::string const& operation, node_queue_arguments const& s)
{
    auto const lists = operation == "list";
    if (lists && !s.peer.path().empty())
        throw std::invalid_argument{"node list: give the URL without a queue, or use 'node stat'"};
    auto const target = lists ? std::string{} : s.peer.target();
    auto const container = s.peer.container();
    auto const connection = connect_to_node(s, *container);
    auto const name = s.peer.address_on(connection, target);
    auto const reply = ask_node_or_throw(connection, operation, name);
    auto const removed = number_in(reply.body, "count");
    if (auto const* const queues = reply.body.get_if<value_list>())
        for (auto const& queue : *queues) std::print("{}\n", node_queue_line(queue, s.json));
    else if (operation != "purge")
        std::print("{}\n", node_queue_line(reply.body, s.json));
    else if (s.json)
        std::print("{}\n", json_object{}.add("name", name).add("messages", removed).text());
    else
        std::print("purged the queue '{}': {} removed\n", printable(name),
                   counted(removed, "message"));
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
                         decltype(&manage_node_queues) run = manage_node_queues) {
        auto* const one = node->add_subcommand(name, summary);
        s->peer.add_to(*one);
        one->remove_option(one->get_option("--link-name"));
        one->get_option("URL")->required();
        one->add_flag("--json", s->json, "print one line of JSON per result");
        one->callback([&chosen, s, node, operation, run] {
            if (!node->parse_order().empty())
                throw CLI::ValidationError{"put options after the subcommand; those before it "
                                           "are for running a node"};
            chosen = [s, operation, run] { return run(operation, *s); };
        });
        return one;
    };
    auto* const list = add("list", "list", "List the queues of a running node");
    list->remove_option(list->get_option("--address"));
    add("stat", "read", "Show a queue's messages, bytes and links");
    add("purge", "purge", "Delete the ready messages of a queue");
    auto const add_without_address = [&](char const* name, char const* summary) {
        auto* const one = add(name, name, summary, manage_node_without_address);
        one->remove_option(one->get_option("--address"));
        return one;
    };
    add_without_address("list-channels", "List the channels and the values that they hold");
    add_without_address("list-subscriptions", "List the subscriptions of all topics");
    for (auto* const one :
         {add_without_address("purge-subscription", "Delete the ready messages of a subscription"),
          add_without_address("delete-subscription", "Delete a subscription and its messages")})
        one->add_option("ID", s->subscription, "its number in list-subscriptions")->required();
}

}  // namespace sluice::tools
