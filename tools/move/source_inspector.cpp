// Counting by a management request, or by browsing.
#include "tools/move/source_inspector.hpp"

#include "tools/common/queue_lookup.hpp"
#include "tools/messages/source_selection.hpp"
#include "tools/move/message_edits.hpp"

#include <bit>
#include <stdexcept>

namespace sluice::tools {
namespace {

bool is_refusal(boost::system::system_error const& e)
{
    for (auto const code : {error::timed_out, error::outcome_unknown, error::connection_lost})
        if (e.code() == make_error_code(code))
            return false;
    return true;
}

}  // namespace

source_report source_inspector::report(bool must_count)
{
    if (!must_count && source_.can_peek)
        return peek();
    auto is_stream = false;
    source_report out;
    try {
        out = ask(is_stream);
    } catch (boost::system::system_error const& e) {
        // RabbitMQ replies with status 400 while the node of a classic queue is down.
        out.answered = is_refusal(e) && e.code() != make_error_code(error::invalid_argument);
    }
    if (!must_count || !out.answered || out.ready || (!is_stream && !source_.may_be_target))
        return out;
    try {
        return browse(is_stream);
    } catch (boost::system::system_error const& e) {
        if (is_refusal(e))
            throw;
        return {.answered = false};
    }
}

/// A reply that does not count our own receiver is not the queue's; see confirm_counts().
source_report source_inspector::ask(bool& is_stream) const
{
    constexpr std::chrono::seconds timeout{5};
    auto const counted = [&](std::uint64_t ready, std::uint64_t consumers) -> source_report {
        if (consumers == 0)
            return {.answered = source_.is_browsed, .ready = ready};
        return {.ready = ready, .other_consumers = consumers - 1};
    };
    if (auto const queue = get_rabbitmq_queue(source_.connection, source_.address, timeout)) {
        is_stream = queue->type == "stream";
        return is_stream ? source_report{} : counted(queue->message_count, queue->consumer_count);
    }
    if (!is_sluice_node(source_.connection.remote()))
        return {};
    auto const reply = ask_node(source_.connection, "read", source_.address, timeout);
    if (reply.status != 200)
        return {};
    return counted(number_in(reply.body, "ready"), number_in(reply.body, "consumers"));
}

/// A drain does not bring messages that wait for another consumer, such as those of its group.
source_report source_inspector::peek() const
try {
    auto const browser = source_.open_browser(false);
    std::uint64_t found = 0;
    for (int round = 0; round < 3 && found == 0; ++round) found = scan_source(browser, 1);
    browser.close();
    return {.ready = found, .is_estimate = true};
} catch (boost::system::system_error const& e) {
    return {.answered = is_refusal(e)};
}

/// A browser may see only the start of a long queue. So a loop shows only in a message that was
/// moved and is there again. That message is chosen anew at growing intervals [Brent's algorithm].
source_report source_inspector::browse(bool is_stream)
{
    constexpr std::uint32_t round = 100'000;
    auto const browser = source_.open_browser(is_stream);
    std::uint64_t count = 0;
    std::uint64_t first = 0;
    auto is_back = false;
    auto const visit = [&](client::delivery const& d) {
        if (source_.is_interrupted())
            throw std::runtime_error{"interrupted while counting the source"};
        auto const fingerprint = fingerprint_of(d.body(), false);
        is_back = is_back || fingerprint == first_;
        if (count++ == 0)
            first = fingerprint;
    };
    // An empty round lasts at least 100 ms.
    auto const empty_rounds = drains_prematurely(source_.connection.remote()) ? 5 : 1;
    for (int empty = 0; empty < empty_rounds;)
        empty = scan_source(browser, round, visit) == 0 ? empty + 1 : 0;
    browser.close();
    if (std::has_single_bit(++rounds_))
        first_ = first;
    auto const has_shrunk = count < std::exchange(counted_, count);
    return {.ready = count, .is_estimate = !is_stream, .loops = is_back && !has_shrunk};
}

}  // namespace sluice::tools
