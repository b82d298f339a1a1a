// Counting by a management request, or by browsing.
#include "tools/messages/source_inspector.hpp"

#include "client/state/returned_messages.hpp"
#include "tools/common/broker_advice.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/messages/browse_check.hpp"

#include <sluice/codec/messaging.hpp>

#include <algorithm>
#include <limits>
#include <stdexcept>

namespace sluice::tools {
namespace {

// ActiveMQ Classic's defaults for maxPageSize and, on a queue with a policy, maxBrowsePageSize.
// A memory limit can end a page sooner.
constexpr std::uint64_t selector_page = 200;
constexpr std::uint64_t browser_page = 400;
constexpr std::size_t page_bytes_min = 1 << 19;

constexpr std::uint64_t listed_max = 1 << 22;
/// A browser never reaches the end of a queue that keeps growing.
constexpr std::chrono::seconds listing_time_max{10};

bool reads_only_first_page(client::connection const& on)
{
    return profile_of(on.remote()).reads_only_first_page;
}

bool is_refusal(boost::system::system_error const& e)
{
    for (auto const code : {error::timed_out, error::outcome_unknown, error::connection_lost})
        if (e.code() == make_error_code(code))
            return false;
    return true;
}

/// ActiveMQ Classic stamps a message when it arrives and whenever a browser gets it. Only a
/// selector can read the stamps. Their difference is the message's age at the previous browse,
/// whatever this machine's clock says.
std::string older_than(std::chrono::steady_clock::duration age)
{
    return "JMSActiveMQBrokerOutTime - JMSActiveMQBrokerInTime >= "
           + std::to_string(age / std::chrono::milliseconds{1});
}

}  // namespace

std::uint8_t priority_of(bytes_view encoded_message)
{
    sluice::header first;
    if (decode(encoded_message, first))
        first = {};
    return first.effective_priority();
}

bool needs_peek(client::remote_open const& broker)
{
    return drains_prematurely(broker) || profile_of(broker).hides_withheld_messages;
}

/// A peer announces half of its idle timeout [2.4.5]. RabbitMQ 3.10 and 4.2 announce a sixth.
std::chrono::milliseconds hold_time_of(client::remote_open const& broker)
{
    using namespace std::chrono_literals;
    auto const idle = broker.idle_timeout * (broker.product == "RabbitMQ" ? 6 : 2);
    return idle > 0ms ? std::min<std::chrono::milliseconds>(idle + 5s, 10min) : 60s;
}

bool is_topic(std::string const& address, std::vector<std::string> const& capabilities)
{
    return address.starts_with("topic://") || std::ranges::count(capabilities, "topic") != 0;
}

bool reads_topic(client::connection const& on, std::string const& address,
                 std::vector<std::string> const& capabilities, client::receiver const& opened)
{
    if (profile_of(on.remote()).is_qualified_queue(address))
        return false;
    auto const granted = opened.remote().source;
    return is_topic(address, capabilities) || is_topic({}, granted.capabilities)
           || granted.distribution_mode == "copy";
}

/// Dead-lettering changes the annotations. A message of a higher priority must not pass for an
/// equal one that it has overtaken.
std::uint64_t listing_fingerprint(bytes_view encoded_message)
{
    return client::detail::fingerprint_of(encoded_message, false) + priority_of(encoded_message);
}

source_inspector::source_inspector(source s)
    : source_{std::move(s)},
      may_rewind_{profile_of(source_.connection.remote()).rewinds_browsers},
      may_keep_taken_{profile_of(source_.connection.remote()).hides_withheld_messages}
{
}

void source_inspector::on_taken(bytes_view encoded_message)
{
    if (++taken_ == 1 && may_keep_taken_)
        first_taken_ = listing_fingerprint(encoded_message);
    if (!source_.selection.browse || !may_rewind_)
        return;
    taken_rewinds_.on_message(priority_of(encoded_message));
    refuse_rewind(taken_rewinds_);
}

void source_inspector::refuse_rewind(rewind_check& check) const
{
    if (check.is_rewound([this](rewind_check::queue_start start) { return starts_with(start); }))
        throw std::runtime_error{
            "a message of a higher priority has arrived, so the broker would show the queue again "
            "from there; stop such producers, and run the command again"};
}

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
    auto const is_required = is_stream || source_.may_be_target;
    if (!must_count || !out.answered || out.ready || (!is_required && !source_.can_list))
        return out;
    try {
        return is_stream                  ? count(view::stream)
               : source_.selection.browse ? count(view::selected)
                                          : list();
    } catch (boost::system::system_error const& e) {
        if (is_refusal(e) && is_stream)
            throw;
        if (is_refusal(e) && is_required)
            throw std::runtime_error{"the source and the target may be one queue, which has to be "
                                     "browsed for the move to end; if they are different queues, "
                                     "use --timeout, which would loop for ever on one queue ("
                                     + plain_text(e) + ")"};
        return {.answered = is_refusal(e)};
    }
}

bool source_inspector::may_hide_messages() const
try {
    if (!reads_only_first_page(source_.connection))
        return false;
    if (source_.selection.selector.empty())
        return source_.selection.browse && taken_ == browser_page;
    if (!source_.selection.browse && !source_.can_list)
        return false;
    std::uint64_t length = 0;
    std::size_t size = 0;
    auto const is_whole = browse(
        view::unfiltered, {.messages = source_.selection.browse ? browser_page + 1 : selector_page},
        [&](client::delivery const& d) {
            ++length;
            size += d.body().size();
        });
    return source_.selection.browse ? length == browser_page : !is_whole || size >= page_bytes_min;
} catch (boost::system::system_error const& e) {
    return !is_refusal(e);
}

bool source_inspector::may_have_backlog()
try {
    if (!first_listing_ || is_all_new_)
        return false;
    old_selector_ = older_than(latest_listing_ - *first_listing_);
    auto is_found = false;
    browse(view::old, {.messages = 1}, [&](client::delivery const&) { is_found = true; });
    return is_found;
} catch (boost::system::system_error const&) {
    return true;
}

/// The receiver has no credit, and leaves the messages in the source.
client::receiver source_inspector::open_browser(view which) const
{
    auto browsing = which == view::unfiltered ? source_selection{} : source_.selection;
    browsing.browse = browsing.browse || which != view::stream;
    if (which == view::old)
        browsing.narrow(old_selector_);
    client::receiver_options o;
    o.credit_window = 0;
    o.source.capabilities = source_.capabilities;
    o = browsing.apply(std::move(o), source_.connection, source_.address);
    return source_.connection.begin({.incoming_window = source_.window})
        .open_receiver(source_.address, o);
}

/// A reply that does not count our own receiver is not the queue's; see confirm_counts().
source_report source_inspector::ask(bool& is_stream) const
{
    constexpr std::chrono::seconds timeout{5};
    auto const counted = [&](std::uint64_t ready, std::uint64_t consumers, bool has_priorities) {
        source_report out{.ready = ready, .orders_by_priority = has_priorities};
        if (consumers == 0)
            out.answered = source_.selection.browse;
        else
            out.other_consumers = consumers - 1;
        return out;
    };
    if (auto const queue = get_rabbitmq_queue(source_.connection, source_.address, timeout)) {
        is_stream = queue->type == "stream";
        auto const has_priorities =
            queue->type == "quorum" || queue->arguments.contains("x-max-priority");
        return is_stream ? source_report{}
                         : counted(queue->message_count, queue->consumer_count, has_priorities);
    }
    if (!is_sluice_node(source_.connection.remote()))
        return {};
    auto const reply = ask_node(source_.connection, "read", source_.address, timeout);
    if (reply.status != 200)
        return {};
    return counted(number_in(reply.body, "ready"), number_in(reply.body, "consumers"), true);
}

/// A drain does not bring messages that wait for another consumer, such as those of its group.
source_report source_inspector::peek() const
try {
    auto const browser = open_browser(view::selected);
    std::uint64_t found = 0;
    auto const goes_on = [this, until = std::chrono::steady_clock::now() + closing_patience] {
        return !source_.is_interrupted() || std::chrono::steady_clock::now() < until;
    };
    // A non-destructive queue of Broker-J still starts with the first message that was taken.
    auto is_kept = false;
    auto const visit = [&](client::delivery const& d) {
        is_kept = may_keep_taken_ && taken_ != 0 && listing_fingerprint(d.body()) == first_taken_;
    };
    auto const rounds = drains_prematurely(source_.connection.remote()) ? 3 : 1;
    for (int round = 0; round < rounds && found == 0; ++round) {
        found = scan_source(source_.connection, browser, 1, visit, goes_on);
        if (!goes_on())
            return {.answered = false};
    }
    browser.close();
    return {.ready = is_kept ? 0 : found, .is_estimate = true};
} catch (boost::system::system_error const& e) {
    return {.answered = is_refusal(e)};
}

/// This count is not checked by a second one, so it ends only at a pause.
source_report source_inspector::count(view which)
{
    std::uint64_t length = 0;
    auto const is_rewound = [this] {
        if (may_rewind_)
            refuse_rewind(rewinds_);
        return false;
    };
    rewinds_.begin_listing();
    browse(which,
           {.messages = source_.wanted.value_or(std::numeric_limits<std::uint64_t>::max()),
            .is_rewound = is_rewound},
           [&](client::delivery const& d) {
               ++length;
               rewinds_.on_message(priority_of(d.body()));
           });
    is_rewound();
    return {.ready = length, .is_estimate = which != view::stream};
}

source_report source_inspector::list()
{
    source_listing seen;
    std::size_t size = 0;
    auto const visit = [&](client::delivery const& d) {
        seen.fingerprints.push_back(listing_fingerprint(d.body()));
        size += d.body().size();
        rewinds_.on_message(priority_of(d.body()));
    };
    auto const confirm = [this](rewind_check::queue_start start) {
        return !drains_prematurely(source_.connection.remote()) && starts_with(start);
    };
    auto const began = std::chrono::steady_clock::now();
    rewinds_.begin_listing();
    extent limit{.messages = std::min(source_.wanted.value_or(listed_max), listed_max),
                 .window = source_.window.value_or(0),
                 .is_rewound = [&] { return rewinds_.is_rewound(confirm); }};
    if (!source_.may_be_target)
        limit.deadline = began + listing_time_max;
    seen.is_whole = browse(view::selected, limit, visit);
    rewinds_.cut(seen, confirm);
    if (reads_only_first_page(source_.connection)) {
        seen.is_whole = seen.is_whole && seen.fingerprints.size() != browser_page;
        seen.may_be_cut = seen.fingerprints.size() >= selector_page || size >= page_bytes_min;
        // A listing that is shorter than another one was no full page.
        longest_ = std::max(longest_, seen.fingerprints.size());
        is_all_new_ = false;
        seen.has_old = !previous_page_.empty() && previous_page_.size() == longest_
                       && has_old(seen, began - *first_listing_);
        previous_page_.clear();
        latest_listing_ = began;
        if (!first_listing_)
            first_listing_ = began;
        else if (!seen.may_be_cut && !source_.wanted)
            previous_page_.insert(seen.fingerprints.begin(), seen.fingerprints.end());
    }
    auto const ready = seen.fingerprints.size();
    return {.ready = ready, .is_estimate = true, .listing = std::move(seen)};
}

/// A refusal of the selector leaves the listing valid.
bool source_inspector::has_old(source_listing const& seen,
                               std::chrono::steady_clock::duration since_first)
try {
    auto const repeated = static_cast<std::uint64_t>(std::ranges::count_if(
        seen.fingerprints, [this](std::uint64_t one) { return previous_page_.contains(one); }));
    if (repeated == seen.fingerprints.size())
        return false;
    old_selector_ = older_than(since_first);
    auto is_found = false;
    browse(view::old, {.messages = repeated + 1}, [&](client::delivery const& d) {
        is_found = is_found || !previous_page_.contains(listing_fingerprint(d.body()));
    });
    is_all_new_ = !is_found && repeated == 0;
    return is_found;
} catch (boost::system::system_error const& e) {
    if (!is_refusal(e))
        throw;
    return false;
}

bool source_inspector::starts_with(rewind_check::queue_start start) const
{
    std::uint64_t found = 0;
    browse(view::selected, {.messages = start.messages, .window = source_.window.value_or(0)},
           [&](client::delivery const& d) {
               found += priority_of(d.body()) >= start.priority ? 1U : 0U;
           });
    return found >= start.messages;
}

/// It stops only where little is on its way, because the close has to wait behind that.
/// @returns whether the browser reached the end of the queue
bool source_inspector::browse(view which, extent limit,
                              std::function<void(client::delivery const&)> const& visit) const
{
    using clock = std::chrono::steady_clock;
    constexpr std::uint64_t round = 20'000;
    auto const& on = source_.connection;
    auto const browser = open_browser(which);
    browse_check check{{.drains_early = drains_prematurely(on.remote()), .window = limit.window}};
    auto const traffic = [&] {
        auto const c = on.counters();
        return browse_check::traffic{.transfers = c.sessions.transfers_received,
                                     .bytes = c.bytes_received,
                                     .flows = c.sessions.flows_received};
    };
    auto const has_enough = [&] {
        return check.is_at_end() || (limit.deadline && clock::now() > *limit.deadline);
    };
    auto has_left = false;
    auto const goes_on = [&] {
        if (source_.is_interrupted())
            throw std::runtime_error{"interrupted while counting the source"};
        has_left = check.on_traffic(traffic(), clock::now()) && has_enough();
        return !has_left;
    };
    do {  // A round lasts at least 100 ms.
        auto const credit = static_cast<std::uint32_t>(std::min(round, limit.messages));
        check.begin_round(credit, traffic(), clock::now());
        limit.messages -=
            std::min(limit.messages, scan_source(on, browser, credit, visit, goes_on));
        if (!has_left)
            check.end_round(traffic());
    } while (limit.messages != 0 && !has_enough() && (check.is_near_end() || !limit.is_rewound()));
    browser.close();
    return check.is_at_end();
}

}  // namespace sluice::tools
