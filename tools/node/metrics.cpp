// The node's counters as text.
#include "tools/node/metrics.hpp"

#include "tools/common/progress.hpp"
#include "tools/json/text.hpp"

#include <algorithm>
#include <format>

namespace sluice::tools {
namespace {

struct metric {
    std::uint64_t node::node_stats::*value;
    std::string_view name;
    bool counts_up;  // a counter, whose name ends in _total; else a gauge
    std::string_view help;
};

constexpr metric metrics[] = {
    {&node::node_stats::connections, "connections", false, "Connections open now."},
    {&node::node_stats::connections_accepted, "connections_accepted", true,
     "Connections accepted."},
    {&node::node_stats::links, "links", false, "Links attached now."},
    {&node::node_stats::queues, "queues", false, "Queues that exist now."},
    {&node::node_stats::messages, "messages", false, "Messages in queues and at consumers."},
    {&node::node_stats::bytes, "bytes", false, "Bytes of the messages in queues and at consumers."},
    {&node::node_stats::received, "received", true, "Messages received from senders."},
    {&node::node_stats::delivered, "delivered", true, "Messages sent to consumers."},
    {&node::node_stats::accepted, "accepted", true, "Messages accepted by consumers."},
    {&node::node_stats::released, "released", true, "Messages returned by consumers."},
    {&node::node_stats::rejected, "rejected", true, "Messages rejected by consumers."},
    {&node::node_stats::refused, "refused", true, "Messages refused by the node."},
    {&node::node_stats::expired, "expired", true, "Messages whose time to live ran out."},
    {&node::node_stats::channels, "channels", false, "Channels that exist now."},
    {&node::node_stats::channel_requests, "channel_requests", false,
     "Sends, receives and selects that wait at channels."},
    {&node::node_stats::channel_values, "channel_values", false,
     "Values in channels: waiting, buffered and not acknowledged."},
    {&node::node_stats::channel_bytes, "channel_bytes", false, "Bytes of the values in channels."},
    {&node::node_stats::topics, "topics", false, "Topics that exist now."},
    {&node::node_stats::subscriptions, "subscriptions", false, "Subscriptions that exist now."},
    {&node::node_stats::dead_lettered, "dead_lettered", true,
     "Messages moved to a dead-letter queue."},
    {&node::node_stats::durable_in_memory, "durable_in_memory", true,
     "Durable messages accepted without being persisted."},
    {&node::node_stats::waiting, "waiting", false, "Messages that wait for room in a full queue."},
    {&node::node_stats::waiting_bytes, "waiting_bytes", false,
     "Memory of the messages that wait for room."},
    {&node::node_stats::dropped, "dropped", true,
     "Messages purged, deleted, rejected or expired, except dead letters."},
    {&node::node_stats::unrouted, "unrouted", true, "Messages that no subscription selected."},
    {&node::node_stats::logins_failed, "logins_failed", true, "Failed logins."},
    {&node::node_stats::connections_refused, "connections_refused", true,
     "Connections and sessions that the node ended with an error."},
    {&node::node_stats::links_refused, "links_refused", true,
     "Links that the node refused or detached with an error."},
    {&node::node_stats::requests_refused, "requests_refused", true,
     "Management requests and transactions that the node refused."},
};
// A counter that is new in node_stats belongs into the table.
static_assert(sizeof(node::node_stats) == std::size(metrics) * sizeof(std::uint64_t));

std::string label_value(std::string_view text)
{
    std::string out;
    for (auto const c : text) {
        if (c == '\\' || c == '"' || c == '\n')
            out += '\\';
        out += c == '\n' ? 'n' : c;
    }
    return out;
}

}  // namespace

std::string prometheus_text(node::node_stats const& s, std::string_view version)
{
    std::string out;
    for (auto const& m : metrics) {
        auto const name = std::format("sluice_node_{}{}", m.name, m.counts_up ? "_total" : "");
        out += std::format("# HELP {0} {1}\n# TYPE {0} {2}\n{0} {3}\n", name, m.help,
                           m.counts_up ? "counter" : "gauge", s.*m.value);
    }
    out += std::format("# HELP sluice_build_info The version that runs; always 1.\n"
                       "# TYPE sluice_build_info gauge\n"
                       "sluice_build_info{{version=\"{}\"}} 1\n",
                       version);
    return out;
}

std::string queue_metrics(std::vector<node::queue_info> const& queues)
{
    if (queues.empty())
        return {};
    std::string out =
        "# HELP sluice_node_queue_messages Messages in a queue and at its consumers.\n"
        "# TYPE sluice_node_queue_messages gauge\n";
    for (auto const& queue : queues)
        out += std::format("sluice_node_queue_messages{{queue=\"{}\"}} {}\n",
                           label_value(queue.name), queue.length);
    return out;
}

/// The id keeps a series unique: subscribers of different containers or users may share a name.
std::string subscription_metrics(std::vector<node::subscription_info> const& subscriptions)
{
    if (subscriptions.empty())
        return {};
    std::string out = "# HELP sluice_node_subscription_messages Messages in a subscription and at "
                      "its consumers.\n"
                      "# TYPE sluice_node_subscription_messages gauge\n";
    for (auto const& s : subscriptions)
        out += std::format(
            "sluice_node_subscription_messages{{topic=\"{}\",name=\"{}\",id=\"{}\"}} {}\n",
            label_value(s.topic), label_value(s.name), s.id, s.length);
    return out;
}

std::string stats_json(node::node_stats const& s)
{
    json_object o;
    for (auto const& m : metrics) o.add(m.name, s.*m.value);
    return o.text();
}

std::string stats_line(node::node_stats const& s, node::node_stats const& before, double seconds)
{
    auto const rate = [&](std::uint64_t node::node_stats::*counter) {
        return grouped(static_cast<std::uint64_t>(static_cast<double>(s.*counter - before.*counter)
                                                  / std::max(seconds, 0.001)));
    };
    return std::format(
        "{}, {}, {}; {} ({}) held; in {}/s, out {}/s, accepted {}/s; refused {}",
        counted(s.connections, "connection"), counted(s.links, "link"), counted(s.queues, "queue"),
        counted(s.messages, "message"), counted(s.bytes, "byte"), rate(&node::node_stats::received),
        rate(&node::node_stats::delivered), rate(&node::node_stats::accepted), grouped(s.refused));
}

}  // namespace sluice::tools
