// Checks each send against the frames: its result, its outcome, its order and its timeout.
#pragma once

#include "support/overlap/results.hpp"

#include <utility>

namespace sluice::test::overlap {

inline bool must_be_durable(call const& c)
{
    auto const& sender = *c.link->plan;
    return sender.sends_durable
           || (!sender.sends_transient && c.how != form::presettled && c.message_format == 0);
}

/// Broker-J would refuse a presettled message in silence if it is in a transaction, or if it is
/// durable and the store is not. Only an outcome on the same attachment shows which store it has.
inline bool can_be_refused_in_silence(record const& r, call const& c, wire_delivery const& d)
{
    auto const shows_store = [&](wire_delivery const* earlier) {
        return earlier->is_durable && earlier->answer.kind == outcome_kind::accepted
               && earlier->answered < d.begun;
    };
    return r.peer.kind == engine::known_peer::broker_j && d.is_presettled
           && !c.link->plan->presettles_all
           && (c.transaction
               || (d.is_durable && std::ranges::none_of(d.on->deliveries, shows_store)));
}

inline void check_transfer(trial& t, call const& c, wire_delivery const& d)
{
    t.require(d.on->use == c.link->number, "truth", c, "uses another link");
    t.require(c.transaction ? is_named_by(t.r, *c.transaction, d.posted_in) : !d.posted_in, "truth",
              c, "names the wrong transaction");
    t.require(d.message_format == c.message_format && (c.tag.empty() || d.tag == c.tag),
              "integrity", c, "has the wrong tag or format");
    if (!d.whole)
        return;
    t.require(d.is_durable == must_be_durable(c), "integrity", c, "has the wrong header");
    t.require(!can_be_refused_in_silence(t.r, c, d), "truth", c, "would not notice a refusal");
    if (d.is_presettled != (c.how == form::presettled))
        t.require(!d.is_presettled && t.excuses(charge::outcome_asked, {&c}), "truth", c,
                  "has the wrong settle mode");
    if (auto const* const discharge = d.posted_in ? d.posted_in->discharge() : nullptr)
        t.require(d.whole < discharge->whole, "order", c, "follows the end of its transaction");
}

/// @param whole the attempts whose last frame was written
inline void check_send_result(trial& t, call const& c,
                              std::vector<wire_delivery const*> const& whole)
{
    auto const* const last = whole.empty() ? nullptr : whole.back();
    auto const is_written =
        c.code == error::outcome_unknown
        || (!c.code && c.outcome.kind == outcome_kind::none && c.how == form::presettled);
    if (is_written) {
        t.require(last || t.excuses(charge::lost_send, {&c}), "truth", c, "was never written");
        t.require(!c.code || !last || !last->is_presettled || c.is_possible_duplicate
                      || (is_ended_abruptly(c.link) && t.excuses(charge::lost_send, {&c})),
                  "truth", c, "needs no outcome");
    } else if (has_outcome(c)) {
        t.require(last && last->answered < c.ended, "truth", c,
                  "has an outcome that the peer has not given");
        if (last && c.how != form::pipelined)
            t.require(c.outcome == last->answer, "truth", c,
                      "reports " + text_of(c.outcome) + " for " + text_of(last->answer));
    } else if (last) {
        t.require(c.code == error::transaction_rolled_back && last->on->parent->lost()
                      && last->on->parent->over() < c.ended,
                  "truth", c, "was written, but reports: " + c.code.message());
    }
    if (!last)
        return;
    auto const done = last->is_presettled ? last->whole : last->answered;
    auto const may_ignore = [&](moment at) {
        return t.excuses(charge::ignored_answer, {.c = &c, .transfer = last, .at = at});
    };
    t.require(!t.is_late(c, done) || may_ignore(done), "progress", c, "completes late");
    if (last->answered.time < c.ended.time
        && last->answered.time < c.started.time + c.timeout.value_or(t.r.peer.timeout)
        && last->answered < c.cancelled)
        t.require(has_outcome(c) || may_ignore(last->answered), "truth", c, "ignores its outcome");
}

inline void check_repetitions(trial& t, call const& c,
                              std::vector<wire_delivery const*> const& whole)
{
    for (std::size_t i = 0; i + 1 < whole.size(); ++i)
        t.require(whole[i]->on->lost() && !whole[i]->answered && !whole[i]->is_presettled
                      && !c.transaction,
                  "truth", c, "is sent twice");
    for (auto const* const d : whole)
        t.require(d->digest == whole.front()->digest, "integrity", c, "changes when it is resent");
    if (has_outcome(c) && c.how != form::pipelined)
        t.require(c.is_possible_duplicate ? is_away_during(t.r, c.link, c.started, c.ended)
                                          : whole.size() < 2,
                  "truth", c, "has the wrong possible_duplicate()");
}

/// Whether a send has gone out with the first attach of a receiver that was opened before it. See
/// "Calls after the end of a receiver" in docs/guides/shutdown.md.
inline bool has_waited_for_open(record const& r, call const& send, moment begun)
{
    return std::ranges::any_of(r.links, [&](link_use const& l) {
        auto const attaches = wire_links_of(r, l);
        return l.receives && l.open->started < send.started && !attaches.empty()
               && connection_of(*l.open) == connection_of(send)
               && attaches.front()->open_written < begun
               && attaches.front()->open_written.time + r.lag() >= begun.time;
    });
}

/// Only a total_timeout runs without credit, and try_send() does not wait for it.
inline void check_wait_for_credit(trial& t, call const& c, wire_delivery const* first)
{
    auto const* const link = steady_link(t.r, *c.link, c.started, c.ended);
    if (!link)
        return;
    if (c.how == form::tried && link->credit_between(c.started.time, {0, {}}).second == 0
        && link->credit_at(c.started) == 0)
        t.require(!t.is_late(c, c.started)
                      || std::ranges::any_of(link->credits,
                                             [&](auto const& change) {
                                                 return change.at > c.started
                                                        && change.at.time
                                                               <= c.started.time + t.r.lag();
                                             }),
                  "truth", c, "waits for credit");
    if (c.how == form::tried && first && first->on == link && link->withdrawals.empty())
        t.require(link->credit_between(c.started.time + t.r.lag(), first->begun).first > 0
                      || first->begun.time <= c.started.time + t.r.lag()
                      || has_waited_for_open(t.r, c, first->begun),
                  "truth", c, "waits for credit");
    if (!c.timeout || c.gives_up == giving_up::times_out)
        return;
    // A pipeline reports a timeout only at its flush.
    auto const earliest = c.how == form::pipelined ? c.started.time + *c.timeout : c.ended.time;
    if (c.code == error::timed_out && (!first || first->begun > c.ended))
        t.require(link->credit_between(earliest - t.r.lag(), c.ended).second > 0, "truth", c,
                  "times out while it waits for credit");
    if (first)
        t.require(!t.is_late(c, {0, std::max(first->begun.time, c.awaited.time) + *c.timeout}),
                  "progress", c, "outlasts its link's timeout");
}

inline void check_send(trial& t, call const& c)
{
    auto const transfers = transfers_of(t.r, c);
    std::vector<wire_delivery const*> whole;
    for (auto const* const d : transfers) {
        check_transfer(t, c, *d);
        if (d->whole)
            whole.push_back(d);
    }
    t.require(whole.empty() || !is_aborted_stream(c), "truth", c, "is written whole");
    check_repetitions(t, c, whole);
    if (!c.has_report || !c.ended)
        return;
    check_send_result(t, c, whole);
    check_wait_for_credit(t, c, transfers.empty() ? nullptr : transfers.front());
}

inline void check_sender_counters(trial& t, link_use const& link)
{
    std::uint64_t accepted = 0;
    for (auto const* const c : link.calls) {
        if (!c->has_report || c->how == form::pipelined)
            return;
        accepted += is_send(c->what) && c->outcome.kind == outcome_kind::accepted ? 1U : 0U;
    }
    t.require(link.counted_accepted == accepted && link.counted_unsettled == 0, "truth", *link.open,
              "has wrong counters");
}

inline void check_sends(trial& t)
{
    for (auto const& c : t.r.calls)
        if (is_send(c.what))
            check_send(t, c);
    for (auto const& link : t.r.links)
        if (!link.receives && link.has_final_state)
            check_sender_counters(t, link);
    for (auto const& link : t.r.wire.links) {
        std::optional<std::size_t> previous;
        for (auto const* const d : link.deliveries)
            if (!link.receives && d->number && std::exchange(previous, d->number) >= d->number)
                t.fail("order", message_text(d->number) + " is sent after a later one");
    }
}

}  // namespace sluice::test::overlap
