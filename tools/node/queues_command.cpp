// `sluice node list`, `stat` and `purge`: the queues of a running node.
#include "tools/command.hpp"
#include "tools/common/peer_options.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/json/text.hpp"

#include <sluice/codec/printable.hpp>

#include <fmt/format.h>

#include <memory>
#include <stdexcept>
#include <string>

namespace sluice::tools {
namespace {

struct node_queue_arguments {
    peer_options peer;
    bool json = false;
};

std::string node_queue_line(value const& queue, bool as_json)
{
    std::string name;
    if (auto const* const fields = queue.get_if<value_map>())
        name = fields->at("name").text().value_or("");
    auto const n = [&](char const* key) { return number_in(queue, key); };
    if (!as_json)
        return fmt::format("queue '{}': {} ({} ready), {}, {}, {}", printable(name),
                           counted(n("length"), "message"), grouped(n("ready")),
                           counted(n("bytes"), "byte"), counted(n("consumers"), "consumer"),
                           counted(n("producers"), "producer"));
    json_object o;
    o.add("name", name).add("messages", n("length"));
    for (auto const* const key : {"ready", "bytes", "consumers", "producers"}) o.add(key, n(key));
    return o.text();
}

int manage_node_queues(std::string const& operation, node_queue_arguments const& s)
{
    auto const lists = operation == "list";
    if (lists && !s.peer.path().empty())
        throw std::invalid_argument{"node list: give the URL without a queue, or use 'node stat'"};
    auto const target = lists ? std::string{} : s.peer.target();
    s.peer.refuse_ignored_path();
    auto const container = s.peer.container();
    auto const connection = s.peer.connect(*container);
    if (!is_sluice_node(connection.remote()))
        throw std::invalid_argument{"the peer is not a Sluice node; for RabbitMQ, use 'sluice "
                                    "rabbitmq'"};
    auto const name = s.peer.address_on(connection, target);
    auto const reply = ask_node(connection, operation, name);
    if (reply.status != 200)
        throw std::runtime_error{
            fmt::format("the node refused: {} ({})", reply.description, reply.status)};
    auto const removed = number_in(reply.body, "count");
    if (auto const* const queues = reply.body.get_if<value_list>())
        for (auto const& queue : *queues) fmt::print("{}\n", node_queue_line(queue, s.json));
    else if (operation != "purge")
        fmt::print("{}\n", node_queue_line(reply.body, s.json));
    else if (s.json)
        fmt::print("{}\n", json_object{}.add("name", name).add("messages", removed).text());
    else
        fmt::print("purged the queue '{}': {} removed\n", printable(name),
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
    auto const add = [&](char const* name, char const* operation, char const* summary) {
        auto* const one = node->add_subcommand(name, summary);
        s->peer.add_to(*one);
        one->remove_option(one->get_option("--link-name"));
        one->get_option("URL")->required();
        one->add_flag("--json", s->json, "print one line of JSON per queue");
        one->callback([&chosen, s, node, operation] {
            if (!node->parse_order().empty())
                throw CLI::ValidationError{"put options after the subcommand; those before it "
                                           "are for running a node"};
            chosen = [s, operation] { return manage_node_queues(operation, *s); };
        });
        return one;
    };
    auto* const list = add("list", "list", "List the queues of a running node");
    list->remove_option(list->get_option("--address"));
    add("stat", "read", "Show a queue's messages, bytes and links");
    add("purge", "purge", "Delete the ready messages of a queue");
}

}  // namespace sluice::tools
