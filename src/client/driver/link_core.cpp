// Links: attach, detach, and why a link ended.
#include "client/driver/link_core.hpp"

#include "client/driver/blame.hpp"
#include "client/driver/management_link.hpp"
#include "client/state/subscription_rules.hpp"
#include "client/threads/subscription.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {
namespace {

constexpr std::chrono::milliseconds late_reason_max{100};

bool is_orderly_end_by_peer(failure_ptr const& why)
{
    return why && why->error.empty()
           && (why->code == error::link_detached_by_peer
               || why->code == error::session_ended_by_peer
               || why->code == error::connection_closed_by_peer);
}

bool uses_at_most_one_channel_in(unsigned count, connection_core& on)
{
    auto in_use = std::size_t{0};
    on.engine().for_each_session([&](engine::session&) { ++in_use; });
    return in_use
           <= std::min(on.engine().remote_open().channel_max, on.options().channel_max) / count;
}

std::shared_ptr<bytes const> without_unsettled(attach theirs)
{
    theirs.unsettled = {};
    return std::make_shared<bytes const>(encoded(theirs));
}

/// An attach without a terminus is a refusal, which a detach must follow. A rhea listener that has
/// not set the terminus sends such an attach for a link that it accepts. [2.6.3]
bool awaits_detach_of_refusal(engine::link const* l)
{
    return l && l->state() == engine::link_state::attached && !l->attached();
}

char const* ending_text(detach_plan::ending how)
{
    if (how == detach_plan::ending::refused)
        return " refused by the peer";
    return how == detach_plan::ending::failed ? " ended" : " detached by the peer";
}

std::string half_refusal_text(std::string const& link, role side)
{
    std::string const missing = side == role::sender ? "target" : "source";
    return "the peer answered the attach of the " + link + " without a " + missing
           + " and did not detach; to accept the link, it must set the " + missing + " [2.6.3]";
}

}  // namespace

// ---- any thread

template <class Options>
link_core::link_core(std::shared_ptr<session_core> session, std::shared_ptr<session_core> user,
                     std::shared_ptr<connection_core> connection_user, Options const& options,
                     sluice::role side)
    : tally_{&session->counted()},
      session_{std::move(session)},
      session_user_{std::move(user)},
      connection_user_{std::move(connection_user)},
      name_{options.name.empty() ? session_->connection()->container().unique_name(
                side == role::sender ? "sender" : "receiver")
                                 : options.name},
      timeout_{options.timeout.count() == 0 ? session_->timeout() : options.timeout},
      side_{side},
      may_come_back_{options.encoded_target.empty()},
      attach_first_{options.attach_first},
      for_management_{options.target.address == management_address}
{
}

template link_core::link_core(std::shared_ptr<session_core>, std::shared_ptr<session_core>,
                              std::shared_ptr<connection_core>, sender_options const&,
                              sluice::role);
template link_core::link_core(std::shared_ptr<session_core>, std::shared_ptr<session_core>,
                              std::shared_ptr<connection_core>, receiver_options const&,
                              sluice::role);

link_core::~link_core() = default;

void link_core::start_attach(call<> c)
{
    auto const self = shared_from_this();
    core().submit(
        std::move(c),
        [self](connection_core&, call<> opening) { self->begin_attach(std::move(opening)); },
        [self](call<> opening) {
            self->end_unattached();
            self->complete(std::move(opening), self->failure());
        });
}

void link_core::submit_close(reply_ptr<> r, bool unsubscribes, std::function<void(call<>)> start)
{
    auto const self = shared_from_this();
    auto const too_late = [self, unsubscribes](call<> c) {
        self->complete(std::move(c), unsubscribes ? self->why_still_subscribed() : nullptr);
    };
    core().submit(
        core().make_call(std::move(r)),
        [self, too_late, start = std::move(start)](connection_core& on, call<> c) {
            if (self->side_ == role::sender)
                on.write_held_back();
            self->ended() ? too_late(std::move(c)) : start(std::move(c));
        },
        too_late);
}

void link_core::start_close(amqp_error why, reply_ptr<> r)
{
    submit_close(std::move(r), false, [this, why = std::move(why)](call<> c) {
        if (closing_.add(std::move(c), timeout_, core().now()))
            end_for(why.empty() ? end_cause::close : end_cause::close_with_error, nullptr, why);
    });
}

void link_core::start_unsubscribe(reply_ptr<> r)
{
    submit_close(std::move(r), true, [this](call<> c) {
        if (!unsubscribing_.add(std::move(c), timeout_, core().now()))
            return;
        unsubscribes_ = true;
        end_for(end_cause::close);
    });
}

failure_ptr link_core::why_still_subscribed() const
{
    if (has_unsubscribed_)
        return nullptr;
    if (auto const* const obstacle = unsubscribe_obstacle_.load())
        return make_failure(error::precondition_failed,
                            "the " + refers_to()
                                + " is closed, but its source may still collect messages: "
                                + obstacle);
    auto const why = visible_end();
    auto const is_in_use = why && why->error.condition == condition::resource_locked;
    auto const text = "the peer has not confirmed the unsubscribe of the " + refers_to() + ", so '"
                      + name() + "' may still collect messages; "
                      + (is_in_use ? "close its other receivers, " : "")
                      + "open it again and unsubscribe";
    if (is_unasked(why))
        return make_failure(why->code, text + ". Cause: " + why->text, why->error);
    return make_failure(error::link_not_attached,
                        text + ". Cause: the receiver was closed or disconnected");
}

void link_core::begin_stop(call<> c, milliseconds timeout)
{
    abandoned_ = true;
    if (stops_.add(std::move(c), timeout, core().now()))
        end_for(end_cause::stop);
}

void link_core::abandon(std::shared_ptr<link_core> self)
{
    core().submit(
        self,
        [](connection_core&, std::shared_ptr<link_core> const& link) {
            link->abandoned_ = true;
            link->end_for(end_cause::last_handle);
        },
        // A refusal overtakes the commands that the turn has already taken from the mailbox.
        [](std::shared_ptr<link_core> const& link) {
            link->end_orphaned();
            link->core().release_later(link);
        });
}

void link_core::end_unattached() noexcept
{
    set_ended(connection()->failure());
    detaches_.close(failure());
    end_orphaned();
}

std::shared_ptr<notice_channel<detach_notice>> link_core::detaches()
{
    constexpr std::size_t kept = 64;
    auto made = subscribe(detaches_, visible_end(), completions(), kept);
    if (!ended() && connection()->ended())  // never attached, and never will be
        made->close(connection()->failure());
    return made;
}

failure_ptr link_core::visible_end() const
{
    if (auto why = end_reason())
        return why;
    if (auto why = session_->end_reason())
        return why;
    return connection()->end_reason();
}

/// A link's failure can end its connection: by dropping the last handle, or by a frame that crosses
/// the detach.
failure_ptr link_core::why_disconnected() const
{
    auto const own = end_reason();
    auto const other = core().failure();
    return is_unasked(own) && (!is_unasked(other) || is_about_a_detached_link(other->error))
               ? own
               : other;
}

// ---- strand

void link_core::begin_attach(call<> c)
try {
    if (!attaching_.add(std::move(c), timeout_, core().now()))
        return;
    if (unfit_)
        return on_ended(unfit_);
    on_step(link_step::opening);
    core().order().write_leading_frames();
    if (!session_->ended()
        && (core().away() || session_->is_backing_off() || waits_for_steps()
            || (!closes() && prepare_attach() == attach_place::none))) {
        if (ended())  // See refuses_attach().
            return;
        advance(life_event::lost);  // It attaches with the others when the connection is back.
        return session_->add(shared_from_this());
    }
    if (!session_->engine() || session_->ended())
        return on_ended(session_->failure());
    if (closes())
        return on_ended(closed_locally());
    auto made = attach(*session_->engine());
    // If the session is not open, the event that says why comes next.
    if (session_->awaits_detach(*this, made) || (!made && made.error() == error::session_not_open)) {
        on_step(link_step::unattached);
        advance(life_event::lost);
        return session_->add(shared_from_this());
    }
    if (!made)
        return on_ended(make_failure(made.error(), "no " + refers_to()
                                                       + core().why_too_large(made.error(), true)));
    use(**made, {});
    session_->add(shared_from_this());
} catch (std::bad_alloc const&) {  // The connection ends, and completes the calls of its members.
    net::detail::retry_or_terminate("failing a call", [&] {
        if (!place && !session_->ended())
            session_->add(shared_from_this());
    });
    throw;
}

bool link_core::refuses_attach(std::string const& lacks)
{
    if (!lacks.empty())
        on_ended(make_failure(error::precondition_failed, refers_to() + ": " + lacks));
    return !lacks.empty();
}

/// A reattach asks again, because the address may be gone. A topic that is gone stays a topic.
void link_core::ask_for_queue(terminus const& node)
{
    if (!has_browsed_ && !has_found_topic_ && may_become_topic(node, broker()))
        has_browsed_ =
            session_->browsers().attach(*session_->engine(), browser_kind::queue, node, *this);
}

bool link_core::asks_for_topic(terminus const& target)
{
    if (!may_bypass_queue(target, broker()))
        return false;
    auto& browsers = session_->browsers();
    if (!has_browsed_)
        has_browsed_ = browsers.attach(*session_->engine(), browser_kind::topic, target, *this);
    return browsers.any_for(*this);
}

void link_core::on_browser_end(browser_kind kind, amqp_error const& refusal)
{
    auto const is_other_kind = refusal.condition == condition::illegal_state;
    switch (kind) {
    case browser_kind::queue: has_found_topic_ = has_found_topic_ || is_other_kind; return;
    case browser_kind::topic: has_found_queue_ = is_other_kind; return;
    case browser_kind::subscription:
        if (!engine_link_ || session_->engine()->state() != engine::session_state::mapped)
            return;  // The session's end says why.
        return conclude_unsubscribe(
            refusal.condition == condition::not_found
                ? nullptr
                : "the broker has kept it; close its other receivers and check your right to "
                  "delete it, then open it again and unsubscribe");
    }
}

void link_core::conclude_unsubscribe(char const* obstacle)
{
    unsubscribe_obstacle_ = obstacle;
    has_unsubscribed_ = !obstacle;
    on_ended(closed_locally());
}

peer_profile const& link_core::broker() const noexcept
{
    static constexpr peer_profile none;
    return core().is_server() ? none : core().profile();
}

/// @returns how long to wait for the peer's attach
milliseconds link_core::use(engine::link& l, link_recovery::attach_facts facts)
{
    engine_link_ = &l;
    l.context = this;
    has_browsed_ = false;
    attach_number_ = session_->count_attach();
    return recovery_.on_attach(facts);
}

void link_core::give_up_attach(call<> c, std::error_code why)
{
    if (why == error::timed_out && recovery_.last_refusal())
        end_for(end_cause::attach_given_up, recovery_.last_refusal());
    else if (why == error::timed_out && awaits_detach_of_refusal(engine_link_))
        give_up(why, half_refusal_text(refers_to(), side_));
    else
        give_up(why, why == error::timed_out
                         ? "no answer to the attach of the " + refers_to()
                         : "the attach of the " + refers_to() + " was cancelled");
    complete(std::move(c), failure());
}

void link_core::give_up_close(call<> c, std::error_code why)
{
    auto const unsent =
        !is_stopping() && engine_link_ && engine_link_->state() == engine::link_state::attached;
    auto const text = unsent ? "the detach of the " + refers_to() + " still waited for "
                                   + (abandoned() ? "unsettled deliveries or their commit" : what_holds_an_end)
                             : "no answer to the detach of the " + refers_to();
    auto const failed = make_failure(why, text + core().why_late(why));
    std::vector<call<>> calls;
    calls.reserve(stops_.size() + 1);
    calls.push_back(std::move(c));
    // The forced detach cuts pending stops short too, and the link's end would report success.
    while (auto stop = stops_.pop()) calls.push_back(std::move(*stop));
    give_up(make_error_code(error::closed_locally), text);
    for (auto& each : calls) complete(std::move(each), failed);
}

link_facts link_core::facts() const
{
    auto known = shared(facts_);
    if (known)
        return known;
    return std::make_shared<observed_link const>(observed_link{
        .name = name(), .address = address(), .role = side_, .connection = connection().get()});
}

void link_core::tell_attached()
{
    set_shared(facts_, link_facts{});
    auto made = facts();
    set_shared(facts_, made);
    core().observed()->tell(observed_attach{std::move(made)});
}

void link_core::tell_detached(detach_notice what)
{
    detaches_.publish(what);
    if (auto* const o = core().observed(); o && comes_back())
        o->tell(observed_detach{facts(), std::move(what)});
}

void link_core::warn(std::string_view topic, std::string const& text) const
{
    core().container().log()->write(log_level::warning, topic, refers_to() + text);
}

failure_ptr link_core::closed_locally() const
{
    if (auto why = taken_over_ ? taken_over_ : core().why_closing())
        return why;
    return make_failure(make_error_code(sluice::error::closed_locally),
                        refers_to() + " closed by this side");
}

void link_core::handle(engine::event const& e)
{
    mark_active();
    switch (e.kind) {
    case engine::event_kind::link_attached:
        if (has_late_detach())
            std::ignore = e.link->detach(late_detach_ == end_plan::frame::closing);
        if (ended())
            return;
        set_shared(remote_attach_, without_unsettled(e.link->remote_attach()));
        if (auto answer = read_answer(*e.link); answer.lacks.empty())
            set_text(address_, std::move(answer.address));
        else
            return give_up(make_error_code(sluice::error::precondition_failed),
                           refers_to() + ": " + answer.lacks);
        if (core().observed())
            tell_attached();
        core().disarm(again_);
        advance(life_event::opened);
        if (!e.link->over())  // else the next event says why, and what waits is its matter
            on_step(link_step::attached);
        recovery_.on_attached(core().now());
        tell_dependent();
        if (auto c = attaching_.pop())
            complete(std::move(*c), nullptr);
        if (closes())  // See delays_session_end().
            session_->resume_close();
        return;
    case engine::event_kind::link_detached:
        if (is_receiver())
            on_event(e);
        return on_detach(e.code);
    default: return on_event(e);
    }
}

detach_plan link_core::plan_for_detach(std::error_code code, amqp_error const& error,
                                       bool has_waited)
{
    auto const is_over = [](engine::session const* s) {
        return s && s->state() != engine::session_state::mapped;
    };
    return plan_detach({.code = code,
                        .has_error = !error.empty(),
                        .is_closed = engine_link_->closed_by_peer(),
                        .is_consequence = is_about_a_detached_link(error),
                        .names_message = is_message_refused(code),
                        .has_waited = has_waited,
                        .phase = phase(),
                        .recovery = recovery_.state(),
                        .is_receiver = is_receiver(),
                        .is_control = !may_come_back(),
                        .is_abandoned = abandoned(),
                        .is_stopping = is_stopping(),
                        .open_waits = !attaching_.empty(),
                        .unsubscribes = unsubscribes_ && !has_kept_source_,
                        .has_refusal = refusal_ != nullptr,
                        .parent_closes = session_->closing() || core().closing(),
                        .session_is_over = session_->ended() || is_over(session_->engine()),
                        .carrier_is_over = is_over(&engine_link_->session()),
                        .reconnects = core().recovers()},
                       broker());
}

void link_core::on_detach(std::error_code code)
{
    if (ended())  // given up before: nobody waits any more
        return on_ended(failure());
    if (!may_come_back())
        session_->transactions().on_detached(*this);
    auto error = engine_link_->error();
    auto const plan = plan_for_detach(code, error, false);
    if (!code)
        code = make_error_code(sluice::error::link_detached_by_peer);
    if (recover_as_planned(plan, code))
        return;
    if (plan.has_unsubscribed)
        return check_unsubscribe();
    if (plan.end == detach_plan::ending::closed_locally)
        return on_ended(closed_locally());
    auto text = refers_to() + ending_text(plan.end);
    // When a transfer crosses one link's detach, Broker-J detaches the session's other links too.
    if (auto const& cause = session_->link_failure(); cause && is_about_a_detached_link(error))
        text = cause->text + "; then the peer detached the " + refers_to();
    held_back_ = make_failure(code, std::move(text), std::move(error));
    if (plan.explains_later_ends)
        session_->note_link_failure(held_back_);
    plan.awaits_reason ? core().arm(late_, late_reason_max) : on_ended(held_back_);
}

void link_core::on_no_late_reason()
{
    auto const why = held_back_;
    if (ended() || !recover_as_planned(plan_for_detach(why->code, why->error, true), why->code))
        on_ended(why);
}

void link_core::adopt(engine::link& l)
{
    use(l, {});
    session_->add(shared_from_this());
    auto const failed = l.attach(to_engine());
    if (failed == sluice::error::too_large)
        std::ignore = l.refuse({.condition = std::string{condition::frame_size_too_small}});
    if (failed)
        fail(make_failure(failed, "no " + refers_to()));
    else if (is_receiver())
        core().on_receiver_accepted();
}

void link_core::end_for(end_cause cause, failure_ptr why, amqp_error error)
{
    on_end(cause,
           {.phase = phase(),
            .is_receiver = is_receiver(),
            .has_engine_link = engine_link_ != nullptr,
            .is_detached = engine_link_ && engine_link_->over(),
            .reason_is_late = reason_is_late(),
            .unsubscribes = unsubscribes_,
            .is_server = core().is_server(),
            .reconnects = core().recovers(),
            .awaits_attach = engine_link_ && !engine_link_->has_remote_attach()},
           why, std::move(error));
}

void link_core::detach_as_planned(end_plan const& plan, failure_ptr const& why, amqp_error error)
{
    using frame = end_plan::frame;
    has_kept_source_ = has_kept_source_ || plan.detach == frame::non_closing;
    if (plan.detach_awaits_attach && plan.detach != frame::none)
        late_detach_ = plan.detach;
    else if (plan.detach == frame::closing || plan.detach == frame::non_closing)
        std::ignore =
            engine_link_->detach(plan.detach == frame::closing, std::move(error), plan.overtakes);
    switch (plan.link) {
    case end_plan::result::unchanged: return;
    case end_plan::result::awaits_peer: return advance(life_event::close_requested);
    case end_plan::result::fails: return fail(why ? why : closed_locally());
    case end_plan::result::ends:
        return on_ended(why ? why : reason_is_late() ? held_back_ : closed_locally());
    }
}

/// The detach goes out; its answer is nobody's business, so the session need not wait for it
/// either.
void link_core::close_abandoned()
{
    end_for(end_cause::close);
    session_user_.reset();
    connection_user_.reset();
}

void link_core::give_up(std::error_code why, std::string what)
{
    end_for(why == error::closed_locally ? end_cause::close_given_up : end_cause::attach_given_up,
            make_failure(why, std::move(what) + core().why_late(why)));
}

void link_core::fail(failure_ptr why)
{
    if (ended())
        return;
    if (taken_over_)
        why = taken_over_;
    if (!is_orderly_end_by_peer(why))  // Before a handler can see the error.
        end_for(end_cause::cut_off);
    set_ended(why);
    on_step(link_step::end_visible);
    // A failed open, and the end of a session with its links, are reported elsewhere.
    if (comes_back() && may_come_back() && !for_management_ && !session_->ended())
        core().reports().on_end(why);
    tell_detached({.why = why, .comes_back = false});
    detaches_.close(why);
    end_for(end_cause::over, why);
    settle_calls(why);
    tell_dependent();
}

void link_core::on_ended(failure_ptr why)
{
    core().disarm(late_);
    core().disarm(again_);
    if (why && held_back_ && !held_back_->error.empty() && is_about_a_detached_link(why->error))
        why = held_back_;
    fail(why);
    settle_calls(why);  // An earlier fail() may have run out of memory.
    auto* const gone = std::exchange(engine_link_, nullptr);
    if (gone)
        gone->context = nullptr;
    end_for(end_cause::released);
    if (gone)
        release_engine_link(*gone);
    session_->remove(*this);
    session_user_.reset();
    connection_user_.reset();
}

void link_core::settle_calls(failure_ptr const& why)
{
    if (auto c = attaching_.pop())
        complete(std::move(c->reply), code_of(why, error::link_not_attached), why);
    while (!unsubscribing_.empty()) {
        auto const result = why_still_subscribed();
        complete(std::move(*unsubscribing_.pop()), result);
    }
    while (auto c = stops_.pop()) complete(std::move(*c), nullptr);
    while (auto c = closing_.pop()) complete(std::move(*c), nullptr);
}

// ---- recovery

/// @returns false if the link ends as it would without recovery
bool link_core::recover_as_planned(detach_plan const& plan, std::error_code code)
{
    using kind = recovery_action::kind;
    using offer = detach_plan::offer;
    if (plan.recovery == offer::none)
        return false;
    auto const renewing = recovery_.state() == recovery_state::renewing;
    auto why = plan.recovery == offer::earlier_refusal
                   ? refusal_
                   : make_failure(code, refers_to() + ending_text(detach_plan::ending::detached),
                                  engine_link_->error());
    auto const of_message =
        plan.recovery == offer::suspected_message
            ? blame_a_call(std::array{shared_from_this()}, why) && core().note_blamed_call()
            : plan.recovery != offer::detach;
    auto const action =
        of_message
            ? recovery_.on_message_refused(attempt_that_failed(why), core().now())
            : recovery_.on_detached(attempt_that_failed(why), core().now(), plan.is_complete);
    if (plan.recovery == offer::named_message && action.what == kind::retry)
        sender_recovery()->on_objection({.ends_session = code == error::session_ended_by_peer},
                                        why);
    if (renewing && action.what == kind::attach)
        why = make_failure(error::delivery_aborted,
                           refers_to()
                               + (side_ == role::sender ? " detached to discard an aborted message"
                                                        : " detached to return its messages"));
    if (action.what == kind::attach || action.what == kind::retry)
        tell_detached({.why = why, .comes_back = true});
    carry_out(action, why);
    return action.what != kind::none;
}

bool link_core::is_message_refused(std::error_code code)
{
    auto const with_session = code == error::session_ended_by_peer;
    if (recovery_.state() != recovery_state::attached
        || (!with_session && code != error::link_detached_by_peer)
        || messages_in_flight() == in_flight::nothing)
        return false;
    auto const& why = engine_link_->error();
    if (why.condition == condition::not_found)  // Otherwise it is the link's own node that is gone.
        return address().empty();
    return is_refusal(why) || (with_session && recovery_.is_refusal_by_end(why));
}

std::optional<std::uint64_t> link_core::unanswered_attach() const noexcept
{
    return engine_link_ && recovery_.state() == recovery_state::attaching
               ? std::optional{attach_number_}
               : std::nullopt;
}

link_evidence link_core::evidence(std::error_code code)
{
    return {.unanswered_attach = unanswered_attach(),
            .has_undecided_messages = messages_in_flight() != in_flight::nothing,
            .message_is_refused = is_message_refused(code),
            .was_suspect = recovery_.is_suspect(core().now()),
            .has_private_session = is_on_private_session()};
}

bool link_core::blame_open(objection const& what, failure_ptr const& why)
{
    if (ended() || !recovery_.on_objection(what.strikes_max))
        return false;
    fail(why);
    return true;
}

bool link_core::blame_long_attach(failure_ptr const& why)
{
    if (ended() || !unanswered_attach())
        return false;
    auto const& sent = engine_link_->options();
    auto const repeated = sent.name.size() + sent.source.size() + sent.target.size();
    if (repeated < core().options().max_frame_size / 2)
        return false;
    fail(why);
    return true;
}

failed_attempt link_core::attempt_that_failed(failure_ptr why) const
{
    return {.url = core().where(), .is_link = true, .address = address(), .why = std::move(why)};
}

void link_core::carry_out(recovery_action const& action, failure_ptr const& why)
{
    using kind = recovery_action::kind;
    if (action.report)
        core().reports().on_failure(*action.report);
    if (engine_link_ && (action.what == kind::attach || action.what == kind::retry))
        lose(loss::link);
    if (ended())
        return;
    switch (action.what) {
    case kind::none: return;
    case kind::attach: return attach_if_waiting();
    case kind::attach_elsewhere:
        return core().try_other_host(recovery_.last_refusal()) ? void() : attach_if_waiting();
    case kind::retry:
    case kind::wait: return core().arm(again_, action.delay);
    case kind::reconnect: return core().lose(why->code, why->text);
    case kind::withdraw: return give_up(why->code, why->text);
    case kind::give_up:
        return on_ended(after_retries(why, recovery_.failures(), "attach it again"));
    }
}

void link_core::suspend()
{
    if (recovery_.on_interrupt(recovery_state::suspending))
        std::ignore = engine_link_->detach(false);
}

void link_core::renew(bool is_closing)
{
    if (!recovery_.on_interrupt(recovery_state::renewing))
        return;
    std::ignore = engine_link_->detach(is_closing);
    core().arm(again_, timeout_);
}

void link_core::tell_dependent()
{
    if (auto const waiting = dependent_.lock())
        waiting->on_dependency_changed();
}

void link_core::release_engine_link(engine::link& gone)
{
    if (recovery_.has_private_session())
        std::ignore = gone.session().end();
    else
        gone.session().forget(gone);
}

bool link_core::on_private_session_ended(std::error_code code)
{
    // A connection that this side has failed stays open until its close is written.
    if (!core().engine().opened() || ended_with_connection(engine_link_->session(), code))
        return false;
    on_blamed(code);
    return true;
}

void link_core::on_blamed(std::error_code code)
{
    // A refusal with a reason keeps its code, as if the end had come later.
    if (held_back_ && held_back_->code == error::link_refused && !held_back_->error.empty())
        code = held_back_->code;
    on_detach(code);
    if (engine_link_)
        on_ended(held_back_);
}

void link_core::on_session_lost(failure_ptr const& why, bool suspect)
{
    if (!ended() && held_back_ && !held_back_->error.empty())  // It has a cause of its own.
        return on_blamed(held_back_->code);
    if (!may_come_back() || for_management_)
        return on_ended(why);
    if (phase() == detail::phase::open)
        tell_detached({.why = why, .comes_back = true});
    lose(loss::session);
    recovery_.on_session_lost(suspect);
}

void link_core::lose(loss what)
{
    core().disarm(late_);
    if (what != loss::session || recovery_.state() != recovery_state::backing_off)
        core().disarm(again_);
    held_back_ = nullptr;
    has_browsed_ = false;
    if (ended())
        return on_ended(failure());
    if (closing() || is_stopping())
        return on_ended(closed_locally());
    if (!may_come_back()) {
        assert(what == loss::connection);
        auto const cause = core().why_closed({});
        return on_ended(
            make_failure(make_error_code(error::connection_lost), cause->text, cause->error));
    }
    if (what == loss::connection)
        recovery_.on_lost(core().is_moving());
    if (engine_link_ || what != loss::link)  // away already: what waits may not outlive both
        end_for(end_cause::loss);
    if (engine_link_) {
        auto* const gone = std::exchange(engine_link_, nullptr);
        gone->context = nullptr;
        if (what == loss::link)
            release_engine_link(*gone);
    }
    on_step(link_step::unattached);
    advance(life_event::lost);
    if (abandoned())
        end_for(end_cause::last_handle);
}

/// Leaves half of the channels to the application's sessions. @returns null to wait for one
engine::session* link_core::session_for_reattach(attach_place wanted)
{
    if (wanted == attach_place::shared_session && !recovery_.endangers_session(core().now()))
        return session_->engine();
    if (uses_at_most_one_channel_in(2, core()))
        if (auto const made = core().engine().begin(session_->to_engine()))
            return *made;
    return recovery_.was_unanswered() ? nullptr : session_->engine();
}

bool link_core::waits_for_steps() const noexcept
{
    auto const released = is_receiver() && core().steps().receivers_released() && comes_back()
                          && !recovery_.was_early();
    return is_ahead_of_steps() && !released;
}

/// A link that is not open has no credit, so it needs no stop.
void link_core::yield_subscription()
{
    if (!engine_link_ || ended() || closes())
        return;
    taken_over_ = make_failure(make_error_code(error::link_detached_by_peer),
                               refers_to() + " was taken over by a receiver of another session",
                               {.condition = std::string{condition::link_stolen}});
    if (phase() != detail::phase::open)
        return end_for(end_cause::attach_given_up, taken_over_);
    abandoned_ = true;
    end_for(end_cause::stop);
    if (!closing() && !ended())
        close_abandoned();
}

void link_core::back_off(failure_ptr const& why)
{
    if (!ended() && recovery_.state() == recovery_state::waiting)
        carry_out(recovery_.on_failed(attempt_that_failed(why), core().now()), why);
}

void link_core::attach_if_waiting()
{
    if (ended() || recovery_.state() != recovery_state::waiting || !session_->engine()
        || waits_for_steps())
        return;
    auto const wanted = prepare_attach();
    if (wanted == attach_place::none)
        return;
    auto* const on = session_for_reattach(wanted);
    auto const is_private = on && on != session_->engine();
    auto made = on ? attach(*on) : unexpected{sluice::error::channel_max_exceeded};
    if (!made || *made == awaits_browser) {
        on_step(link_step::unattached);
        if (is_private)
            std::ignore = on->end();
        if (session_->awaits_detach(*this, made))
            return;
        if (made.error() == sluice::error::session_not_open)
            return;  // it has ended, and the event that says so comes next
        auto const why = make_failure(made.error(), "no " + refers_to()
                                                        + core().why_too_large(made.error(), true));
        // A name is in use until the previous detach is written.
        if (on && made.error() != sluice::error::link_name_in_use)
            return on_ended(why);
        return back_off(why);
    }
    auto const patience =
        use(**made, {.private_session = is_private,
                     .followed_timeout = core().followed_timeout(),
                     .early = is_ahead_of_steps(),
                     .has_spare_channels = is_private && uses_at_most_one_channel_in(4, core())});
    if (attaching_.empty() || recovery_.limits_open(patience))
        core().arm(again_, patience);
}

void link_core::on_timer()
{
    if (ended())  // It was closed meanwhile, and only a private session is left to free.
        return recovery_.has_private_session() ? on_ended(failure()) : void();
    auto const why = make_failure(error::timed_out, awaits_detach_of_refusal(engine_link_)
                                                        ? half_refusal_text(refers_to(), side_)
                                                        : "no answer when the " + refers_to()
                                                              + " was attached again");
    auto const others_work = engine_link_ && core().has_attached_link();
    carry_out(recovery_.on_timer(attempt_that_failed(why), others_work, core().now()), why);
}

terminus link_core::kept(terminus t) const
{
    if (!core().recovers() || t.timeout != 0 || t.expiry_policy == "never" || t.dynamic)
        return t;
    t.timeout = static_cast<std::uint32_t>(
        std::clamp<std::int64_t>(core().options().reconnect->keep_links.count(), 0, 0xffff'ffff));
    return t;
}

/// Half a frame: the rest of the attach has to fit, too.
std::size_t link_core::unsettled_room() const { return core().engine().outgoing_frame_max() / 2; }

}  // namespace sluice::client::detail
