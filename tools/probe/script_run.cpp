#include "tools/probe/script_run.hpp"

#include <algorithm>
#include <format>
#include <thread>

namespace sluice::tools::probe {
namespace {

constexpr milliseconds pause_length{60};
constexpr milliseconds crossing_time{20};

bool keeps_window_shut(verb v)
{
    constexpr std::array keeping{verb::credit,       verb::flow,  verb::echo,
                                 verb::session_echo, verb::pause, verb::shut};
    return std::ranges::count(keeping, v) > 0;
}

/// A window that the engine cannot state itself.
std::optional<std::uint32_t> huge_window(script const& plan)
{
    auto const window = plan[setting::window];
    return window > 0x7fff'ffff ? std::optional{window} : std::nullopt;
}

}  // namespace

outcome script_run::execute()
{
    try {
        broker_.wire().override_window(huge_window(plan_));
        broker_.set_up();
        needs_queue_ = limits_.router && plan_[setting::late] != 0;
        for (auto const s : plan_.steps)
            if (!needs_queue_)
                perform(s);
        conclude();
    } catch (conversation::stopped const&) {
        // close() returns the reason.
    }
    auto result = broker_.close(limits_.timeout);
    if (needs_queue_ && result.otherwise == verdict::pass) {
        result.otherwise = verdict::unsupported;
        result.note = "it needs a queue; the broker waits for a consumer's outcome";
    }
    result.needs_consumer = needs_queue_;
    result.slowest_answer = slowest_answer_;
    return result;
}

// ---- steps

void script_run::perform(step s)
{
    if (!keeps_window_shut(s.verb))
        open_window();
    switch (s.verb) {
    case verb::send: broker_.send(0, s.number); break;
    case verb::other: broker_.send(1, s.number); break;
    case verb::settled: broker_.send(0, s.number, true); break;
    case verb::burst:
        for (auto n = s.number; n > 0; --n) broker_.send(0, 10);
        break;
    case verb::stream:
    case verb::split: stream(s.number, s.verb == verb::split); break;
    case verb::abort:
    case verb::detach:
    case verb::end: abandon(s.verb, s.number); break;
    case verb::credit: broker_.receiver().set_credit(s.number); break;
    case verb::drain: drain(s.number); break;
    case verb::sync: sync(); break;
    case verb::receive: receive(); break;
    case verb::accept:
    case verb::release: broker_.settle_held(s.verb == verb::release); break;
    case verb::flow: broker_.session().request_flow(); break;
    case verb::echo: broker_.receiver().request_flow(true); break;
    case verb::link_echo:
    case verb::session_echo: echo(s.verb == verb::link_echo); break;
    case verb::pause: broker_.wait([] { return false; }, pause_length); break;
    case verb::two_echoes: echo_two_links(); break;
    case verb::shut: shut_window(); break;
    case verb::count_: break;
    }
    if (s.verb != verb::send && s.verb != verb::other)  // consecutive sends share a write
        broker_.wait([] { return true; }, {});
}

/// Writes a complete message, but leaves its delivery open.
std::pair<sent_message*, engine::outgoing_delivery*> script_run::send_part(engine::sender& on,
                                                                           std::uint32_t size)
{
    auto& m = broker_.messages().add(0, size);
    auto const sent = on.send(m, {.notify_sent = true, .context = &m});
    if (!sent)
        broker_.stop(verdict::unsupported, "cannot send: " + sent.error().message());
    await_room([&] { return m.pulled == m.encoded.size(); });
    return {&m, *sent};
}

void script_run::stream(std::uint32_t size, bool split)
{
    auto const [m, delivery] = send_part(broker_.sender(0), size);
    if (split) {
        broker_.send(1, 600);  // two frames of the smallest size
        broker_.session().request_flow();
        await_room([this] { return broker_.sender(1).queued() == 0; });
    }
    m->finished = true;
    broker_.sender(0).body_ready(*delivery);
}

/// A detach or an end uses a link or session of its own, so that the script can go on.
void script_run::abandon(verb how, std::uint32_t size)
{
    auto& session = how == verb::end ? broker_.begin_session() : broker_.session();
    auto& sender = how == verb::abort ? broker_.sender(0) : broker_.attach_sender(session, true);
    auto const [m, delivery] = send_part(sender, size);
    m->is = sent_message::stage::abandoned;
    m->resolved = true;
    if (how == verb::abort) {
        sender.cancel(*delivery);
        return;
    }
    broker_.leave(sender, how == verb::end);
    if (!arrives(checks::answer, [&] { return sender.over(); }))
        stall(checks::answer, std::format("the broker did not answer {}",
                                          how == verb::end ? "an end" : "a detach"));
}

/// The receiving application decides when an outcome exists [2.6.12]. A router passes on that of
/// the consumer, so the probe consumes before it reports a stall.
void script_run::sync()
{
    auto const resolved = [this] { return broker_.messages().all_resolved(); };
    if (limits_.router && needs_queue_)
        return;
    await_room([this] { return broker_.all_written(); });
    if (limits_.router && broker_.messages().outstanding() > broker_.receiver().credit()) {
        broker_.wait([] { return false; }, pause_length);  // The outcomes need more credit.
        return;
    }
    if (arrives(checks::outcome, resolved))
        return;
    if (!consume_until(resolved))
        stall(checks::outcome, "a complete message got no outcome, even with a consumer");
}

void script_run::receive()
{
    if (!limits_.router)
        sync();
    auto const& messages = broker_.messages();
    auto const done = [&] {
        return !broker_.mid_delivery()
               && (messages.outstanding() == 0 || broker_.receiver().credit() == 0);
    };
    if (arrives(checks::missing, done))
        return;
    if (broker_.mid_delivery())
        stall(checks::partial, "the broker began a delivery and did not finish it");
    if (messages.only_presettled_queued())
        broker_.stop(verdict::inconclusive,
                     "a settled message did not arrive; the broker may drop those");
    stall(checks::missing, std::format("the link has credit {}, but {} messages were not delivered",
                                       broker_.receiver().credit(), messages.outstanding()));
}

/// Deliveries that use up the credit also complete a drain; no flow has to follow them.
void script_run::drain(std::uint32_t credit)
{
    broker_.receiver().set_credit(credit);
    broker_.receiver().drain();
    if (arrives(checks::drain,
                [this] { return broker_.receiver().credit() == 0 && !broker_.mid_delivery(); }))
        return broker_.receiver().stop_drain();
    if (broker_.mid_delivery())
        stall(checks::partial, "during a drain, the broker began a delivery and did not finish it");
    stall(checks::drain, std::format("the broker neither used nor returned {} credits",
                                     broker_.receiver().credit()));
}

/// A broker with messages waiting may have its own reason to ask for the probe's state.
void script_run::echo(bool on_link)
{
    for (int asked = 0; asked < 3; ++asked)
        if (!answer_has_echo(on_link) || shut_ || broker_.messages().outstanding() > 0
            || !broker_.messages().all_resolved())
            return;
    broker_.accuse(checks::echo_loop, "the broker answered each of three echoes with an echo");
}

bool script_run::answer_has_echo(bool on_link)
{
    broker_.wait([] { return false; },
                 pause_length);  // an earlier flow must not pass for the answer
    auto const& seen = broker_.wire().seen();
    auto const& flows = on_link ? seen.peer_link_flows : seen.peer_flows;
    auto const before = flows;
    auto const echoes = seen.peer_echoes;
    if (on_link)
        broker_.receiver().request_flow(true);
    else
        broker_.session().request_flow(true);
    if (!arrives(checks::echo, [&] { return flows != before; }))
        stall(checks::echo,
              std::format("no flow answered an echo on the {}", on_link ? "link" : "session"));
    return seen.peer_echoes != echoes;
}

/// The second receiver gets no credit.
void script_run::echo_two_links()
{
    auto const second =
        broker_.receiver().session().attach_receiver(broker_.link_options("receiver"));
    if (!second)
        broker_.stop(verdict::unsupported, "cannot attach a receiver: " + second.error().message());
    broker_.require([&] { return (*second)->attached(); }, "an attach");
    broker_.wait([] { return false; }, pause_length);
    auto const& flows = broker_.wire().seen().peer_link_flows;
    auto const wanted = flows + 2;
    broker_.receiver().request_flow(true);
    (*second)->request_flow(true);
    if (!arrives(checks::echo, [&] { return flows >= wanted; }))
        stall(checks::echo, "echoes on two links did not get two flows");
}

/// Nothing is read meanwhile, so the flow crosses transfers that earlier credit has set off.
void script_run::shut_window()
{
    shut_ = true;
    std::this_thread::sleep_for(crossing_time);
    broker_.wire().override_window(0);
    broker_.receiver().request_flow();
    broker_.wire().write();
    std::this_thread::sleep_for(crossing_time);
}

void script_run::open_window()
{
    if (!std::exchange(shut_, false))
        return;
    broker_.wire().override_window(huge_window(plan_));
    broker_.receiver().session().request_flow();
}

void script_run::conclude()
{
    open_window();
    if (!limits_.router)
        sync();
    while (broker_.messages().outstanding() > 0) {
        broker_.receiver().set_credit(broker_.messages().outstanding());
        receive();
    }
    if (!broker_.messages().empty()) {  // a duplicate or an abandoned message may follow
        if (broker_.receiver().credit() == 0)
            broker_.receiver().set_credit(1);
        broker_.wait([] { return false; }, pause_length);
    }
    broker_.settle_held(false);
    sync();
    if (plan_[setting::second] != 0
        && !arrives(checks::settlement, [this] { return broker_.receiver().held() == 0; }))
        stall(checks::settlement, "the broker did not settle a delivery that has an outcome");
}

// ---- waiting

/// A broker may withhold credit and window, for example until there is a consumer.
void script_run::await_room(predicate const& written)
{
    if (!broker_.wait(written, (limits_.router ? 1 : 3) * limits_.timeout)
        && !consume_until(written))
        broker_.stop(verdict::inconclusive, "waited in vain for credit and window");
}

/// @returns whether that helped. The script then has no further steps.
bool script_run::consume_until(predicate const& done)
{
    broker_.stop_holding();
    broker_.receiver().set_credit(broker_.messages().outstanding() + 1);  // one may be aborted
    needs_queue_ = broker_.wait(done, limits_.timeout);
    return needs_queue_;
}

/// Waits for what the broker owes. Silence counts against `check` only if the broker has no
/// settlement to wait for, and still answers a begin.
bool script_run::arrives(own_check const& check, predicate const& done)
{
    if (broker_.wait(done, limits_.timeout))
        return true;
    if (broker_.stop_holding() && broker_.wait(done, limits_.timeout))
        return true;
    silent_since_ = probe_clock::now() - limits_.timeout;
    before_stall_ = &check == &checks::settlement ? broker_.wire().settlement_diagram()
                                                  : broker_.wire().diagram();
    auto const& requests = broker_.wire().requests();
    before_stall_ = requests.with_request(before_stall_, unanswered(check));
    auto const witness = broker_.engine().begin();
    auto const answers = [&] {
        return done() || !witness || (*witness)->state() == engine::session_state::mapped;
    };
    if (!broker_.wait(answers, limits_.extra_for(checks::answer) + 2 * limits_.timeout)) {
        before_stall_ = requests.with_request(before_stall_, unanswered(checks::answer));
        stall(checks::answer, "the broker stopped answering on this connection");
    }
    auto const is_partial =
        broker_.mid_delivery() && (&check == &checks::missing || &check == &checks::drain);
    auto const may_be_dropped =
        &check == &checks::missing && !is_partial && broker_.messages().only_presettled_queued();
    if (!broker_.wait(done, may_be_dropped
                                ? limits_.timeout
                                : limits_.extra_for(is_partial ? checks::partial : check)))
        return false;
    slowest_answer_ = std::max(slowest_answer_,
                               std::chrono::ceil<milliseconds>(probe_clock::now() - silent_since_));
    return true;
}

/// The frame whose answer `check` waits for.
request_frames::request script_run::unanswered(own_check const& check)
{
    using kind = request_frames::kind;
    if (&check == &checks::answer)
        return {.is = kind::endpoint};
    if (&check == &checks::outcome) {
        request_frames::request oldest{kind::transfer, broker_.session().local_channel(), {}};
        broker_.session().for_each_link([&](engine::link& l) {
            if (l.role() == role::sender)
                static_cast<engine::sender&>(l).for_each_delivery([&](auto const& d) {
                    if (!oldest.id && d.state() == engine::outgoing_state::unsettled)
                        oldest.id = d.id();
                });
        });
        return oldest;
    }
    if (&check == &checks::settlement) {
        request_frames::request oldest{.is = kind::disposition};
        std::as_const(broker_.receiver()).for_each_delivery([&](auto const& d) {
            oldest.id = oldest.id.value_or(d.id());
        });
        return oldest;
    }
    if (&check == &checks::drain)
        return {.is = kind::drain};
    return {.is = &check == &checks::echo ? kind::echo : kind::credit};
}

void script_run::stall(own_check const& check, std::string const& text)
{
    broker_.accuse(check, std::format("{} (waited {:.1f} s)", text, seconds_since(silent_since_)),
                   before_stall_);
    throw conversation::stopped{};
}

}  // namespace sluice::tools::probe
