// `sluice move`: opens both ends, runs the pipeline, and says where the messages are.
#include "tools/move/moving.hpp"

#include "client/threads/diagnostics.hpp"
#include "tools/common/broker_advice.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/target_check.hpp"
#include "tools/common/terminal.hpp"
#include "tools/common/write_watch.hpp"
#include "tools/json/text.hpp"

#include <sluice/net/url.hpp>
#include <sluice/rabbitmq/address.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <format>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;

/// Each end has its own container, because ActiveMQ Classic allows one connection per id.
struct move_end {
    std::unique_ptr<client::container> container;
    client::connection connection;
    client::remote_open broker;
    client::detail::peer_profile profile;
    std::string address;
    std::vector<std::string> capabilities;
    /// Empty on other brokers: on Broker-J, different names can select one virtual host.
    std::string rabbitmq_virtual_host;

    void open(peer_options const& peer)
    {
        connection = peer.connect(*container);
        broker = connection.remote();
        profile = profile_of(broker);
        address = peer.address_on(connection, peer.target());
        capabilities = peer.capabilities;
        if (!profile.prefixes_virtual_hosts)
            return;
        auto const url = net::parse_url(peer.url).value();
        rabbitmq_virtual_host = peer.virtual_host();
        if (rabbitmq_virtual_host.empty())
            rabbitmq_virtual_host = *virtual_host_for(broker, url.option("hostname").value_or(""));
    }

    /// Equal for two connections to one broker or cluster, but sometimes also for different ones.
    std::string identity() const
    {
        for (auto const& [key, content] : broker.properties)
            if (key.text() == "cluster_name")
                return std::string{content.text().value_or("")};
        return broker.product + broker.container_id;
    }

    bool is_topic() const { return tools::is_topic(address, capabilities); }

    /// Equal for the spellings of one address.
    std::string_view plain_address() const
    {
        std::string_view name = address;
        for (std::string_view const prefix : {"queue://", "/queues/"})
            if (name.starts_with(prefix))
                name.remove_prefix(prefix.size());
        for (std::string_view const prefix : {"/amq/queue/", "/queue/"})
            if (profile.has_queue_aliases && name.starts_with(prefix))
                name.remove_prefix(prefix.size());
        return name;
    }

    /// The two parts of Artemis's "ADDRESS::QUEUE". Any other name is both.
    std::pair<std::string_view, std::string_view> address_and_queue() const
    {
        auto const name = plain_address();
        if (!profile.is_qualified_queue(name))
            return {name, name};
        auto const at = name.find("::");
        return {name.substr(0, at), name.substr(at + 2)};
    }

    /// Whether what is sent here reaches `source`, if both are on one broker. Artemis's queue names
    /// are unique across addresses.
    bool leads_to(move_end const& source) const
    {
        auto const [source_address, source_queue] = source.address_and_queue();
        return is_topic() == source.is_topic()
               && (address_and_queue().second == source_queue || plain_address() == source_address);
    }

    bool is_topic_on_artemis() const
    {
        return capabilities.empty() && is_unnamed_topic(connection, address);
    }

    /// Without the prefix of "queue://NAME" or "ADDRESS::NAME".
    std::string queue_name() const
    {
        auto const end = address.find_last_of(":/");
        return end == std::string::npos ? address : address.substr(end + 1);
    }
};

/// An embedded broker draws a random prefix for the names of its temporary queues.
std::string temporary_prefix(client::connection const& on)
{
    client::receiver_options temporary;
    temporary.source.dynamic = true;
    auto const session = on.begin();
    auto const name = session.open_receiver("", temporary).address();
    session.end();
    return name.substr(0, name.rfind('-'));
}

/// Whether two ends with one identity have the same queues. Artemis, ActiveMQ Classic and each
/// virtual host of Broker-J refuse a second connection with the source's id, whatever its user.
/// @returns nothing if the test failed for another reason, such as a limit of the broker
std::optional<bool> is_one_broker(peer_options const& to, move_end const& source,
                                  move_end const& target)
try {
    if (is_sluice_node(source.broker))
        return temporary_prefix(source.connection) == temporary_prefix(target.connection);
    auto options = to.connection();
    options.desired_capabilities = {"sole-connection-for-container"};
    options.reconnect.reset();
    client::container same_id{
        {.id = source.container->id(), .log_threshold = client::log_level::off}};
    using boost::asio::use_future;
    auto const second = same_id.async_connect(to.endpoint(), std::move(options), use_future).get();
    // A refusal follows the broker's open.
    second.async_begin(use_future).get().async_end(use_future).get();
    second.async_close(use_future).get();
    return false;
} catch (client::detail::condition_error const& e) {
    return e.condition() == condition::invalid_field ? std::optional{true} : std::nullopt;
} catch (boost::system::system_error const&) {
    return std::nullopt;
}

/// @pre the target's address leads to the source's
/// @returns a warning, or an empty string
std::string refuse_same_endpoint(move_settings const& s, move_end const& source,
                                 move_end const& target)
{
    auto const x = net::parse_url(s.source.url).value();
    auto const y = net::parse_url(s.target.url).value();
    auto const from = x.option("hostname").value_or(x.host);
    auto const to = y.option("hostname").value_or(y.host);
    auto const selected = virtual_host_for(source.broker, from);
    auto const has_one_url =
        x.to_string() == y.to_string() && s.source.virtual_host() == s.target.virtual_host();
    std::optional<bool> is_same;
    if (has_one_url && from == to)
        is_same = true;
    else if (selected && source.identity() != target.identity())
        is_same = false;
    else if (source.profile.lacks_virtual_hosts || source.profile.names_virtual_hosts)
        is_same = is_one_broker(s.target, source, target);
    else if (selected && has_one_url)
        is_same = selected == virtual_host_for(target.broker, to);
    if (is_same == true)
        throw std::invalid_argument{"move: the source and the target are the same queue"};
    // A name of the machine selects the default virtual host, which the other end may name.
    auto const is_default = [&](auto const& name) {
        return name.empty() || name == x.host || name == y.host || name == "localhost"
               || name == "127.0.0.1" || name == "::1";
    };
    auto const is_unlimited = !s.limits.until_empty && !s.limits.count;
    if (has_one_url && is_unlimited && (is_default(from) || is_default(to)))
        throw std::invalid_argument{"move: the source and the target may be the same queue; name "
                                    "both virtual hosts with ?hostname=, or give --count"};
    if (has_one_url)
        return is_same.has_value()
                   ? ""
                   : "warning: the source and the target are the same queue, unless "
                     "?hostname= selects a virtual host or another broker";
    if (!is_unlimited || !selected || is_same == false)
        return {};
    // Two RabbitMQ clusters can have one name, so only a loop that multiplies is refused there.
    auto const& chosen = s.selection;
    if (source.profile.prefixes_virtual_hosts
            ? source.rabbitmq_virtual_host == target.rabbitmq_virtual_host
                  && (chosen.browse || chosen.offset || chosen.sql)
            : from == to || is_default(from) || is_default(to))
        throw std::invalid_argument{"move: the source and the target may be the same queue, "
                                    "because both brokers have one identity; give --count"};
    return {};
}

/// Empty if the summary or the pipeline's problem says enough.
char const* explain(move_verdict verdict)
{
    switch (verdict) {
    case move_verdict::complete:
    case move_verdict::interrupted:
    case move_verdict::failed: break;
    case move_verdict::too_few: return "the source had fewer messages than --count";
    case move_verdict::count_unsure:
        return "the target may have fewer distinct messages than --count, because redeliveries "
               "after the reconnect could not be told from new messages";
    case move_verdict::drain_unanswered:
        return "source: the broker did not confirm that the queue is empty; use --timeout";
    case move_verdict::source_unavailable:
        return "source: the queue is unavailable, and may still have messages";
    case move_verdict::target_stalled: return "target: no message was accepted within --timeout";
    case move_verdict::withheld:
        return "source: the broker does not deliver the remaining messages; another consumer may "
               "own them or their group, or they may be too large";
    case move_verdict::held_by_lost_link:
        return "source: the broker may still hold messages for the lost connection; run the "
               "command again";
    case move_verdict::came_back:
        return "source: the move cannot be confirmed, because moved messages or their duplicates "
               "are in the source again; stop what sends them back, and run the command again";
    case move_verdict::routed_back:
        return "source: moved messages or their duplicates came back, as they do if both brokers "
               "are in one cluster; move them to a queue of another name on the target, and from "
               "there to this one";
    case move_verdict::overtaken:
        return "source: some of the counted messages may be left, because new ones are delivered "
               "ahead of them; stop the producers and other consumers, and run the command again";
    case move_verdict::unsearched: return source_inspector::hidden_messages;
    }
    return "";
}

class move_run {
public:
    explicit move_run(move_settings const& s) : s_{s} {}

    int execute()
    {
        open();
        stop_.emplace();
        auto const began = clock::now();
        guarded([&] { run(); });
        guarded([&] { await_outcomes(); });
        took_ = clock::now() - began;
        guarded([&] { pipeline_->confirm_end(); });
        guarded([&] { finish(); });
        if (problem_.empty())
            problem_ = pipeline_->problem();
        // A message whose accept the source has refused does not count as moved.
        auto const is_only_short =
            plan().verdict() == move_verdict::too_few && pipeline_->problem().empty();
        if ((problem_.empty() || is_only_short) && !pipeline_->unconfirmed().empty())
            problem_ = "source: " + pipeline_->unconfirmed();
        summary();
        return problem_.empty() && plan().verdict() == move_verdict::complete ? 0 : 1;
    }

private:
    move_plan const& plan() const { return pipeline_->plan(); }

    /// Once a message may have moved, every failure leads to the summary.
    template <class Step>
    void guarded(Step step)
    try {
        step();
    } catch (std::bad_alloc const&) {
        pipeline_->fail("out of memory");
    } catch (std::exception const& e) {
        pipeline_->fail(plain_text(e));
    }

    /// The target comes first, so that a wrong one leaves the source untouched.
    void open()
    {
        source_.container = s_.source.container();
        target_.container = s_.target.container(true);
        await_brokers();
        auto reading = s_.source;
        reading.frame_size = frame_size_;
        source_.open(reading);
        target_.open(s_.target);
        if (target_.leads_to(source_))
            note(refuse_same_endpoint(s_, source_, target_));
        if (s_.selection.browse && s_.source.reconnect && !rabbitmq::is_supported(source_.broker))
            throw std::invalid_argument{"move: --copy would start again after a reconnect; omit "
                                        "--reconnect, which can resume only a RabbitMQ stream"};
        if (s_.limits.until_empty && !s_.selection.offset && !s_.selection.browse)
            if (auto const queue = find_rabbitmq_queue(source_.connection, source_.address);
                queue && queue->type == "stream")
                throw std::invalid_argument{"move: the source is a stream, which is read from its "
                                            "end; use --offset first, or --follow"};
        auto edits = s_.edits;
        if (source_.profile.stores_transient_messages) {
            auto const queue = find_rabbitmq_queue(source_.connection, source_.address);
            edits.make_durable = !queue || queue->type != "classic";
        }
        writer_.emplace(here_, target_.connection, target_.address, target_.capabilities, edits);
        refuse_discarding_target();
        if (source_.is_topic_on_artemis())
            throw std::invalid_argument{
                "move: the source is a topic; give --from-capability topic"};
        note(native_consumer_warning(target_.broker));
        if (may_cross_cluster() && (s_.limits.count || !s_.limits.until_empty))
            note("warning: if both brokers are in one cluster, the target routes the messages "
                 "back; with --count, --follow or --timeout the command cannot detect that");
        auto from = open_source();
        auto limits = s_.limits;
        limits.doubles = limits.doubles && may_count_returns(from.traits);
        pipeline_.emplace(here_, std::move(from), inspector(), *writer_, limits);
    }

    /// Other sources get their credit at once, because they may drop what waits for it.
    bool may_count_returns(source_traits const& traits) const
    {
        if (traits.keeps_messages || traits.is_topic)
            return false;
        auto const queue = find_rabbitmq_queue(source_.connection, source_.address);
        return !queue || queue->type == "quorum";
    }

    /// The capability `topic` is the user's word that messages may be dropped.
    void refuse_discarding_target()
    {
        auto const& link = writer_->link();
        auto why = check_routing(s_.target, *target_.container, target_.broker, link);
        if (std::ranges::count(target_.capabilities, "topic") != 0)
            return;
        if (why.empty()
            && (is_topic(target_.address, link.remote().target.capabilities)
                || target_.is_topic_on_artemis()))
            why = "the target is a topic, which drops a message that has no subscriber";
        if (!why.empty())
            throw std::invalid_argument{"move: " + why
                                        + "; to move there anyway, give --to-capability topic"};
    }

    void await_brokers() const
    {
        auto const began = clock::now();
        std::optional<double> timeout;
        if (s_.limits.timeout)
            timeout = std::chrono::duration<double>{*s_.limits.timeout}.count();
        for (auto const* const peer : {&s_.source, &s_.target}) peer->await_broker(timeout, began);
    }

    bool may_be_one_broker() const { return source_.identity() == target_.identity(); }
    bool has_one_name() const { return source_.queue_name() == target_.queue_name(); }
    bool may_be_one_queue() const
    {
        return may_be_one_broker() && has_one_name()
               && source_.rabbitmq_virtual_host == target_.rabbitmq_virtual_host;
    }

    /// The nodes of an Artemis cluster look like separate brokers, and share queues by name.
    bool may_cross_cluster() const
    {
        return !may_be_one_broker() && has_one_name() && !s_.selection.browse
               && source_.profile.forwards_in_cluster && target_.profile.forwards_in_cluster;
    }

    client::receiver_options link() const
    {
        client::receiver_options o;
        o.credit_window = 0;
        o.source.capabilities = source_.capabilities;
        if (!s_.selection.browse) {
            o.snd_settle_mode = sender_settle_mode::unsettled;
            o.rcv_settle_mode =
                service_bus_source::settle_mode(source_.connection, source_.address);
        }
        return s_.selection.apply(std::move(o), source_.connection, source_.address);
    }

    move_pipeline::source open_source()
    {
        auto const& chosen = s_.selection;
        auto const& profile = source_.profile;
        source_traits traits{.may_loop = may_be_one_broker() || may_cross_cluster(),
                             .has_target_name = may_be_one_queue(),
                             .may_route_back = may_cross_cluster(),
                             .keeps_messages = chosen.browse || chosen.offset || chosen.sql,
                             .is_filtered = !chosen.selector.empty(),
                             .drains_early = profile.answers_drain_early,
                             .reconnects = s_.source.reconnect,
                             .hold_time = hold_time_of(source_.broker)};
        // Credit counts messages. The window limits the bytes if they are unexpectedly large.
        auto const session = source_.connection.begin({.incoming_window = window_});
        receiver_ = session.open_receiver(source_.address, link());
        traits.is_topic =
            reads_topic(source_.connection, source_.address, source_.capabilities, receiver_);
        // Annotations tell a stream's messages apart, and a new dead letter from a redelivery.
        return {source_.connection, session, receiver_, traits,
                traits.keeps_messages || profile.drops_duplicates_silently};
    }

    source_inspector inspector()
    {
        auto const& profile = source_.profile;
        auto const empties_queue = !source_.is_topic() && !s_.selection.browse;
        return source_inspector{{.connection = source_.connection,
                                 .address = source_.address,
                                 .capabilities = source_.capabilities,
                                 .selection = s_.selection,
                                 .may_be_target = may_be_one_queue(),
                                 .can_peek = empties_queue && needs_peek(source_.broker),
                                 .can_list = empties_queue && profile.completes_drains
                                             && !profile.consumes_when_browsing,
                                 .wanted = s_.limits.count,
                                 .window = window_,
                                 .is_interrupted = [this] { return stop_->requested(); }}};
    }

    void run()
    {
        pipeline_->advance();
        progress live{out_, verb(), "", plan().goal() > 0u ? plan().goal() : s_.limits.count};
        auto advanced = clock::now();
        std::uint64_t moved = 0;
        write_watch writes;
        auto was_idle = true;
        auto told_of_target = false;
        auto told_of_source = false;
        for (; !plan().verdict(); pipeline_->advance()) {
            run_handlers();
            auto const now = clock::now();
            auto const n = plan().totals().moved;
            auto const is_idle = plan().in_flight() == 0;
            // Counting the source takes time, during which nothing is in flight.
            auto const resumes = std::exchange(was_idle, is_idle);
            auto const wrote = writes.poll(target_.connection);
            if (std::exchange(moved, n) != n || wrote || is_idle || resumes)
                advanced = now;
            auto const stalled = now - advanced > 3s;
            if (stalled && !std::exchange(told_of_target, true))
                note("waiting for the target; it may be full, blocking publishers or away");
            if (plan().waits_for_requeue() && !std::exchange(told_of_source, true))
                note("waiting for the source to requeue the messages of the lost connection");
            live.set_status(stalled ? "waiting for the target" : "");
            live.show(moved, now);
            if (stop_->requested())
                pipeline_->interrupt();
        }
    }

    void await_outcomes()
    {
        auto const deadline = clock::now() + closing_patience;
        while (plan().in_flight() != 0 && clock::now() < deadline) {
            pipeline_->advance();
            run_handlers();
        }
    }

    void run_handlers()
    {
        here_.run_one_for(glance);
        here_.poll();
    }

    void finish()
    {
        problem_ = pipeline_->problem();
        if (problem_.empty())
            problem_ = explain(plan().verdict().value_or(move_verdict::failed));
        if (plan().in_flight() == 0)
            close(target_.connection);
        else if (problem_.empty())
            problem_ = "stopped before the target had settled every message";
        reconnects_ = target_.connection.counters().reconnects;
        target_.container.reset();  // completes the remaining sends
        here_.poll();
        pipeline_->withdraw_credit();
        while (pipeline_->is_receiving()) run_handlers();
        pipeline_->release_source();
        auto const answers = close(receiver_);
        if (answers && plan().totals().returned + plan().totals().unknown != 0)
            note(delivery_limit_warning(source_.connection, source_.address));
        remaining_ = pipeline_->remaining();
        if (answers && !remaining_)
            remaining_ = ready_messages(source_.connection, source_.address);
        if (remaining_ && *remaining_ < plan().totals().returned)
            note("warning: the source has fewer messages than were returned to it; another "
                 "consumer has them, or they reached its delivery limit");
        if (plan().ran_dry() && problem_.empty() && !s_.selection.browse)
            note(leftover_warning());
        if (plan().totals().moved == 0 && problem_.empty() && drains_prematurely(source_.broker))
            note("check the name of the source; this broker may create a missing queue");
        confirmed_ = (answers || !stop_->requested()) && !source_.connection.error()
                     && close(source_.connection) && !pipeline_->is_unrecovered();
        reconnects_ += source_.connection.counters().reconnects;
        if (!confirmed_ && problem_.empty())
            problem_ = "source: the connection did not close cleanly";
        source_.container.reset();
        here_.poll();
    }

    char const* leftover_warning() const
    {
        if (pipeline_->has_seen_more())
            return "warning: the source still has messages; they may have arrived during the move, "
                   "or another consumer may own them or their group";
        if (plan().loops().has_untaken())
            return "warning: some counted messages did not come; unless they have expired or gone "
                   "to another consumer, the source still has messages, such as those of another "
                   "consumer's group";
        return "";
    }

    template <class Closable>
    bool close(Closable& what)
    try {
        return close_within_patience(what, *stop_);
    } catch (boost::system::system_error const&) {
        return false;
    }

    void summary()
    {
        auto const t = plan().totals();
        auto const rate = took_.count() > 0 ? static_cast<double>(t.moved) / took_.count() : 0;
        if (s_.json) {
            json_object o;
            o.add("moved", t.moved).add("in_both", t.in_both + t.repeats);
            o.add("returned", t.returned).add("unknown", t.unknown).add("reconnects", reconnects_);
            if (remaining_)
                o.add("remaining", *remaining_);
            o.add("expired", t.expired);
            o.add("source_confirmed", confirmed_ && pipeline_->unconfirmed().empty());
            o.add("seconds", took_.count()).add("messages_per_second", rate);
            o.add("interrupted", stop_->requested());
            if (!problem_.empty())
                o.add("problem", problem_);
            return out_.result(json_object{}.add_json("summary", o.text()).text());
        }
        auto text = std::format("{} {} to the target", verb(), grouped(t.moved));
        auto const part = [&](std::uint64_t n, char const* where) {
            if (n != 0)
                text += std::format(", {} {}", grouped(n), where);
        };
        part(t.expired, "of them without their expiry time, which had passed");
        part(t.in_both, "reached the target and were also delivered again by the source");
        part(t.repeats, "more reached the target and may be redeliveries or identical messages");
        part(t.returned, "returned to the source");
        part(t.unknown, "returned to the source and perhaps also in the target");
        if (remaining_)
            text += std::format("; the source has {}", grouped(*remaining_));
        text += std::format("; {}, {}/s", duration_text(took_),
                            grouped(static_cast<std::uint64_t>(rate)));
        out_.note(stop_->requested() ? text + "; interrupted" : text);
        if (reconnects_ != 0 || !confirmed_)
            note("a connection was lost, so messages that were in flight may exist twice");
        note(problem_);
    }

    char const* verb() const { return s_.selection.browse ? "copied" : "moved"; }

    void note(std::string const& text)
    {
        if (!text.empty())
            out_.note("sluice move: " + text);
    }

    move_settings const& s_;
    std::uint32_t const frame_size_ = s_.selection.frame_size(16 * 1024);
    std::uint32_t const window_ = static_cast<std::uint32_t>(move_plan::bytes_max / frame_size_);
    terminal out_{stdout, stderr, terminal::when_full::wait};
    boost::asio::io_context here_;  // outlives the containers, which post to it
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> working_{
        here_.get_executor()};
    move_end source_;
    move_end target_;
    client::receiver receiver_;
    std::optional<move_target> writer_;
    std::optional<interrupt> stop_;
    std::optional<move_pipeline> pipeline_;
    std::optional<std::uint64_t> remaining_;
    std::uint64_t reconnects_ = 0;
    bool confirmed_ = false;  // the source has processed every settlement
    std::chrono::duration<double> took_{0};
    std::string problem_;
};

}  // namespace

int run_move(move_settings const& s)
{
    for (auto const* const peer : {&s.source, &s.target}) {
        std::ignore = peer->target();
        peer->refuse_ignored_path();
    }
    return move_run{s}.execute();
}

}  // namespace sluice::tools
