// Checks that a reconnect keeps what the application has set, and nothing of the previous peer.
// Whole frames and whole runs are compared, so a new option or member needs no check of its own.
#pragma once

#include "support/overlap/results.hpp"

#include <sluice/codec/value.hpp>

#include <optional>
#include <set>
#include <span>

namespace sluice::test::overlap {

inline std::string announcement_of(wire_endpoint const& e)
{
    return to_string(raw_value{e.announced});
}

/// With the same peer, each open, begin and attach repeats the first.
inline void check_reconnects(trial& t)
{
    auto const check = [&](auto const& uses) {
        for (auto const& use : uses) {
            auto const all = on_wire(t.r, &use);
            for (auto const* const later : all)
                if (later->announced != all.front()->announced)
                    t.fail("recovery", announcement_of(*all.front()) + " comes back as "
                                           + announcement_of(*later));
        }
    };
    check(t.r.connections);
    check(t.r.sessions);
    check(t.r.links);
    for (auto const& link : t.r.links) {
        // On Broker-J, a plain subscription comes back under a new name; see may_double_queue().
        if (t.r.peer.kind == engine::known_peer::broker_j && link.receives
            && link.plan->source == source_kind::plain)
            continue;
        auto const all = wire_links_of(t.r, link);
        for (auto const* const later : all)
            t.require(later->name == all.front()->name, "recovery", *link.open, "changes its name");
    }
    // The other checks would take such a loss, for example after a missed heartbeat, for an excuse.
    auto const is_disturbed = std::ranges::any_of(t.r.calls, [](call const& c) {
        return c.what == operation::cut || c.what == operation::close_by_peer;
    });
    for (auto const& connection : t.r.wire.connections)
        if (connection.loss && !connection.end_written && !is_disturbed)
            t.fail("isolation", "the peer drops a connection: " + connection.peer_condition);
}

/// Two programs that must behave alike from their `fail_over` on. The links of one come back after
/// work with another broker. Those of the other are new, and have the same settings.
class failover_twins {
public:
    /// @param p from generator::next_with_failover(), or simpler
    explicit failover_twins(program const& p) : restored{p}, fresh{p}
    {
        using enum operation;
        restored.reconnects = fresh.reconnects = true;
        if (p.tasks.empty())
            return;
        auto const& steps = p.tasks.front().steps;
        auto const middle = std::ranges::find(steps, fail_over, &step::what);
        auto& old = restored.tasks.front();
        auto& young = fresh.tasks.front();
        // A presettled message that has arrived rightly outlasts its link.
        old.receives_presettled = young.receives_presettled = false;
        // A timeout that is shorter than a round trip could never let the link come back.
        old.has_hasty_sender = young.has_hasty_sender = false;
        old.steps = {{open_receiver}};
        young.steps = {{fail_over}, {open_receiver}};
        for (auto const& s : std::span{steps.begin(), middle})
            if (fits_before_failover(s) && fits_prefetch(s, old))
                add(old, without_lasting_effect(s));
        take_settings(old, young);
        old.steps.insert(old.steps.end(), {rest, {fail_over}});
        auto const has_same_options = old.prefetch == young.prefetch;
        for (auto* const t : {&old, &young}) {
            t->steps.push_back(rest);
            for (auto const& s : std::span{middle, steps.end()})
                if (s.what != fail_over && (s.what != open_receiver || has_same_options)
                    && fits_prefetch(s, old))
                    add(*t, s);
        }
    }

    program restored;
    program fresh;

private:
    static constexpr step rest{.what = operation::pause, .amount = 50};

    /// The links have to stay. The application still gets a stream that the peer has aborted.
    static bool fits_before_failover(step const& s)
    {
        using enum operation;
        return s.what > open_sender && (s.what < stop_receiver || s.what > close_connection)
               && s.what != drop_receiver && s.what != drop_sender && s.what != abort_delivery;
    }
    /// An adaptive prefetch follows times, which differ between the two runs. So does the number of
    /// messages that a drain or a handler gets, and add() lets a receive take just one. A restored
    /// link fetches that one only when it is asked for, which a stall or an end would show.
    static bool fits_prefetch(step const& s, task const& t)
    {
        using enum operation;
        return !t.adapts
               || (s.what != drain && s.what != set_handler && s.what != add_credit
                   && s.what != set_prefetch && s.what != stall
                   && (s.what < stop_receiver || s.what > close_connection));
    }
    /// The backoff after the application's failures rightly goes on. A handler that accepts would
    /// start its work at different times in the two runs.
    static step without_lasting_effect(step s)
    {
        // RabbitMQ 3 takes no `modified`, so the task would drop that delivery too.
        if (s.how >= form::rejected && s.how <= form::thrown)
            s.how = form::released;
        if (s.how == form::accepting)
            s.how = form::plain;
        return s;
    }
    /// One call at a time, because the ids and timers of the two runs differ.
    static void add(task& to, step s)
    {
        s.awaits = true;
        if (to.adapts && s.what == operation::receive)
            s.how = form::plain;
        if (to.adapts && s.how == form::thrown)  // A prefetched message would overtake the retry.
            s.how = form::released;
        s.gives_up = giving_up::never;
        // The other client stays with the first broker, whose limits can slow it down.
        auto const ticks = s.what == operation::publish ? 24U : 6U;
        to.steps.insert(to.steps.end(), {s, {.what = operation::pause, .amount = ticks}});
    }
    /// Manual credit ends with a prefetch, because what is left of it depends on the work.
    /// credit_checks counts it across losses.
    static void take_settings(task& old, task& young)
    {
        using enum operation;
        auto is_manual = false;
        auto has_handler = false;
        for (auto const& s : old.steps) {
            if (s.what == set_handler || s.what == remove_handler)
                has_handler = s.what == set_handler;
            if (s.what != set_prefetch && s.what != add_credit && s.what != drain)
                continue;
            is_manual = s.what != set_prefetch;
            young.prefetch = std::max(s.amount, 1U);
        }
        if (is_manual)
            add(old, {.what = set_prefetch, .amount = young.prefetch});
        if (has_handler)
            young.steps.push_back({set_handler});
    }
};

inline std::string conduct_of(wire_link const& l)
{
    auto text = announcement_of(l) + '\n';
    for (auto const& change : l.credits)
        if (change.is_grant && l.receives)
            text += "    credit " + std::to_string(change.credit) + '\n';
    for (auto const* const d : l.deliveries)
        text += "    " + message_text(d->number) + (d->whole ? "" : ", not whole")
                + (d->aborted ? ", aborted" : "") + (d->is_presettled ? ", presettled" : "")
                + (d->posted_in || d->answered_in ? ", in a transaction" : "")
                + (l.is_control ? "" : ", digest " + std::to_string(d->digest)) + ": "
                + text_of(d->answer) + '\n';
    return text + (l.is_closed ? "    closed " : "    ") + l.own_condition + '\n';
}

/// Its credit decides which messages it has unseen, and which of them a returned one overtakes.
/// That leaves the outcomes of those that the task has settled.
inline std::string conduct_of_adaptive(record const& r, wire_link const& l)
{
    auto text = announcement_of(l) + '\n';
    for (auto const& use : r.deliveries)
        if (auto const& d = *r.wire.received.at(use.tag); d.on == &l)
            text += "    " + text_of(d.answer) + (d.answered_in ? ", in a transaction\n" : "\n");
    return text + (l.is_closed ? "    closed " : "    ") + l.own_condition + '\n';
}

/// All that the program and its last broker have seen since the failover, without times and ids.
/// @returns nothing if a broker has refused one of the first links
inline std::optional<std::string> conduct_after_failover(record const& r)
{
    auto const start = std::ranges::find(r.calls, operation::fail_over, &call::what);
    if (start == r.calls.end() || r.links.size() < 2 || r.links[0].open->code
        || r.links[1].open->code)
        return std::nullopt;
    // After a close, a stream can be read only if its frames happened to arrive together.
    auto const is_late_read = [](call const& c) {
        return c.what == operation::read && is_closed_before(c.link, c.started);
    };
    auto const adapts = r.plan.tasks.front().adapts;
    std::string text;
    for (auto c = start; c != r.calls.end(); ++c)
        if (step const& made = *c;
            has_result(c->what) && &*c != r.links[1].open && !is_late_read(*c))
            text += clauses_of(made) + " -> " + c->code.message() + ", " + text_of(c->outcome)
                    + (c->is_possible_duplicate ? ", possible duplicate\n" : "\n");
    for (auto const& d : r.deliveries)
        if (d.got > start->started)
            text += "has " + message_text(adapts ? std::nullopt : d.number) + ", "
                    + std::to_string(d.retries.size()) + " retries\n";
    auto const& connection = r.wire.connections.back();
    text += announcement_of(connection) + '\n';
    std::multiset<std::string> parts;  // A reconnect may restore them in another order.
    for (auto const& s : r.wire.sessions)
        if (s.parent == &connection)
            parts.insert(announcement_of(s) + '\n');
    for (auto const& l : r.wire.links)
        if (l.parent->parent == &connection)
            parts.insert(adapts && l.receives ? conduct_of_adaptive(r, l) : conduct_of(l));
    for (auto const& part : parts) text += part;
    return text;
}

}  // namespace sluice::test::overlap
