// `sluice move`: opens both ends, runs the pipeline, and says where the messages are.
#include "tools/move/moving.hpp"

#include "tools/common/broker_advice.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/terminal.hpp"
#include "tools/json/text.hpp"

#include <sluice/net/url.hpp>
#include <sluice/rabbitmq/address.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <stdexcept>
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
    std::string address;
    std::vector<std::string> capabilities;

    void open(peer_options const& peer)
    {
        connection = peer.connect(*container);
        broker = connection.remote();
        address = peer.address_on(connection, peer.target());
        capabilities = peer.capabilities;
        // Artemis would otherwise create a topic, which accepts messages and drops them.
        if (capabilities.empty() && broker.product.ends_with("-artemis"))
            capabilities = {"queue"};
    }

    /// Equal for two connections to one broker or cluster, but sometimes also for different ones.
    std::string identity() const
    {
        for (auto const& [key, content] : broker.properties)
            if (key.text() == "cluster_name")
                return std::string{content.text().value_or("")};
        return broker.product + broker.container_id;
    }

    /// Without the prefix of "queue://NAME" or "ADDRESS::NAME".
    std::string queue_name() const
    {
        auto const end = address.find_last_of(":/");
        return end == std::string::npos ? address : address.substr(end + 1);
    }
};

bool is_same_endpoint(peer_options const& a, peer_options const& b)
{
    auto const x = net::parse_url(a.url);
    auto const y = net::parse_url(b.url);
    return x && y && x->to_string() == y->to_string() && a.virtual_host() == b.virtual_host();
}

class move_run {
public:
    explicit move_run(move_settings const& s) : s_{s}, limits_{s.limits} {}

    int execute()
    {
        open();
        stop_.emplace();
        pipeline_.emplace(here_, source_.connection, receiver_, sender_, limits_);
        auto const began = clock::now();
        run();
        took_ = clock::now() - began;
        finish();
        summary();
        auto const too_few = s_.limits.count && totals_.moved != *s_.limits.count;
        auto const cut_short = stop_->requested() && s_.limits.until_empty;
        return problem_.empty() && !too_few && !cut_short ? 0 : 1;
    }

private:
    /// The target comes first, so that a wrong one leaves the source untouched.
    void open()
    {
        source_.container = s_.source.container();
        target_.container = s_.target.container();
        source_.open(s_.source);
        target_.open(s_.target);
        if (source_.address == target_.address && is_same_endpoint(s_.source, s_.target))
            throw std::invalid_argument{"move: the source and the target are the same queue"};
        if (s_.selection.browse && s_.source.reconnect && !rabbitmq::is_supported(source_.broker))
            throw std::invalid_argument{"move: --copy would start again after a reconnect; omit "
                                        "--reconnect, which can resume only a RabbitMQ stream"};
        for (auto const* const end : {&source_, &target_})
            note(transient_queue_warning(end->broker, end->address));
        client::sender_options sending;
        sending.snd_settle_mode = sender_settle_mode::unsettled;
        sending.target.capabilities = target_.capabilities;
        sender_ = target_.connection.open_sender(target_.address, sending);
        if (s_.limits.until_empty && source_.identity() == target_.identity())
            limit_to_present_messages();
        receiver_ = open_source(s_.selection, !limits_.count);
    }

    client::receiver open_source(source_selection const& selection, bool adaptive) const
    {
        client::receiver_options o;
        o.credit_window = 0;
        o.adaptive_prefetch = adaptive;
        o.prefetch_max = limits_.window;
        o.prefetch_bytes_max = move_pipeline::bytes_max;
        if (!selection.browse)
            o.snd_settle_mode = sender_settle_mode::unsettled;
        o.source.capabilities = source_.capabilities;
        return source_.connection.open_receiver(
            source_.address, selection.apply(std::move(o), source_.connection, source_.address));
    }

    /// The target may lead back to the source, through an alias, an exchange or dead-lettering.
    void limit_to_present_messages()
    {
        // The length of a stream is not exact, so it is counted like that of an unknown queue.
        auto const queue = find_rabbitmq_queue(source_.connection, source_.address);
        auto const is_stream = queue && queue->type == "stream";
        auto present = is_stream ? std::nullopt
                       : queue   ? std::optional{queue->message_count}
                                 : ready_messages(source_.connection, source_.address);
        if (!present && (is_stream || source_.queue_name() == target_.queue_name())) {
            auto browsing = s_.selection;
            browsing.browse = browsing.browse || !is_stream;
            auto const browser = open_source(browsing, false);
            constexpr std::uint32_t round = 100'000;
            present = 0;
            while (auto const count = scan_source(browser, round)) *present += count;
            browser.close();
        }
        if (present)
            limits_.count = std::min(*present, limits_.count.value_or(*present));
    }

    void run()
    {
        progress live{out_, verb(), "", limits_.count};
        auto advanced = clock::now();
        std::uint64_t moved = 0;
        auto reported = false;
        for (pipeline_->advance(); !pipeline_->stopped() && !stop_->requested();
             pipeline_->advance()) {
            run_handlers();
            auto const now = clock::now();
            if (auto const n = pipeline_->totals().moved; std::exchange(moved, n) != n)
                advanced = now;
            auto const stalled = pipeline_->in_flight() != 0 && now - advanced > 3s;
            if (pipeline_->in_flight() == 0 && !s_.timeout)
                advanced = now;
            if (stalled && !std::exchange(reported, true))
                note("waiting for the target; it may be full, blocking publishers or away");
            live.set_status(stalled ? "waiting for the target" : "");
            live.show(moved, now);
            if (s_.timeout && now - advanced > std::chrono::duration<double>{*s_.timeout})
                break;
        }
        pipeline_->stop();
        auto const deadline = clock::now() + closing_patience;
        while (pipeline_->in_flight() != 0 && clock::now() < deadline) run_handlers();
    }

    void run_handlers()
    {
        here_.run_one_for(glance);
        here_.poll();
    }

    void finish()
    {
        problem_ = pipeline_->problem();
        if (pipeline_->was_released())
            if (auto const cause = cause_of_release(target_.broker, target_.address);
                !cause.empty())
                problem_ += ": " + cause;
        if (pipeline_->in_flight() == 0)
            close(target_.connection);
        else if (problem_.empty())
            problem_ = "stopped before the target had settled every message";
        reconnects_ =
            source_.connection.counters().reconnects + target_.connection.counters().reconnects;
        target_.container.reset();  // completes the remaining sends
        here_.poll();
        pipeline_->release_source();
        totals_ = pipeline_->totals();
        auto const answers = close(receiver_);
        if (answers && totals_.returned + totals_.unknown != 0)
            note(delivery_limit_warning(source_.connection, source_.address));
        if (answers)
            remaining_ = ready_messages(source_.connection, source_.address);
        confirmed_ = (answers || !stop_->requested()) && !source_.connection.error()
                     && close(source_.connection);
        if (!confirmed_ && problem_.empty())
            problem_ = "source: the connection did not close cleanly";
        source_.container.reset();
        here_.poll();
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
        auto const& t = totals_;
        auto const rate = took_.count() > 0 ? static_cast<double>(t.moved) / took_.count() : 0;
        if (s_.json) {
            json_object o;
            o.add("moved", t.moved).add("in_both", t.in_both).add("returned", t.returned);
            o.add("unknown", t.unknown).add("reconnects", reconnects_);
            if (remaining_)
                o.add("remaining", *remaining_);
            o.add("source_confirmed", confirmed_);
            o.add("seconds", took_.count()).add("messages_per_second", rate);
            o.add("interrupted", stop_->requested());
            if (!problem_.empty())
                o.add("problem", problem_);
            return out_.result(json_object{}.add_json("summary", o.text()).text());
        }
        auto text = fmt::format("{} {} to the target", verb(), grouped(t.moved));
        auto const part = [&](std::uint64_t n, char const* where) {
            if (n != 0)
                text += fmt::format(", {} {}", grouped(n), where);
        };
        part(t.in_both, "reached the target and were also delivered again by the source");
        part(t.returned, "returned to the source");
        part(t.unknown, "returned to the source and perhaps also in the target");
        if (remaining_)
            text += fmt::format("; the source has {}", grouped(*remaining_));
        text += fmt::format("; {}, {}/s", duration_text(took_),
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
    move_limits limits_;
    terminal out_{stdout, stderr, terminal::when_full::wait};
    boost::asio::io_context here_;  // outlives the containers, which post to it
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> working_{
        here_.get_executor()};
    move_end source_;
    move_end target_;
    client::receiver receiver_;
    client::sender sender_;
    std::optional<interrupt> stop_;
    std::optional<move_pipeline> pipeline_;
    move_totals totals_;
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
