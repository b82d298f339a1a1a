// The steps of a receiver's loss and end.
#include "client/driver/receiver_end.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/state/subscription_rules.hpp"
#include "client/state/unseen_messages.hpp"

namespace sluice::client::detail {
namespace {

/// Heartbeats are frames without a body, so they do not count.
std::uint64_t body_bytes_received(connection_core& on)
{
    constexpr std::uint64_t frame_header_bytes = 8;
    auto const& counted = on.engine().counters();
    return counted.bytes_received - frame_header_bytes * counted.frames_received;
}

}  // namespace

receiver_end::receiver_end(receiver_core& link, receiver_options const& asked, inbox& ready,
                           arrivals& backlog)
    : link_{link},
      asked_{asked},
      inbox_{ready},
      credit_{link.credit()},
      unsettled_{link.unsettled()},
      backlog_{backlog},
      place_{link, *this, asked, stop_}
{
}

void receiver_end::on_attached()
{
    if (!place_.is_admitted() || asked_.source.address.empty())
        return;
    auto const granted = link_.remote().source;
    owns_source_ = is_plain_subscription(asked_.source, granted) && !drains();
    place_.hold_source(granted);
}

void receiver_end::tell_link() noexcept
{
    link_.set_stopping(stop_.is_stopping());
}

bool receiver_end::drains() const { return stops_by_drain(asked_, link_.core().profile()); }

void receiver_end::carry_out(end_cause cause, end_facts facts, failure_ptr const& why,
                             amqp_error error)
{
    if (cause == end_cause::orphaned)  // It can run off the strand.
        return wind_down(plan_end(cause, facts, {}), why);
    facts.is_durable = facts.has_engine_link && is_durable();
    facts.is_reserving = facts.has_engine_link && is_reserving();
    facts.is_dynamic = asked_.source.dynamic || owns_source_;
    facts.is_stopping = stop_.is_stopping();
    facts.stops_by_drain = drains();
    auto const plan = plan_end(cause, facts, link_.core().profile());
    wind_down(plan, why);
    if (error.empty() && detach_needs_error(plan, asked_.source, link_.core().profile()))
        error = {.condition = condition::detach_forced,
                 .description = "the receiver has stopped and returns its unsettled messages"};
    link_.detach_as_planned(plan, why, std::move(error));
    after(plan);
}

/// A subscription that the next run cannot find is refused, and must not outlast that refusal.
bool receiver_end::is_durable() const
{
    return asks_to_be_kept(asked_.source) && !link_.core().is_server()
           && is_durable_subscription(asked_, link_.remote().source, link_.core().profile())
           && (link_.comes_back() || has_fixed_names(asked_, link_.source().subscriber()));
}

/// A peer that honours `keep_links` would reserve the unsettled messages for a link that never
/// resumes. Closing it returns them at once. It also ends a subscription that asks to be kept.
bool receiver_end::is_reserving() const
{
    auto const& asked = asked_.source;
    if (asks_to_be_kept(asked) && is_topic(link_.remote().source))
        return true;
    auto const may_hold = link_.phase() == detail::phase::open
                              ? link_.engine()->held() > 0 || link_.engine()->may_receive()
                              : link_.phase() == detail::phase::recovering;
    return may_hold && asked.durable == terminus_durability::none
           && link_.kept(asked).timeout != asked.timeout && link_.remote().source.timeout != 0;
}

void receiver_end::wind_down(end_plan const& plan, failure_ptr const& why)
{
    if (plan.unseen != end_plan::messages::drop)  // Only that plan runs off the strand.
        link_.hand_out_presettled_batch();
    switch (plan.unseen) {
    case end_plan::messages::keep: break;
    case end_plan::messages::release: release_unseen(plan.awaits_stop); break;
    case end_plan::messages::release_and_drop: release_and_drop_unseen(); break;
    case end_plan::messages::skip_handler: link_.drop_stale_for_handler(); break;
    case end_plan::messages::drop:
        link_.completions()->let_go(
            inbox_.close());  // A later handler could keep the link for ever.
        drop_inbox();
        break;
    }
    switch (plan.pending) {
    case end_plan::work::continues:
    case end_plan::work::unsubscribed: break;
    case end_plan::work::suspended: suspend_deliveries(); break;
    case end_plan::work::stopped:
        link_.refuse_calls();
        link_.close_inbox(link_.failure());
        break;
    case end_plan::work::closing:
        unsettled_.flush_for_end();
        unsettled_.transacted().on_link_ending();
        break;
    case end_plan::work::failed:
        stand_in_ = {};
        fail_calls(why);
        break;
    case end_plan::work::freed: free_deliveries(); break;
    }
    if (plan.detach == end_plan::frame::when_idle)
        close_if_done();
}

void receiver_end::after(end_plan const& plan)
{
    using frame = end_plan::frame;
    if (!link_.engine_link())
        return link_.ended() ? leave() : void();
    if (plan.detach_awaits_attach)  // A successor has to wait for the answer to it.
        on_attached();
    if (plan.awaits_stop)
        on(stop_event::stop);
    else if (plan.detach == frame::closing || plan.detach == frame::non_closing
             || plan.pending == end_plan::work::closing || plan.pending == end_plan::work::failed)
        on(stop_event::detach);
    place_.publish_stage();
}

bool receiver_end::resume_after_attach()
{
    stand_in_ = {};
    if (!link_.core().profile().fails_on_end_with_detach || !link_.closes())
        return false;
    link_.end_for(end_cause::session_end);
    return true;
}

// ---- calls, and deliveries in use

/// A settlement in a transaction counts only with the commit, which some brokers cannot complete
/// after the link has gone. stop() waits only for a commit that has been called, or while a
/// handler runs, because otherwise its caller may be the committer.
void receiver_end::close_if_done()
{
    // Such a peer also hangs if a detach or an end arrives together with the attach.
    if (link_.core().profile().fails_on_end_with_detach && link_.phase() == detail::phase::recovering
        && link_.unanswered_attach())
        return;
    auto const was_stopped = link_.failure() != nullptr;
    auto const cannot_send_outcomes = was_stopped && link_.away() && unsettled_.all_have_outcomes();
    if (cannot_send_outcomes)
        return link_.close_abandoned();
    if (unsettled_.count() > unsettled_.transacted().deferred())
        return;
    if (std::ranges::any_of(transactions(), [](auto const& t) { return t->state().is_committing(); }))
        return;
    if (transactions().empty() || (was_stopped && !may_handler_commit()))
        link_.close_abandoned();
    else if (was_stopped)  // Nothing reports the return of a handler.
        link_.core().arm(handler_poll_, milliseconds{2});
}

bool receiver_end::may_handler_commit() const
{
    auto const handlers = link_.handlers()->inspect(gate::code::handler, {});
    return !does_stop_block_handler_ && handlers.working + handlers.waiting > 0;
}

/// The peer sends the untaken deliveries again, unless it sent them settled.
void receiver_end::suspend_deliveries()
{
    std::size_t refund = 0;
    std::erase_if(backlog_, [&](arrival const& a) {
        auto const returns = !a.delivery->complete() || !a.delivery->settled();
        refund += returns ? a.own_credit : 0U;
        return returns;
    });
    credit_.on_lost();
    link_.fill_inbox(true);
    auto untaken = inbox_.extract_if([](delivery_core& d) {
        if (d.incoming)  // It may have been settled since its first frame, or lack its last.
            d.settled = d.incoming->settled() && d.incoming->complete();
        return !d.settled;
    });
    while (!untaken.empty()) {
        auto const d = untaken.pop();
        refund += d->own_credit;
        unsettled_.forget(d);
    }
    credit_.on_discarded(refund);
    inbox_.forget_backlog();
    unsettled_.on_lost();
    link_.link_state().set({});
}

void receiver_end::fail_calls(failure_ptr const& why)
{
    if (link_.engine() && !link_.abandoned())
        link_.fill_inbox(true);  // What came before the end can still be received.
    if (link_.handlers()->is_closed())  // The application wants no more, and the peer redelivers.
        inbox_.extract_if([](delivery_core const& d) {
            return !d.settled && !(d.incoming && d.incoming->settled());
        });
    link_.hand_out_presettled_batch();
    unsettled_.transacted().on_link_ending();
    link_.close_inbox(why);
    credit_.complete_drains(why ? why : make_failure(error::link_not_attached, link_.refers_to()));
    unsettled_.end_reads();
    link_.link_state().close(why);
    link_.tell_watcher(link_news::ended);
    warn_of_unseen();
}

void receiver_end::free_deliveries()
{
    if (link_.core().is_server())
        inbox_.count_in(link_.core().server().detached_bytes());
    backlog_.clear();
    credit_.on_link_gone();
    unsettled_.forget_all();
}

// ---- unseen messages

way_back receiver_end::way_at_end() const
{
    return plan_return(end_cause_, link_.source().profile(), {});
}

[[gnu::noinline]] void receiver_end::turn_away(engine::incoming_delivery& d)
{
    ++dropped_unseen_;
    if (d.settled() || releases_late_arrival(way_at_end(), link_.core().profile()))
        std::ignore = link_.engine()->settle(d, {encoded_released});
    else
        link_.engine()->consume(d, SIZE_MAX);
}

/// Most brokers count an unsettled message as a failed delivery, although the application never saw
/// it.
void receiver_end::release_unseen(bool awaits_stop)
{
    link_.fill_inbox(true);
    auto unseen = unsettled_.claim_unseen();
    inbox_.extract_if([&](delivery_core& d) {
        if (!d.incoming || d.incoming->settled() || d.claim())
            return false;
        d.stale = true;
        unseen.emplace_back(&d);
        return true;
    });
    unsettled_.flush_for_end();
    if (!awaits_stop)
        release_in_use();
    if (unseen.empty())
        return;
    credit_.stop();
    auto const how = way_at_end();
    if (how == way_back::release)
        credit_.withdraw();
    for (auto const& d : unseen) unsettled_.give_back(d, how);
}

/// The application has not failed these messages, but Broker-J would count an attempt for each.
/// This is the last step of an orderly end, so that the application can settle them until then.
void receiver_end::release_in_use()
{
    if (link_.ended() || !link_.engine() || !link_.engine()->attached()
        || plan_return(return_cause::link_end, link_.source().profile(), {}) != way_back::release)
        return;
    auto const in_use = unsettled_.in_use();
    if (!in_use.empty() && !stop_.has_stopped())
        credit_.withdraw();
    for (auto const& d : in_use) unsettled_.take_back(d);
}

/// Other receivers should not have to wait for the prefetch while the application finishes a job.
/// The credit is withdrawn first, or a released message could come here again and count twice.
void receiver_end::prepare_late_end()
{
    if (link_.phase() != detail::phase::open || unsettled_.count() <= inbox_.filled().count)
        return;
    auto const usual = way_at_end();
    end_cause_ = return_cause::late_link_end;
    if (way_at_end() == usual)
        return;
    credit_.withdraw();
    link_.core().write_queued();
}

void receiver_end::release_and_drop_unseen()
{
    unsettled_.flush_for_end();
    prepare_late_end();
    auto untaken = drop_inbox();
    credit_.stop();
    if (link_.engine() && !link_.ended()) {
        if (!link_.away())  // See receiver_core::on_attached().
            credit_.withdraw();
        for (auto const& a : std::exchange(backlog_, {})) turn_away(*a.delivery);
    }
    for (auto const& d : unsettled_.claim_unseen()) unsettled_.give_back(d, way_at_end());
    for (; !untaken.empty(); ++dropped_unseen_) unsettled_.give_back(untaken.pop(), way_at_end());
}

handover_list<delivery_ref> receiver_end::drop_inbox()
{
    inbox::handler handler;
    auto untaken = inbox_.clear(handler);
    link_.completions()->let_go(std::move(handler));
    return untaken;
}

void receiver_end::warn_of_unseen()
{
    auto const handler_goes_on = inbox_.has_handler() && !link_.handlers()->is_closed();
    auto const text =
        warning_for({.count = dropped_unseen_ + (handler_goes_on ? 0 : inbox_.filled().count),
                     .is_presettled = link_.is_presettled(),
                     .is_on_demand = link_.demand() != nullptr},
                    link_.core().profile());
    if (!text.empty())
        link_.warn("unseen messages", text);
}

// ---- returning messages with a detach

/// With the capability `queue`, Artemis refuses the stand-in for a multicast address, where a
/// detach would delete the link's subscription. ADDRESS::QUEUE names a queue in any case.
std::optional<receiver_options> receiver_end::stand_in_options() const
{
    if (is_durable_subscription(asked_, {}, {}) || link_.handlers()->is_closed()
        || plan_return(return_cause::reader_end, link_.source().profile(), {})
               != way_back::reattach)
        return std::nullopt;
    receiver_options out;
    out.source = asked_.source;
    out.credit_window = 0;
    if (!link_.core().profile().is_qualified_queue(out.source.address))
        out.source.capabilities = {"queue"};
    return out;
}

bool receiver_end::reattaches_alone() const
{
    auto const profile = link_.source().profile();
    return profile.release_can_lose && profile.returns_by_detach && !link_.handlers()->is_closed()
           && !link_.ended() && has_own_durable_queue(asked_, link_.core().profile());
}

void receiver_end::reattach_beside(client::receiver stand_in)
{
    link_.core().post(
        [this, kept = std::move(stand_in), order = credit_.keep_in_order()](connection_core&) {
            if (link_.phase() != detail::phase::open || !link_.engine()->attached()
                || link_.closes() || link_.abandoned())
                return;
            stand_in_ = kept;
            credit_.on_lost();
            link_.renew(!is_durable());
        });
}

// ---- the stop

[[gnu::noinline]] void receiver_end::on(stop_event event)
{
    auto& on = link_.core();
    auto const before = stop_.state();
    auto const action = stop_.on(event);
    tell_link();
    if (action.withdraws_credit)
        credit_.withdraw_with_answer(drains());
    auto const is_draining = stop_.is_stopping() && drains();
    if (action.restarts_timer && (!is_draining || action.withdraws_credit)) {
        received_before_ = body_bytes_received(on);
        on.arm(timer_, is_draining ? drain_limit() : receiver_stop::period);
    }
    if (action.reviews)  // The echo can pass transfers that wait in the session.
        on.post([this, kept = link_.shared_from_this()](connection_core&) {
            if (stop_.is_stopping() && (asked_.streamed || !link_.engine()->is_mid_delivery()))
                this->on(stop_event::nothing_partial);
        });
    if (action.warns)
        link_.warn("stopping receivers", ": the peer has not confirmed the stop, so it may count "
                                         "messages that are on their way as failed");
    if (action.finishes || event == stop_event::detach)
        unsettled_.transacted().on_stopped();
    if (action.finishes)
        release_in_use();
    if (action.finishes && link_.closing())
        link_.end_for(end_cause::close);
    if (action.finishes)
        link_.session()->resume_close();
    if (action.withdraws_credit || action.finishes || event == stop_event::detach)
        on.order().on_leading_frame_queued();
    if (stop_.state() != before)
        place_.publish_stage();
}

void receiver_end::expect_end_within(milliseconds timeout) noexcept
{
    end_due_ = std::min(end_due_, link_.core().now() + std::min(timeout, default_timeout));
}

/// A throttled peer can delay a drain for minutes, so half of the time is left for the detach.
milliseconds receiver_end::drain_limit() const noexcept
{
    auto const left = std::min(link_.timeout(), milliseconds{end_due_ - link_.core().now()});
    return std::clamp(left / 2, milliseconds{1}, receiver_stop::period);
}

void receiver_end::on_timer()
{
    auto const is_busy = body_bytes_received(link_.core()) != received_before_ && !drains();
    on(is_busy ? stop_event::busy_period : stop_event::silent_period);
}

void receiver_end::on_handler_poll() { link_.core().schedule_flush(link_.shared_from_this()); }

void receiver_end::leave()
{
    link_.core().disarm(timer_);
    link_.core().disarm(handler_poll_);
    std::ignore = stop_.on(stop_event::link_gone);
    tell_link();
    place_.leave();
}

}  // namespace sluice::client::detail
