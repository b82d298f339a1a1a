// Asks the broker for the facts that drain_end needs, and words its rulings.
#include "tools/messages/recv_source.hpp"

#include "io/memory_limit.hpp"
#include "tools/common/broker_advice.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/terminal.hpp"

#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <format>
#include <thread>
#include <utility>

namespace sluice::tools {
namespace {

constexpr auto held_by_cut_link =
    "the broker may still hold messages for the lost connection; run the command again";

}  // namespace

recv_source::recv_source(recv_settings const& s, link to, client::receiver const& opened)
    : s_{s},
      to_{std::move(to)},
      broker_{to_.connection.remote()},
      is_named_topic_{reads_topic(to_.connection, to_.address, s.peer.capabilities, opened)},
      outages_{to_.connection},
      end_{hold_time_of(broker_)},
      inspector_{{.connection = to_.connection,
                  .address = to_.address,
                  .capabilities = s.peer.capabilities,
                  .selection = s.selection,
                  .can_peek = needs_peek(broker_)
                              || (!s.selection.selector.empty() && is_sluice_node(broker_)),
                  .can_list = is_inspectable(0),
                  .is_interrupted = to_.is_interrupted}}
{
}

bool recv_source::is_any_topic() const
{
    return is_named_topic_
           || (s_.peer.capabilities.empty() && is_unnamed_topic(to_.connection, to_.address));
}

bool recv_source::is_stream() const
{
    auto const queue = find_rabbitmq_queue(to_.connection, to_.address);
    return queue && queue->type == "stream";
}

/// A browser of ActiveMQ Classic also sees the messages that this command holds.
bool recv_source::is_inspectable(std::size_t held) const
{
    return !s_.selection.browse && !is_topic(to_.address, s_.peer.capabilities)
           && (is_sluice_node(broker_) || rabbitmq::is_supported(broker_)
               || (needs_peek(broker_) && held == 0));
}

void recv_source::on_taken(bytes_view encoded_message)
{
    inspector_.on_taken(encoded_message);
    end_.on_message();
}

outage_watch::status recv_source::watch_outages()
{
    auto const status = outages_.poll();
    if (std::exchange(cuts_, status.cuts) != status.cuts && s_.drain)
        end_.on_cut(std::chrono::steady_clock::now());
    return status;
}

/// Browsers, topics and streams take no message back.
void recv_source::review_cuts()
{
    watch_outages();
    if (end_.has_cut_links() && (s_.selection.browse || is_any_topic() || is_stream()))
        end_.on_links_ended();
}

recv_source::finding recv_source::check_empty(std::size_t held)
{
    using ruling = drain_end::ruling;
    auto const report = is_inspectable(held) ? inspector_.report(false) : source_report{};
    review_cuts();
    switch (end_.on_report(report, std::chrono::steady_clock::now())) {
    case ruling::empty:
        return {true, inspector_.may_hide_messages() ? source_inspector::hidden_messages : ""};
    case ruling::withheld: return {.problem = explain_withheld(report, held)};
    case ruling::held_by_cut_link: return {.problem = held_by_cut_link};
    case ruling::drain_again: std::this_thread::sleep_for(glance); break;
    case ruling::await_requeue:
        if (!std::exchange(has_told_of_requeue_, true))
            to_.note("waiting for the broker to requeue the messages of the lost connection");
        std::this_thread::sleep_for(std::chrono::milliseconds{500});
        break;
    }
    return {};
}

/// Silence ends no drain, and says nothing while the connection is down.
std::string recv_source::problem_at_timeout()
{
    if (watch_outages().is_reconnecting)
        return "--timeout ended during an outage, so the source may still have messages";
    if (!s_.drain)
        return {};
    review_cuts();
    return end_.has_cut_links() ? held_by_cut_link
                                : "the broker did not confirm within --timeout that the queue is "
                                  "empty; raise or omit it";
}

std::string recv_source::explain_withheld(source_report const& report, std::size_t held) const
{
    if (!report.answered)
        return "the queue is unavailable, and may still have messages";
    if (held != 0)
        return std::format("the queue has more messages, but the broker delivers none while "
                           "{} are unsettled{}; use --browse",
                           grouped(held),
                           is_sluice_node(broker_) ? " (its limit is unsettled_max)" : "");
    auto const limit =
        s_.max_message_size != 0 ? s_.max_message_size : io::process_memory_limit() / 4;
    if (auto const queue = find_node_queue(to_.connection, to_.address);
        queue && number_in(queue->body, "bytes") > limit)
        return std::format("the queue still has messages, which may be larger than {}; raise "
                           "--message-size-max, or use --format raw",
                           counted(limit, "byte"));
    return "the queue still has messages that the broker does not deliver; another consumer "
           "may own them or their group, or they may be too large";
}

}  // namespace sluice::tools
