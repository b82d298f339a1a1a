// `sluice rabbitmq`: one management request and its result.
#include "tools/rabbitmq/topology.hpp"

#include "tools/common/option_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/rabbitmq_text.hpp"
#include "tools/json/message_json.hpp"
#include "tools/json/text.hpp"
#include "tools/messages/source_selection.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <format>
#include <print>
#include <stdexcept>

namespace sluice::tools {
namespace {

constexpr std::chrono::seconds leader_patience{10};

/// One line for people, and the same as JSON.
struct topology_result {
    std::string text;
    json_object json{};
};

rabbitmq_node node_to_manage(topology_action action, topology_settings const& s)
{
    auto const node = parse_rabbitmq_node(rabbitmq_address(s.peer.target(), s.peer.raw_path()));
    auto const require = [](bool holds, char const* otherwise) {
        if (!holds)
            throw std::invalid_argument{otherwise};
    };
    require(node.has_value(), "the address must be queues/NAME or exchanges/NAME");
    require(node->key.empty(), "the address has a routing key; give only exchanges/NAME");
    require(node->is_queue || (action != topology_action::purge && action != topology_action::stat),
            "this works only on a queue; give queues/NAME");
    require(node->is_queue || (!s.if_empty && !s.if_unused),
            "--if-empty and --if-unused apply only to a queue");
    require(!node->is_queue || !s.internal, "--internal applies only to an exchange");
    require(!node->is_queue || s.type.empty() || s.type == "classic" || s.type == "quorum"
                || s.type == "stream",
            "--type of a queue must be classic, quorum or stream");
    return *node;
}

topology_result queue_result(rabbitmq::queue_info const& q)
{
    topology_result r{std::format("{} queue '{}': {}, {}", printable(q.type), printable(q.name),
                                  counted(q.message_count, "message"),
                                  counted(q.consumer_count, "consumer"))};
    r.json.add("name", q.name).add("type", q.type).add("durable", q.durable);
    r.json.add("exclusive", q.exclusive).add("auto_delete", q.auto_delete);
    r.json.add("messages", q.message_count).add("consumers", q.consumer_count);
    std::string arguments;
    std::string replicas;
    append_json(arguments, value{q.arguments});
    append_json(replicas, value{value_list(q.replicas.begin(), q.replicas.end())});
    r.json.add("leader", q.leader).add_json("replicas", replicas).add_json("arguments", arguments);
    return r;
}

topology_result action_result(char const* done, rabbitmq_node const& node,
                              std::optional<std::uint64_t> messages = std::nullopt)
{
    topology_result r{std::format("{} the {} '{}'", done, node.is_queue ? "queue" : "exchange",
                                  printable(node.name))};
    r.json.add("name", node.name);
    if (messages) {
        r.text += std::format(": {} removed", counted(*messages, "message"));
        r.json.add("messages", *messages);
    }
    return r;
}

/// RabbitMQ gives the same reply whether or not the thing existed, so this claims no change.
topology_result absence_result(rabbitmq_node const& node, std::string text)
{
    topology_result r{std::move(text)};
    r.json.add("name", node.name);
    return r;
}

topology_result stat_result(client::connection const& on, rabbitmq::queue_info const& queue)
try {
    auto r = queue_result(confirm_counts(on, queue, leader_patience));
    if (queue.type == "stream")
        std::print(stderr, "sluice rabbitmq: a stream's message count lags by some seconds, and "
                           "its consumers are not counted\n");
    r.json.add("counts_confirmed", queue.type != "stream");
    return r;
} catch (std::runtime_error const& e) {
    std::print(stderr, "sluice rabbitmq: warning: {}\n", e.what());
    auto r = queue_result(queue);
    r.text = std::format("quorum queue '{}': counts unknown", printable(queue.name));
    r.json.add("counts_confirmed", false);
    return r;
}

bool stream_has_messages(client::connection const& on, std::string const& name)
{
    client::receiver_options manual;
    manual.credit_window = 0;
    auto const reader = on.open_receiver(
        rabbitmq::queue_address(name),
        rabbitmq::read_stream({.offset = rabbitmq::stream_position::first}, manual));
    auto const found = scan_source(on, reader, 1) != 0;
    reader.close();
    return found;
}

/// A count of 0 can mean that the broker does not know, so it is never enough.
/// @throws std::exception unless there is evidence for --if-empty and --if-unused
void check_guards(client::connection const& on, rabbitmq::queue_info const& reported,
                  topology_settings const& s)
{
    auto const queue = confirm_counts(on, reported, leader_patience);
    if ((s.if_empty && queue.message_count != 0) || queue.consumer_count != 0)
        throw std::runtime_error{std::format("kept the {}", queue_result(queue).text)};
    if (queue.type == "stream" && (s.if_unused || stream_has_messages(on, queue.name)))
        throw std::runtime_error{std::format(
            "kept the stream '{}': {}", printable(queue.name),
            s.if_unused ? "RabbitMQ does not count its consumers, so --if-unused cannot be checked"
                        : "it has messages")};
}

topology_result delete_queue_if_allowed(client::connection const& on,
                                        rabbitmq::management const& broker,
                                        rabbitmq_node const& node, topology_settings const& s)
{
    rabbitmq::queue_info queue;
    try {
        queue = broker.get_queue(node.name);
    } catch (boost::system::system_error const& e) {
        if (e.code() == make_error_code(error::not_found)) {
            auto r = absence_result(
                node, std::format("there is no queue '{}'; nothing changed", printable(node.name)));
            r.json.add("messages", std::uint64_t{0}).add("existed", false);
            return r;
        }
        if (s.if_empty || s.if_unused)
            throw;
    }
    if (s.if_empty || s.if_unused)
        check_guards(on, queue, s);
    auto r = action_result("deleted", node, broker.delete_queue(node.name));
    r.json.add("existed", true);
    return r;
}

topology_result manage(client::connection const& on, topology_action action,
                       rabbitmq_node const& node, topology_settings const& s, value_map arguments)
{
    auto const broker = rabbitmq::management::open(on, {.restore_topology = false});
    rabbitmq::binding binding{.source = s.source, .key = s.key, .arguments = arguments};
    (node.is_queue ? binding.to_queue : binding.to_exchange) = node.name;
    switch (action) {
    case topology_action::bind: broker.bind(binding); return action_result("bound", node);
    case topology_action::unbind:
        broker.unbind(binding);
        return absence_result(node, std::format("'{}' has no binding from '{}' with the key '{}' "
                                                "now; RabbitMQ does not say whether it had one",
                                                printable(node.name), printable(s.source),
                                                printable(s.key)));
    case topology_action::purge:
        return action_result("purged", node, broker.purge_queue(node.name));
    case topology_action::stat: return stat_result(on, broker.get_queue(node.name));
    case topology_action::remove:
        if (node.is_queue)
            return delete_queue_if_allowed(on, broker, node, s);
        broker.delete_exchange(node.name);
        return absence_result(
            node, std::format(
                      "there is no exchange '{}' now; RabbitMQ does not say whether there was one",
                      printable(node.name)));
    case topology_action::declare: break;
    }
    if (!node.is_queue) {
        broker.declare_exchange({.name = node.name,
                                 .type = s.type.empty() ? "direct" : s.type,
                                 .auto_delete = s.auto_delete,
                                 .internal = s.internal,
                                 .arguments = std::move(arguments)});
        return action_result("declared", node);
    }
    rabbitmq::queue queue{
        .name = node.name, .auto_delete = s.auto_delete, .arguments = std::move(arguments)};
    if (!s.type.empty())
        queue.type = s.type == "classic"  ? rabbitmq::queue_type::classic
                     : s.type == "quorum" ? rabbitmq::queue_type::quorum
                                          : rabbitmq::queue_type::stream;
    return queue_result(broker.declare_queue(std::move(queue)));
}

}  // namespace

int run_topology(topology_action action, topology_settings const& s)
{
    auto const node = node_to_manage(action, s);
    value_map arguments;
    for (auto const& text : s.arguments) {
        auto [name, content] = parse_property(text);
        arguments[name] = std::move(content);
    }
    auto const container = s.peer.container();
    auto const connection = s.peer.connect(*container);
    auto const result = manage(connection, action, node, s, std::move(arguments));
    std::print("{}\n", s.json ? result.json.text() : result.text);
    connection.close();
    return 0;
}

}  // namespace sluice::tools
