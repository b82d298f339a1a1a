// Checks each receiver's flows: the prefetch is kept and renewed, and a drain is complete.
#pragma once

#include "overlap_receives.hpp"

namespace sluice::test::overlap {

class credit_checks {
public:
    credit_checks(trial& t, arrivals const& of) : t_{t}, r_{t.r}, link_{of.link}, all_{of.all} {}

    void run()
    {
        for (auto const* const incarnation : wire_links_of(r_, link_))
            for (auto const& change : incarnation->credits)
                if (change.is_grant && !has(operation::add_credit, change.at)
                    && (largest_window(change.at) > 0 || !is_asked(link_.open->started, change.at)))
                    check_grant(*incarnation, change);
        for (auto const* const c : link_.calls)
            if (c->what == operation::drain && c->succeeded())
                check_drain(*c);
            else if (c->what == operation::receive && c->code == error::timed_out)
                check_starvation(*c);
        if (link_.open->succeeded() && !is_ending_before(&link_, r_.checkpoint)
            && !link_.plan->adapts)
            if (auto const* const wire = steady_link(r_, link_, r_.checkpoint, r_.checkpoint))
                check_at_rest(*wire);
    }

private:
    static bool is_order(call const* c)
    {
        return c->what == operation::add_credit || c->what == operation::set_prefetch
               || c->what == operation::drain;
    }
    bool has(operation what, moment before) const
    {
        return std::ranges::any_of(
            link_.calls, [&](call const* c) { return c->what == what && c->started < before; });
    }
    call const* last_order(moment before) const
    {
        call const* found = nullptr;
        for (auto const* const c : link_.calls)
            found = is_order(c) && c->started < before ? c : found;
        return found;
    }
    /// Whether a receive_unless_empty() was pending at some time in that span.
    bool is_asked(moment from, moment to) const
    {
        return std::ranges::any_of(link_.calls, [&](call const* c) {
            return c->how == form::unless_empty && c->started < to && c->ended > from;
        });
    }
    /// The prefetch, also if a drain has turned it off. 0: manual credit
    int chosen_window(moment at) const
    {
        auto window = link_.plan->prefetch;
        for (auto const* const c : link_.calls)
            if (is_order(c) && c->what != operation::drain && c->started < at)
                window = c->what == operation::set_prefetch ? c->amount : 0;
        return static_cast<int>(window);
    }
    /// 0 unless the prefetch is surely on. After a drain, the question for an empty source turns it
    /// on.
    int window_at(moment at) const
    {
        auto const* const order = last_order(at);
        auto const is_on =
            !order || order->what != operation::drain
            || std::ranges::any_of(link_.calls, [&](call const* c) {
                   return has_found_empty(*c) && c->started > order->started && c->ended < at;
               });
        return is_on ? chosen_window(at) : 0;
    }
    int largest_window(moment before) const
    {
        auto most = link_.plan->prefetch;
        for (auto const* const c : link_.calls)
            if (c->what == operation::set_prefetch && c->started < before)
                most = std::max(most, c->amount);
        return static_cast<int>(most);
    }
    /// The most credit that a drain grants, because it follows one that turned the prefetch off.
    int refetched_by(call const& drain) const
    {
        return has(operation::drain, drain.started) ? largest_window(drain.started) : 0;
    }
    /// Deliveries that surely use the prefetch.
    int held(wire_link const& on, moment at) const
    {
        return static_cast<int>(std::ranges::count_if(all_, [&](arrivals::entry const& e) {
            auto freed = std::min(e.wire->answered, e.wire->aborted);
            if (e.use)
                freed = std::min(freed, e.wire->is_presettled || link_.plan->adapts
                                            ? e.use->receive->started
                                            : e.use->settlement->started);
            if (e.use && !e.use->retries.empty())  // A kept failure can make room for others.
                freed = std::min(freed, e.use->retries.front().failure->started);
            return e.wire->on == &on && e.wire->begun < at && at < freed;
        }));
    }
    /// Deliveries that may use it.
    int possibly_held(wire_link const& on, moment at) const
    {
        return static_cast<int>(std::ranges::count_if(all_, [&](arrivals::entry const& e) {
            auto freed = std::min(e.wire->answered, e.wire->aborted);
            auto const* const by = e.use ? e.use->settlement : nullptr;
            auto const is_transacted = by != nullptr && by->transaction;
            // The client may hold this outcome back, and the commit may need further messages.
            if (is_transacted)
                freed = std::min(freed, std::max(by->started, e.wire->whole));
            // In mode second, a stall of the line delays the sender's settlement.
            auto const is_unsettled = e.wire->awaits_sender && !is_transacted
                                      && at < e.wire->settled
                                      && r_.stalled_between(freed.time, at.time) > milliseconds{0};
            if (e.use && (e.wire->is_presettled || link_.plan->adapts))
                freed = std::min(freed, e.use->read ? e.use->read->ended : e.use->got);
            // An aborted stream outlives a loss too, until the application takes it.
            auto const is_unread_abort = link_.plan->reads_streams && e.wire->aborted
                                         && e.wire->on != &on && !(e.use && e.use->got < at);
            return e.wire->begun < at
                   && (is_unread_abort
                       || ((e.wire->on == &on || e.wire->is_presettled)
                           && (is_unsettled || at.time < freed.time + r_.peer.slow / 10)));
        }));
    }

    /// Kept failures of a lost link. Unless the prefetch is fixed, they get their credit again.
    int lost_failures(wire_link const& wire) const
    {
        return static_cast<int>(std::ranges::count_if(all_, [&](arrivals::entry const& e) {
            return e.use && e.use->settlement->how == form::thrown && e.wire->on != &wire;
        }));
    }

    /// The most manual credit that receive_unless_empty() has added by calls that ended after
    /// `since`. An empty result leaves none, unless its link was lost or other calls took some.
    int requested_after(moment since) const
    {
        auto sum = 0;
        for (auto const* const c : link_.calls) {
            if (c->what != operation::receive || c->ended < since
                || !is_asked(c->started, c->ended))
                continue;
            auto const may_leave_one =
                c->how == form::unless_empty
                && (c->code || !steady_link(r_, link_, c->started, c->ended));
            sum += static_cast<int>(c->received) + (may_leave_one ? 1 : 0);
        }
        return sum;
    }
    /// Those lost_failures() that came before the loss and whose pause is over, if nothing but
    /// add_credit() has set the credit. A stale delivery cannot fail.
    int refunded_failures(wire_link const& wire) const
    {
        auto const at = r_.checkpoint;
        auto const failures = std::ranges::count(link_.calls, form::thrown, &call::how);
        if (link_.plan->prefetch > 0 || has(operation::set_prefetch, at)
            || has(operation::drain, at) || link_.plan->reads_streams || failures > 3)
            return 0;
        return static_cast<int>(std::ranges::count_if(all_, [&](arrivals::entry const& e) {
            if (!e.use || e.use->settlement->how != form::thrown)
                return false;
            auto const& failure = *e.use->settlement;
            return e.wire->on != &wire && !e.wire->is_presettled
                   && steady_link(r_, link_, failure.started, failure.ended) == e.wire->on
                   && failure.started.time + 20 * r_.peer.tick < at.time;
        }));
    }

    void check_grant(wire_link const& on, wire_link::credit_change const& grant)
    {
        auto const first = std::ranges::find(on.credits, true, &wire_link::credit_change::is_grant);
        // A failure that is still pausing at the attach gets its credit when that pause ends.
        auto const ends_pause = std::ranges::any_of(link_.calls, [&](call const* c) {
            return c->how == form::thrown && c->started < grant.at
                   && grant.at.time < std::max(c->started, on.open_read).time + 20 * r_.peer.tick;
        });
        auto const restored =
            link_.plan->adapts && (&grant == &*first || ends_pause) ? lost_failures(on) : 0;
        auto const excess = grant.credit + held(on, grant.at) - largest_window(grant.at) - restored;
        if (excess > 1
            || (excess == 1
                && !t_.excuses(charge::over_prefetch, {.link = &link_, .at = grant.at})))
            t_.fail("prefetch", text_of(*link_.open) + " exceeds its prefetch at "
                                    + std::to_string(grant.at.time.count()) + " ms");
    }
    void check_starvation(call const& c)
    {
        auto const* const wire = steady_link(r_, link_, c.started, c.ended);
        auto const* const order = last_order(c.ended);
        auto const is_settled =
            !order || (order->ended < c.started && !has(operation::drain, c.ended));
        if (!wire || !is_settled || *c.timeout < 20 * r_.peer.tick
            || is_ending_before(&link_, c.ended)
            || r_.stalled_between(c.started.time, c.ended.time) > milliseconds{0})
            return;
        auto const window = link_.plan->adapts && !order ? 1 : window_at(c.ended);
        if (window > 0 && 2 * possibly_held(*wire, c.ended) <= window)
            t_.require(wire->credit_between(c.started.time, c.ended).second > 0, "prefetch", c,
                       "waits without credit");
    }
    void check_drain(call const& c)
    {
        if (is_ending_before(&link_, c.ended) || link_.plan->adapts)
            return;
        auto next_grant = moment{};
        for (auto const* const other : link_.calls)
            if ((is_order(other) && other->started > c.started
                 && (other->what != operation::drain || refetched_by(*other) > 0))
                || (other->how == form::unless_empty && other->ended > c.started))
                next_grant = std::min(next_grant, other->started);
        check_fetch(c);
        auto owed = 0;
        for (auto const* const wire : wire_links_of(r_, link_)) {
            if (wire->open_read > c.ended)
                continue;
            // What was restored before the call is the credit that it drains.
            owed = wire->open_read < c.started
                       ? 0
                       : owed - wire->credit_between(c.started.time, c.ended).second;
            if (wire->over() > c.ended)
                check_drain_on(*wire, c, next_grant);
            else if (wire->over() < next_grant)
                owed = std::max(owed, credit_lost_with(*wire, c));
        }
        t_.require(owed <= 0, "truth", c, "succeeds without the credit that was left at a loss");
    }
    /// A further drain fetches up to the prefetch again.
    void check_fetch(call const& c)
    {
        auto const* const previous = last_order(c.started);
        auto const* const wire = steady_link(r_, link_, link_.open->ended, c.ended);
        if (!wire || !previous || previous->what != operation::drain || !previous->succeeded()
            || previous->ended > c.started || last_order(c.ended) != &c
            || is_asked(previous->started, c.ended))
            return;
        t_.require(wire->credit_between(c.started.time, c.ended).second
                       >= chosen_window(c.started) - possibly_held(*wire, c.started),
                   "prefetch", c, "does not fetch up to the prefetch");
    }
    /// The least credit for which `drain` still needs the peer's answer.
    int credit_lost_with(wire_link const& lost, call const& drain) const
    {
        auto const left = lost.credit_at(lost.over());
        auto added = 0;
        for (auto const* const c : link_.calls)
            if (c->what == operation::add_credit && c->started < drain.started
                && c->started > lost.over())
                added += static_cast<int>(c->amount);
        // A drain also writes credit that a smaller prefetch has taken back, which no loss
        // restores.
        if (has(operation::set_prefetch, drain.started))
            return 0;
        // An order that is not written yet can lower the credit, or change its kind.
        if (has(operation::drain, drain.started))
            return link_.plan->receives_presettled ? 0 : std::min(left, 1);
        return added > 0 ? added : left;
    }
    void check_drain_on(wire_link const& wire, call const& c, moment next_grant)
    {
        t_.require(wire.credit_at(c.ended) == 0 || next_grant < c.ended, "truth", c,
                   "succeeds before the peer's answer");
        t_.require(wire.credit_between(c.started.time, c.ended).first == 0, "truth", c,
                   "succeeds while the peer has credit");
        for (auto const* const d : wire.deliveries)
            t_.require(std::min(d->whole, d->aborted) < c.ended || d->begun > next_grant, "truth",
                       c, "succeeds before " + message_text(d->number));
        for (auto const at : wire.withdrawals)
            t_.require(at < c.started || at > c.ended || has(operation::set_prefetch, at), "truth",
                       c, "takes credit back");
    }

    void check_at_rest(wire_link const& wire)
    {
        auto const at = r_.checkpoint;
        auto const credit = wire.credit_at(at);
        if (auto const window = window_at(at); window > 0) {
            t_.require(credit <= window, "prefetch", *link_.open, "keeps too much credit");
            t_.require(2 * (window - credit - possibly_held(wire, at)) <= window, "prefetch",
                       *link_.open, "does not renew its credit");
            return;
        }
        if (chosen_window(at) > 0 && is_asked(last_order(at)->started, at)) {
            // If a buffered message has served the question, the drain is still in force, and a
            // loss restores the credit of the unread ones.
            auto const unread = std::ranges::count_if(
                all_, [&](arrivals::entry const& e) { return !e.use && e.wire->on != &wire; });
            t_.require(credit <= std::max(largest_window(at), static_cast<int>(unread)), "prefetch",
                       *link_.open, "keeps too much credit");
            return;
        }
        auto [since, added, before] = manual_credit();
        auto const used = std::ranges::count_if(all_, [&, from = since](arrivals::entry const& e) {
            return e.wire->begun > from && e.wire->begun < at && !e.wire->aborted
                   && (e.use || e.wire->on == &wire || (e.wire->is_presettled && e.wire->whole));
        });
        auto const total = credit + used;
        // A streamed delivery that is aborted may have been handed out.
        auto const aborted = std::ranges::count_if(all_, [&](arrivals::entry const& e) {
            return e.wire->aborted && link_.plan->reads_streams;
        });
        t_.require(total + aborted >= added + refunded_failures(wire)
                       && total <= added + before + lost_failures(wire),
                   "prefetch", *link_.open,
                   "has granted " + std::to_string(total) + " for " + std::to_string(added));
    }
    struct manual_grants {
        moment since;
        int added;
        int before;  ///< the most that was left from earlier
    };
    manual_grants manual_credit() const
    {
        manual_grants m{link_.open->started, 0, static_cast<int>(link_.plan->prefetch)};
        for (auto const* const c : link_.calls) {
            auto const amount = static_cast<int>(c->amount);
            if (c->what == operation::add_credit)
                m.added += amount;
            else if (c->what == operation::set_prefetch)
                m = {c->started, 0, m.added + m.before + amount};
            else if (c->what == operation::drain)
                m = {c->started, 0, m.added + m.before + refetched_by(*c)};
            if (c->what == operation::add_credit && m.added == amount)
                m.since = c->started;
        }
        // After a loss, unseen messages get their credit again.
        if (auto const* const order = last_order(r_.checkpoint);
            order && order->what == operation::drain && order->succeeded()
            && !is_lost_before(r_, &link_, r_.checkpoint))
            return {order->ended, 0, requested_after(order->started)};
        m.before += requested_after(link_.open->started);
        return m;
    }

    trial& t_;
    record const& r_;
    link_use const& link_;
    std::vector<arrivals::entry> const& all_;
};

}  // namespace sluice::test::overlap
