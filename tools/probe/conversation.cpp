#include "tools/probe/conversation.hpp"

#include "tools/probe/stop_signals.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

#include <algorithm>
#include <format>

namespace sluice::tools::probe {
namespace {

/// Whether a broker may refuse the script's sessions or links because it lacks a feature.
bool needs_features(script const& plan)
{
    constexpr std::array optional{setting::frame, setting::sessions, setting::settled_in,
                                  setting::second, setting::send_mode};
    return std::ranges::any_of(optional, [&](setting s) { return plan[s] != script{}[s]; });
}

}  // namespace

conversation::conversation(broker_target const& target, script const& plan, ledger messages,
                           purpose why)
    : target_{target},
      plan_{plan},
      purpose_{why},
      ledger_{std::move(messages)},
      address_{target.address},
      connection_{target, ledger_.link_prefix(), plan[setting::frame],
                  [this](engine::event const& e) { on_event(e); }}
{
    if (plan[setting::window] <= 64)
        connection_.delay_replies();
}

// ---- setting up

engine::session& conversation::begin_session()
{
    auto const first = plan_[setting::first_id];
    auto const begun = connection_.engine().begin({.next_outgoing_id = transfer_id{first},
                                                   .next_delivery_id = delivery_number{first},
                                                   .incoming_window = plan_[setting::window]});
    if (!begun)
        stop(verdict::unsupported, "cannot begin a session: " + begun.error().message());
    if (plan_[setting::pipeline] == 0 || ready_)
        require([&] { return (*begun)->state() == engine::session_state::mapped; }, "a begin");
    return **begun;
}

engine::link_options conversation::link_options(std::string_view role)
{
    engine::link_options o{.name = std::format("{}-{}-{}", ledger_.link_prefix(), role, ++links_)};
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
        o.source =
            encoded(source{.address = {address},
                           .dynamic = address_.empty(),
                           .distribution_mode = symbol{purpose_ == purpose::browse ? "copy" : ""},
                           .default_outcome = {if_unsettled},
                           .capabilities = asked});
        o.target = encoded(target{});
    }
    return o;
}

engine::sender& conversation::attach_sender(engine::session& on, bool leaves_in_mid_delivery)
{
    auto options = link_options("sender");
    options.snd_settle_mode = static_cast<sender_settle_mode>(plan_[setting::send_mode]);
    options.initial_delivery_count = sequence_number{plan_[setting::first_count]};
    options.aborts_by_detach = leaves_in_mid_delivery;
    auto const attached = on.attach_sender(std::move(options));
    if (!attached)
        stop(verdict::unsupported, "cannot attach a sender: " + attached.error().message());
    require([&] { return (*attached)->attached(); }, "an attach");
    return **attached;
}

/// On a named address, a settled delivery could consume somebody else's message.
void conversation::attach_receiver(engine::session& on)
{
    auto const settled = plan_[setting::settled_in] != 0 && !named();
    auto options = link_options("receiver");
    options.snd_settle_mode = settled ? sender_settle_mode::settled : sender_settle_mode::unsettled;
    options.max_message_size = 16U << 20;
    auto const attached = on.attach_receiver(std::move(options));
    if (!attached)
        stop(verdict::unsupported, "cannot attach a receiver: " + attached.error().message());
    receiver_ = *attached;
    if (plan_[setting::pipeline] != 0)
        receiver_->set_credit(plan_[setting::pipeline]);
    require([this] { return receiver_->attached(); }, "an attach");
    auto const sends_settled = receiver_->snd_settle_mode() == sender_settle_mode::settled;
    auto terminus = receiver_->remote_attach().source.encoded;
    source node;
    std::ignore = decode(terminus, node);
    if (named()) {
        seen_.copies = purpose_ != purpose::browse && node.distribution_mode == symbol{"copy"};
        seen_.may_send_settled = receiver_->snd_settle_mode() != sender_settle_mode::unsettled;
        if (auto const why = refusal(seen_))
            stop(verdict::unsupported, *why);
    } else {
        address_ = sluice::as_text(node.address).value_or("");
        if (address_.empty())
            stop(verdict::unsupported, "the broker gave it no address");
    }
    if (plan_[setting::settled_in] != 0 && !sends_settled)
        result_ = {.otherwise = verdict::unsupported,
                   .note = named() ? "settled deliveries are tested only on a temporary node"
                                   : "the broker does not send settled"};
}

engine::receiver* conversation::attach_second_receiver()
{
    auto options = receiver_->options();
    options.name += "-second";
    auto const attached = receiver_->session().attach_receiver(std::move(options));
    if (!attached)
        return nullptr;
    leaving_link_ = *attached;
    require([&] { return (*attached)->attached() || (*attached)->over(); }, "an attach");
    return (*attached)->over() ? nullptr : *attached;
}

void conversation::set_up()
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

// ---- messages

engine::sender& conversation::sender(std::size_t link)
{
    if (senders_[link] == nullptr)
        senders_[link] = &attach_sender(*session_);
    return *senders_[link];
}

sent_message& conversation::send(std::size_t link, std::uint32_t size, bool settled)
{
    auto& on = sender(link);
    auto& m = ledger_.add(link, size);
    auto const sent =
        on.send({m.encoded}, {.settled = settled, .notify_sent = true, .context = &m});
    if (!sent)
        stop(verdict::unsupported, "cannot send: " + sent.error().message());
    return m;
}

void conversation::settle_held(bool release)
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

bool conversation::mid_delivery() const
{
    auto partial = receiver_->waiting_frames() > 0;
    std::as_const(*receiver_).for_each_delivery([&](auto const& d) {
        partial = partial || !d.complete();
    });
    return partial;
}

bool conversation::stop_holding()
{
    auto const held_any = !held_.empty();
    holds_ = false;
    settle_held(false);
    return held_any;
}

bool conversation::all_written() const
{
    return std::ranges::all_of(senders_,
                               [](auto const* s) { return s == nullptr || s->queued() == 0; });
}

// ---- ending

void conversation::leave(engine::sender& link, bool with_session)
{
    leaving_link_ = &link;
    if (with_session) {
        leaving_session_ = &link.session();
        link.session().end({}, true);
    } else {
        link.detach(true, {}, true);
    }
}

/// Takes back the probe's messages from behind a foreign one, which stays unsettled meanwhile so
/// that it is delivered only once.
void conversation::return_foreign_messages(milliseconds silence)
{
    wire().override_window(std::nullopt);
    auto const met = foreign_.size();
    while (ledger_.outstanding() > 0 && foreign_.size() == met && !receiver_->over()) {
        receiver_->set_credit(1);
        auto const before = arrivals_;
        if (!connection_.run_until([&] { return arrivals_ != before; }, silence))
            break;
    }
    receiver_->session().for_each_link([](engine::link& l) {
        if (l.role() == role::receiver && !l.over())  // or a released message would come back
            static_cast<engine::receiver&>(l).set_credit(0);
    });
    connection_.run_until([] { return false; }, milliseconds{200});
    for (auto const& [from, d] : std::exchange(foreign_, {}))
        if (!from->over())
            from->settle(*d, {encoded(released{})});
}

outcome conversation::close(milliseconds silence)
{
    closing_ = stopped_ = true;
    if (named())
        silence = std::max(silence, milliseconds{3000});
    if (receiver_ != nullptr && !receiver_->over()) {
        stop_holding();
        if (!foreign_.empty())
            return_foreign_messages(silence);
    }
    connection_.run_until([] { return true; }, {});
    auto const intact = engine().opened() && receiver_ != nullptr && !receiver_->over();
    engine().close({}, true);
    connection_.run_until([] { return false; }, silence);
    left_behind_ = ledger_.left_behind(intact && closed_cleanly_ && !seen_.copies);
    auto const& audited = wire().audited();
    if (audited.otherwise != verdict::pass)
        return audited;
    result_.faults.insert(result_.faults.begin(), audited.faults.begin(), audited.faults.end());
    for (auto& f : result_.faults) f.script = plan_.text();
    return result_;
}

// ---- waiting and judging

bool conversation::wait(predicate const& done, milliseconds silence)
{
    auto const interrupted = [this] {
        return purpose_ == purpose::test ? stop_signals::requested() : stop_signals::overdue();
    };
    auto const met =
        connection_.run_until([&] { return stopped_ || interrupted() || done(); }, silence);
    if (interrupted())
        excuse(verdict::inconclusive, "interrupted");
    if (wire().finished())
        on_ended("connection", {}, false);
    if (stopped_)
        throw stopped{};
    return met;
}

void conversation::require(predicate const& done, std::string_view what)
{
    if (!wait(done, broker_connection::patience))
        stop(verdict::inconclusive, std::format("waited {} s in vain for {}",
                                                broker_connection::patience.count() / 1000, what));
}

void conversation::accuse(own_check const& check, std::string text, sequence_diagram diagram)
{
    if (result_.find(check.name) == nullptr)
        result_.faults.push_back(fault_of(check, std::move(text),
                                          diagram.empty() ? wire().diagram() : std::move(diagram)));
}

void conversation::stop(verdict why, std::string note)
{
    excuse(why, std::move(note));
    throw stopped{};
}

/// Stops the script without a fault. The first reason is kept.
void conversation::excuse(verdict why, std::string note)
{
    if (std::exchange(stopped_, true))
        return;
    result_.otherwise = why;
    result_.note = std::move(note);
}

// ---- events

void conversation::on_event(engine::event const& e)
{
    using enum engine::event_kind;
    closed_cleanly_ = closed_cleanly_ || (e.kind == connection_closed && !e.code);
    if (e.kind == delivery)
        on_delivery(*static_cast<engine::receiver*>(e.link), *e.incoming);
    else if (e.kind == sent || e.kind == engine::event_kind::outcome || e.kind == aborted)
        on_outcome(e);
    else if (e.kind == link_detached && e.link != leaving_link_)
        on_ended("link", e.link->error(),
                 e.code == error::link_detached_by_peer || e.code == error::link_refused,
                 e.code == error::link_refused);
    else if (e.kind == session_ended && e.session != leaving_session_
             && connection_.engine().opened())
        on_ended("session", e.session->error(), e.session->ended_by_peer());
    else if (e.kind == connection_closed)
        on_ended("connection", connection_.engine().error(), connection_.engine().closed_by_peer());
}

void conversation::on_outcome(engine::event const& e)
{
    auto& m = *static_cast<sent_message*>(e.outgoing->context);
    auto const state = e.outgoing->outcome();
    auto const is_sent = e.kind == engine::event_kind::sent;
    m.written = m.written || is_sent;
    if (m.resolved || (!e.final && (is_sent || state <= engine::outcome_kind::received)))
        return;
    m.resolved = true;
    m.presettled = is_sent;
    if (is_sent || state == engine::outcome_kind::accepted) {
        if (m.is == sent_message::stage::sending)
            m.is = sent_message::stage::queued;
    } else if (!e.code) {  // otherwise its link has ended, and that event follows
        if (state == engine::outcome_kind::rejected || state == engine::outcome_kind::released)
            m.is = sent_message::stage::refused;
        auto text = std::format("the broker did not accept message {}", m.index + 1);
        delivery_state stated;
        auto const malformed = decode(e.outgoing->remote_state(), stated);
        if (auto const* const r = std::get_if<rejected>(&stated); !malformed && r && r->error) {
            text += ": rejected with " + peer_error_text(r->error);
            if (!stopped_ && r->error->condition.text == sluice::condition::internal_error)
                accuse(checks::refused, text);
        }
        excuse(verdict::inconclusive, text);
    }
}

void conversation::on_delivery(engine::receiver& from, engine::incoming_delivery& d)
{
    auto const arrival = ledger_.check(d.body());
    ++arrivals_;
    if (arrival.foreign && named()) {
        (is_probe_message(d.body()) ? seen_.earlier_probe : seen_.foreign) = true;
        seen_.foreign_consumed = seen_.foreign_consumed || d.settled();
        foreign_.emplace_back(&from, &d);
        return excuse(verdict::inconclusive, "a foreign message arrived");
    }
    if (!arrival.foreign && arrival.message == nullptr)
        ++leftovers_taken_;
    // A broker that does this against its own attach would consume a foreign message too.
    if (named() && d.settled() && purpose_ != purpose::test && arrival.message != nullptr)
        seen_.may_send_settled = true;
    if (named() && purpose_ != purpose::test && arrival.broken == &checks::duplicate
        && last_receiver_ != &from)
        seen_.copies = true;
    last_receiver_ = &from;
    if (arrival.foreign)
        accuse(checks::content, "a delivery has a message-id that the probe did not send");
    else if (arrival.broken != nullptr)
        accuse(*arrival.broken, arrival.text);
    else if (arrival.message == nullptr && purpose_ == purpose::test)
        excuse(verdict::inconclusive, "a message of an earlier script arrived");
    if (holds_ && arrival.message != nullptr && arrival.broken == nullptr && !closing_)
        held_.emplace_back(&d, arrival.message);
    else
        from.settle(d);
}

void conversation::on_ended(std::string_view what, amqp_error const& why, bool by_peer,
                            bool refused)
{
    if (stopped_)
        return;
    auto const lost = !by_peer && why.empty();
    auto const text =
        lost ? "the connection was lost without a close frame"
             : std::format("the {} ended the {} with {}", by_peer ? "broker" : "probe", what,
                           why.empty() ? "no error" : peer_error_text(why.view()));
    auto const declined =
        by_peer && (!ready_ || refused || why.condition == sluice::condition::not_implemented);
    if (lost)
        accuse(checks::lost, text);
    else if (!by_peer && wire().audited().faults.empty() && blames_frames(why.condition))
        accuse(checks::illegal, text);
    else if (declined ? blames_frames(why.condition) && (ready_ || !needs_features(plan_))
                      : by_peer && !is_policy(why.condition))
        accuse(checks::refused, text);
    excuse(declined ? verdict::unsupported : verdict::inconclusive, text);
}

}  // namespace sluice::tools::probe
