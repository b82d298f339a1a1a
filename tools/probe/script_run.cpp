#include "tools/probe/script_run.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <thread>

namespace sluice::tools::probe {
namespace {

constexpr milliseconds pause_length{60};
constexpr milliseconds purge_silence{500};
constexpr milliseconds crossing_time{20};

/// Conditions with which a broker says that the frames were wrong, or that it failed on them.
bool blames_frames(std::string_view name)
{
    using namespace sluice::condition;
    constexpr std::array<std::string_view, 9> blaming{
        internal_error,   decode_error,      invalid_field, illegal_state,          framing_error,
        window_violation, unattached_handle, handle_in_use, transfer_limit_exceeded};
    return std::ranges::count(blaming, name) > 0;
}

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

script_run::script_run(broker_target const& target, script const& plan, ledger messages,
                       milliseconds timeout)
    : target_{target},
      plan_{plan},
      ledger_{std::move(messages)},
      timeout_{timeout},
      address_{target.address},
      connection_{target, ledger_.link_prefix(), plan[setting::frame],
                  [this](engine::event const& e) { on_event(e); }}
{
    if (plan[setting::window] <= 64)
        connection_.delay_replies();
    connection_.wire().override_window(huge_window(plan));
}

outcome script_run::execute()
{
    try {
        set_up();
        for (auto const s : plan_.steps) perform(s);
        conclude();
    } catch (stopped const&) {
        stopped_ = true;
    }
    close();
    auto const& audited = connection_.wire().audited();
    if (audited.otherwise != verdict::pass)
        return audited;
    result_.faults.insert(result_.faults.begin(), audited.faults.begin(), audited.faults.end());
    for (auto& f : result_.faults) f.script = plan_.text();
    return result_;
}

void script_run::purge()
{
    purging_ = true;
    try {
        set_up();
        do set_credit(1);  // one at a time, to touch at most one foreign message
        while (wait([this] { return receiver_->credit() == 0; },
                    target_.address.empty() ? milliseconds{0} : purge_silence));
    } catch (stopped const&) {
        close();
        throw cannot_probe{
            target_.address.empty()
                ? fmt::format("cannot use a temporary node: {}; name an empty queue with --address",
                              result_.note)
                : fmt::format("cannot use the address '{}': {}", address_, result_.note)};
    }
    close();
}

void script_run::close()
{
    closing_ = true;
    if (receiver_ != nullptr && !receiver_->over())
        settle_held(false);
    connection_.run_until([] { return true; }, {});
    connection_.engine().close({}, true);
    connection_.run_until([] { return false; }, timeout_);
    if (foreign_)
        throw cannot_probe{fmt::format("the address '{}' is not empty; its message was released. "
                                       "Name an empty queue that nobody else uses",
                                       address_)};
}

// ---- setting up

engine::session& script_run::begin_session()
{
    auto const first = plan_[setting::first_id];
    auto const begun = connection_.engine().begin({.next_outgoing_id = transfer_id{first},
                                                   .next_delivery_id = delivery_number{first},
                                                   .incoming_window = plan_[setting::window]});
    if (!begun) {
        excuse(verdict::unsupported, "cannot begin a session: " + begun.error().message());
        throw stopped{};
    }
    if (plan_[setting::pipeline] == 0 || ready_)
        require([&] { return (*begun)->state() == engine::session_state::mapped; }, "a begin");
    return **begun;
}

engine::link_options script_run::link_options(std::string_view role)
{
    engine::link_options o{.name = fmt::format("{}-{}-{}", ledger_.link_prefix(), role, ++links_)};
    if (plan_[setting::second] != 0)
        o.rcv_settle_mode = receiver_settle_mode::second;
    std::vector<symbol> capabilities(target_.capabilities.begin(), target_.capabilities.end());
    if (target_.address.empty())
        capabilities.emplace_back("temporary-queue");
    symbols const asked{std::span<symbol const>{capabilities}};
    auto const address = address_.empty() ? bytes{} : encoded(std::string_view{address_});
    auto const if_unsettled = encoded(released{});
    if (role == "sender") {
        o.source = encoded(source{});
        o.target = encoded(target{.address = {address}, .capabilities = asked});
    } else {
        o.source = encoded(source{.address = {address},
                                  .dynamic = address_.empty(),
                                  .default_outcome = {if_unsettled},
                                  .capabilities = asked});
        o.target = encoded(target{});
    }
    return o;
}

engine::sender& script_run::attach_sender(engine::session& on, bool leaves_in_mid_delivery)
{
    auto options = link_options("sender");
    options.snd_settle_mode = static_cast<sender_settle_mode>(plan_[setting::send_mode]);
    options.initial_delivery_count = sequence_number{plan_[setting::first_count]};
    options.aborts_by_detach = leaves_in_mid_delivery;
    auto const attached = on.attach_sender(std::move(options));
    if (!attached) {
        excuse(verdict::unsupported, "cannot attach a sender: " + attached.error().message());
        throw stopped{};
    }
    require([&] { return (*attached)->attached(); }, "an attach");
    return **attached;
}

/// On a named address, a settled delivery could consume somebody else's message.
void script_run::attach_receiver(engine::session& on)
{
    auto const named = !target_.address.empty();
    auto const settled = plan_[setting::settled_in] != 0 && !named;
    auto options = link_options("receiver");
    options.snd_settle_mode = settled ? sender_settle_mode::settled : sender_settle_mode::unsettled;
    options.max_message_size = 16U << 20;
    auto const attached = on.attach_receiver(std::move(options));
    if (!attached) {
        excuse(verdict::unsupported, "cannot attach a receiver: " + attached.error().message());
        throw stopped{};
    }
    receiver_ = *attached;
    if (plan_[setting::pipeline] != 0)
        set_credit(plan_[setting::pipeline]);
    require([this] { return receiver_->attached(); }, "an attach");
    auto const sends_settled = receiver_->snd_settle_mode() == sender_settle_mode::settled;
    auto terminus = receiver_->remote_attach().source.encoded;
    if (source node; !named && !decode(terminus, node))
        address_ = sluice::as_text(node.address).value_or("");
    if (address_.empty() || (named && sends_settled)) {
        excuse(verdict::unsupported, named ? "the broker delivers only settled messages"
                                           : "the broker gave it no address");
        throw stopped{};
    }
    if (plan_[setting::settled_in] != 0 && !sends_settled)
        result_ = {.otherwise = verdict::unsupported,
                   .note = named ? "settled deliveries are tested only on a temporary node"
                                 : "the broker does not send settled"};
}

void script_run::set_up()
{
    session_ = &begin_session();
    attach_receiver(plan_[setting::sessions] == 2 ? begin_session() : *session_);
    senders_[0] = &attach_sender(*session_);
    if (plan_[setting::second] != 0
        && senders_[0]->rcv_settle_mode() != receiver_settle_mode::second
        && receiver_->rcv_settle_mode() != receiver_settle_mode::second)
        result_ = {.otherwise = verdict::unsupported, .note = "the broker answers with mode first"};
    ready_ = true;
}

// ---- steps

void script_run::perform(step s)
{
    if (!keeps_window_shut(s.verb))
        open_window();
    switch (s.verb) {
    case verb::send: send(0, s.number); break;
    case verb::other: send(1, s.number); break;
    case verb::settled: send(0, s.number, true); break;
    case verb::burst:
        for (auto n = s.number; n > 0; --n) send(0, 10);
        break;
    case verb::stream:
    case verb::split: stream(s.number, s.verb == verb::split); break;
    case verb::abort:
    case verb::detach:
    case verb::end: abandon(s.verb, s.number); break;
    case verb::credit: set_credit(s.number); break;
    case verb::drain: drain(s.number); break;
    case verb::sync: sync(); break;
    case verb::receive: receive(); break;
    case verb::accept:
    case verb::release: settle_held(s.verb == verb::release); break;
    case verb::flow: session_->request_flow(); break;
    case verb::echo: receiver_->request_flow(true); break;
    case verb::link_echo:
    case verb::session_echo: echo(s.verb == verb::link_echo); break;
    case verb::pause: wait([] { return false; }, pause_length); break;
    case verb::two_echoes: echo_two_links(); break;
    case verb::shut: shut_window(); break;
    case verb::count_: break;
    }
    if (s.verb != verb::send && s.verb != verb::other)  // consecutive sends share a write
        wait([] { return true; }, {});
}

sent_message& script_run::send(std::size_t link, std::uint32_t size, bool settled)
{
    if (senders_[link] == nullptr)
        senders_[link] = &attach_sender(*session_);
    auto& m = ledger_.add(link, size);
    auto const sent =
        senders_[link]->send({m.encoded}, {.settled = settled, .notify_sent = true, .context = &m});
    if (!sent) {
        excuse(verdict::unsupported, "cannot send: " + sent.error().message());
        throw stopped{};
    }
    return m;
}

/// Writes a complete message, but leaves its delivery open.
std::pair<sent_message*, engine::outgoing_delivery*> script_run::send_part(engine::sender& on,
                                                                           std::uint32_t size)
{
    auto& m = ledger_.add(0, size);
    auto const sent = on.send(m, {.notify_sent = true, .context = &m});
    if (!sent) {
        excuse(verdict::unsupported, "cannot send: " + sent.error().message());
        throw stopped{};
    }
    require([&] { return m.pulled == m.encoded.size(); }, "credit and window");
    return {&m, *sent};
}

void script_run::stream(std::uint32_t size, bool split)
{
    auto const [m, delivery] = send_part(*senders_[0], size);
    if (split) {
        send(1, 600);  // two frames of the smallest size
        session_->request_flow();
        require([this] { return senders_[1]->queued() == 0; }, "credit and window");
    }
    m->finished = true;
    senders_[0]->body_ready(*delivery);
}

/// A detach or an end uses a link or session of its own, so that the script can go on.
void script_run::abandon(verb how, std::uint32_t size)
{
    auto& session = how == verb::end ? begin_session() : *session_;
    auto& sender = how == verb::abort ? *senders_[0] : attach_sender(session, true);
    auto const [m, delivery] = send_part(sender, size);
    m->is = sent_message::stage::abandoned;
    m->resolved = true;
    if (how == verb::abort) {
        sender.cancel(*delivery);
    } else if (how == verb::detach) {
        leaving_link_ = &sender;
        sender.detach(true, {}, true);
        require([&] { return sender.over(); }, "a detach");
    } else {
        leaving_session_ = &session;
        session.end({}, true);
        require([&] { return sender.over(); }, "an end");
    }
}

void script_run::set_credit(std::uint32_t credit)
{
    if (credit < receiver_->credit())
        connection_.wire().allow_excess_deliveries();
    receiver_->set_credit(credit);
}

void script_run::sync()
{
    auto const is_written = [](engine::sender const* s) {
        return s == nullptr || s->queued() == 0;
    };
    require([&] { return std::ranges::all_of(senders_, is_written); }, "credit and window");
    if (!expect([this] { return ledger_.all_resolved(); }))
        stall(checks::outcome, "a complete message got no outcome");
}

void script_run::receive()
{
    sync();
    if (expect([this] {
            return !mid_delivery() && (ledger_.queued() == 0 || receiver_->credit() == 0);
        }))
        return;
    if (mid_delivery())
        stall(checks::partial, "the broker began a delivery and did not finish it");
    if (ledger_.only_presettled_queued()) {
        excuse(verdict::inconclusive,
               "a settled message did not arrive; the broker may drop those");
        throw stopped{};
    }
    stall(checks::missing,
          fmt::format("the link has credit {}, but {} accepted messages were not delivered",
                      receiver_->credit(), ledger_.queued()));
}

/// Deliveries that use up the credit also complete a drain; no flow has to follow them.
void script_run::drain(std::uint32_t credit)
{
    set_credit(credit);
    receiver_->drain();
    if (expect([this] { return receiver_->credit() == 0 && !mid_delivery(); }))
        return receiver_->stop_drain();
    if (mid_delivery())
        stall(checks::partial, "during a drain, the broker began a delivery and did not finish it");
    stall(checks::drain,
          fmt::format("the broker neither used nor returned {} credits", receiver_->credit()));
}

void script_run::settle_held(bool release)
{
    auto const give_back = encoded(released{});
    for (auto const& [delivery, m] : std::exchange(held_, {})) {
        if (!release || delivery->settled()) {
            receiver_->settle(*delivery);
            continue;
        }
        m->is = sent_message::stage::queued;
        m->released = true;
        receiver_->settle(*delivery, {give_back});
    }
}

/// A broker with messages waiting may have its own reason to ask for the probe's state.
void script_run::echo(bool on_link)
{
    for (int asked = 0; asked < 3; ++asked)
        if (!answer_has_echo(on_link) || shut_ || ledger_.queued() > 0 || !ledger_.all_resolved())
            return;
    accuse(checks::echo_loop, "the broker answered each of three echoes with an echo");
}

bool script_run::answer_has_echo(bool on_link)
{
    wait([] { return false; }, pause_length);  // an earlier flow must not pass for the answer
    auto const& seen = connection_.wire().seen();
    auto const& flows = on_link ? seen.peer_link_flows : seen.peer_flows;
    auto const before = flows;
    auto const echoes = seen.peer_echoes;
    if (on_link)
        receiver_->request_flow(true);
    else
        session_->request_flow(true);
    if (!expect([&] { return flows != before; }))
        stall(checks::echo,
              fmt::format("no flow answered an echo on the {}", on_link ? "link" : "session"));
    return seen.peer_echoes != echoes;
}

/// The second receiver gets no credit.
void script_run::echo_two_links()
{
    auto const second = receiver_->session().attach_receiver(link_options("receiver"));
    if (!second) {
        excuse(verdict::unsupported, "cannot attach a receiver: " + second.error().message());
        throw stopped{};
    }
    require([&] { return (*second)->attached(); }, "an attach");
    wait([] { return false; }, pause_length);
    auto const& flows = connection_.wire().seen().peer_link_flows;
    auto const wanted = flows + 2;
    receiver_->request_flow(true);
    (*second)->request_flow(true);
    if (!expect([&] { return flows >= wanted; }))
        stall(checks::echo, "echoes on two links did not get two flows");
}

/// Nothing is read meanwhile, so the flow crosses transfers that earlier credit has set off.
void script_run::shut_window()
{
    shut_ = true;
    std::this_thread::sleep_for(crossing_time);
    connection_.wire().override_window(0);
    receiver_->request_flow();
    connection_.wire().write();
    std::this_thread::sleep_for(crossing_time);
}

void script_run::open_window()
{
    if (!std::exchange(shut_, false))
        return;
    connection_.wire().override_window(huge_window(plan_));
    receiver_->session().request_flow();
}

void script_run::conclude()
{
    open_window();
    sync();
    while (ledger_.queued() > 0) {
        set_credit(ledger_.queued());
        receive();
    }
    if (ledger_.any_abandoned()) {
        set_credit(1);
        wait([] { return false; }, pause_length);
    }
    settle_held(false);
    if (plan_[setting::second] != 0 && !expect([this] { return receiver_->held() == 0; }))
        stall(checks::settlement, "the broker did not settle a delivery that has an outcome");
}

// ---- waiting

bool script_run::wait(predicate const& done, milliseconds silence)
{
    auto const met = connection_.run_until([&] { return stopped_ || done(); }, silence);
    if (connection_.wire().finished())
        excuse(verdict::inconclusive, "the connection was lost");
    if (stopped_)
        throw stopped{};
    return met;
}

/// For what a broker may withhold or delay.
void script_run::require(predicate const& done, std::string_view what)
{
    if (wait(done, ready_ ? 3 * timeout_ : broker_connection::patience))
        return;
    excuse(verdict::inconclusive, fmt::format("waited in vain for {}", what));
    throw stopped{};
}

/// For what a broker owes. Silence counts only if the broker still answers a begin.
bool script_run::expect(predicate const& done)
{
    if (wait(done, timeout_))
        return true;
    before_stall_ = connection_.wire().diagram();
    auto const witness = connection_.engine().begin();
    require(
        [&] { return done() || (witness && (*witness)->state() == engine::session_state::mapped); },
        "any answer");
    return wait(done, timeout_ / 4);
}

bool script_run::mid_delivery() const
{
    auto partial = receiver_->waiting_frames() > 0;
    std::as_const(*receiver_).for_each_delivery([&](auto const& d) {
        partial = partial || !d.complete();
    });
    return partial;
}

void script_run::accuse(own_check const& check, std::string text)
{
    if (result_.find(check.name) == nullptr)
        result_.faults.push_back({.check = std::string{check.name},
                                  .section = std::string{check.section},
                                  .verdict = check.verdict,
                                  .text = std::move(text),
                                  .diagram = connection_.wire().diagram(),
                                  .needs_replay = check.needs_replay});
}

void script_run::stall(own_check const& check, std::string text)
{
    accuse(check, std::move(text));
    result_.faults.back().diagram = before_stall_;
    throw stopped{};
}

/// Stops the script without a fault. The first reason is kept.
void script_run::excuse(verdict why, std::string note)
{
    if (std::exchange(stopped_, true))
        return;
    result_.otherwise = why;
    result_.note = std::move(note);
}

// ---- events

void script_run::on_event(engine::event const& e)
{
    using enum engine::event_kind;
    if (e.kind == delivery)
        on_delivery(*e.incoming);
    else if (e.kind == sent || e.kind == engine::event_kind::outcome || e.kind == aborted)
        on_outcome(e);
    else if (e.kind == link_detached && e.link != leaving_link_)
        on_ended("link", e.link->error(),
                 e.code == error::link_detached_by_peer || e.code == error::link_refused);
    else if (e.kind == session_ended && e.session != leaving_session_
             && connection_.engine().opened())
        on_ended("session", e.session->error(), e.session->ended_by_peer());
    else if (e.kind == connection_closed)
        on_ended("connection", connection_.engine().error(), connection_.engine().closed_by_peer());
}

void script_run::on_outcome(engine::event const& e)
{
    auto& m = *static_cast<sent_message*>(e.outgoing->context);
    auto const state = e.outgoing->outcome();
    auto const is_sent = e.kind == engine::event_kind::sent;
    if (m.resolved || (!e.final && (is_sent || state <= engine::outcome_kind::received)))
        return;
    m.resolved = true;
    m.presettled = is_sent;
    if (!is_sent && state != engine::outcome_kind::accepted)
        excuse(verdict::inconclusive,
               fmt::format("the broker did not accept message {}", m.index + 1));
    else if (m.is == sent_message::stage::sending)
        m.is = sent_message::stage::queued;
}

void script_run::on_delivery(engine::incoming_delivery& d)
{
    auto const arrival = ledger_.check(d.body());
    if (arrival.foreign && !target_.address.empty()) {
        foreign_ = stopped_ = true;
        receiver_->settle(d, {encoded(released{})});
        return;
    }
    if (arrival.foreign)
        accuse(checks::content, "the temporary node delivered a message that was not sent");
    else if (arrival.broken != nullptr)
        accuse(*arrival.broken, arrival.text);
    else if (arrival.message == nullptr && !purging_)
        excuse(verdict::inconclusive, "a message of an earlier script arrived");
    if (plan_[setting::late] != 0 && arrival.message != nullptr && arrival.broken == nullptr
        && !closing_)
        held_.emplace_back(&d, arrival.message);
    else
        receiver_->settle(d);
}

void script_run::on_ended(std::string_view what, amqp_error const& why, bool by_peer)
{
    if (closing_ || stopped_)
        return;
    if (!by_peer && why.empty())
        return excuse(verdict::inconclusive, "the connection was lost without a close frame");
    auto const reason = why.empty() ? "no error" : peer_error_text(why.view());
    auto const text =
        fmt::format("the {} ended the {} with {}", by_peer ? "broker" : "probe", what, reason);
    if (by_peer && ready_ && !purging_ && blames_frames(why.condition))
        accuse(checks::refused, text);
    auto const declined =
        by_peer && (!ready_ || why.condition == sluice::condition::not_implemented);
    excuse(declined ? verdict::unsupported : verdict::inconclusive, text);
}

}  // namespace sluice::tools::probe
