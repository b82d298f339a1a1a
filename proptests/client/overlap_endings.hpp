// Checks opens and ends against the frames, and the order between a receiver's end and later calls.
#pragma once

#include "support/overlap/results.hpp"

namespace sluice::test::overlap {

/// @param of the connection, session or link that `end` ends
inline void check_end(trial& t, endpoint_use const& of, call const& end)
{
    auto const incarnations = on_wire(t.r, &of);
    if (is_drop(end) || !end.ended || incarnations.empty())
        return;
    auto const& wire = *incarnations.back();
    t.require(std::min(wire.left(), wire.over()) < t.r.checkpoint, "truth", end, "leaves it open");
    auto const is_alone = !any_end(&of, [&](call const& other) {
        return &other != &end && !is_drop(other) && other.started < end.ended;
    });
    if (end.code || !is_alone || !wire.is_open_throughout(end.started, end.started)
        || is_lost_before(t.r, &of, end.ended))
        return;
    t.require(wire.end_read < end.ended, "truth", end, "succeeds before the peer's answer");
    auto const looks_up =
        end.how == form::unsubscribing && t.r.peer.kind == engine::known_peer::artemis;
    t.require(looks_up || !t.is_late(end, wire.end_read), "progress", end, "completes late");
    if (end.how == form::with_error)
        t.require(wire.own_condition == own_condition, "truth", end,
                  "does not tell the peer its error");
}

inline void check_link(trial& t, link_use const& link)
{
    auto const incarnations = wire_links_of(t.r, link);
    auto const& open = *link.open;
    if (open.succeeded())
        t.require((!incarnations.empty() && incarnations.front()->open_read < open.ended)
                      || is_lost_before(t.r, &link, open.ended),
                  "truth", open, "succeeds before the peer's answer");
    for (auto const* const wire : incarnations) {
        t.require(std::min(wire->left(), wire->over()) < (open.code ? t.r.checkpoint : t.r.cleared),
                  "truth", open, "leaves its link attached");
        if (wire->end_written < wire->over() && open.succeeded() && link.receives)
            t.require(is_ending_before(&link, wire->end_written), "isolation", open,
                      "is detached unasked");
        t.require(wire->own_condition.empty() || wire->own_condition == own_condition
                      || (t.r.peer.kind == engine::known_peer::broker_j && link.receives
                          && link.plan->source == source_kind::durable),
                  "truth", open, "is detached with an error that the program has not given");
        if (!link.receives || link.plan->source != source_kind::durable
            || !(wire->end_written < wire->over()))
            continue;
        t.require(!wire->is_closed || is_unsubscribed_before(link, wire->end_written), "truth",
                  open, "has its durable subscription deleted");
    }
}

/// When a receiver has begun to count as ending. See docs/guides/shutdown.md.
inline moment ending_since(record const& r, link_use const& link)
{
    auto since = moment{};
    any_end(&link, [&](call const& end) {
        since = std::min(since, end.started);
        return false;
    });
    for (auto const& d : r.deliveries) {
        if (d.from != &link)
            continue;
        since = std::max({since, d.settlement->started, d.read ? d.read->ended : d.got});
        if (auto const* const in = d.settlement->transaction) {
            // After a timeout it is still open, and its late answer can need the receiver.
            auto const is_ending =
                in->end
                && !(in->end->code == error::transaction_in_doubt && has_timed_out(*in->end));
            since = std::max(since, is_ending ? in->end->started : moment{});
        }
    }
    return since;
}

inline bool share_a_source(link_use const& a, link_use const& b)
{
    if (!a.plan->subscribes() || !b.plan->subscribes())
        return !a.plan->subscribes() && !b.plan->subscribes();
    return a.plan->source == b.plan->source
           && (a.plan->source == source_kind::shared
               || (a.plan == b.plan && a.plan->has_link_name()));
}

/// So it gets the returned messages first.
inline void check_successor(trial& t, link_use const& next, wire_link const& attach)
{
    for (auto const& previous : t.r.links) {
        if (&previous == &next || !previous.receives || !previous.open->succeeded()
            || !share_a_source(previous, next) || previous.open->ended > next.open->started)
            continue;
        auto const since = ending_since(t.r, previous);
        auto const incarnations = wire_links_of(t.r, previous);
        if (since > next.open->started || incarnations.empty())
            continue;
        auto const& wire = *incarnations.back();
        auto const gone =
            &connection_of(wire) == &connection_of(attach) ? wire.left() : wire.over();
        if (gone > attach.open_written
            && !t.excuses(charge::overtaking_open, {next.open, &previous}))
            t.fail("order", text_of(*next.open) + " passes the end of link "
                                + std::to_string(previous.number));
    }
}

/// So a subscriber that had to wait misses nothing.
inline void check_later_sends(trial& t, link_use const& subscriber, wire_link const& attach)
{
    auto const& open = *subscriber.open;
    auto const has_predecessor = std::ranges::any_of(t.r.links, [&](link_use const& l) {
        return l.receives && l.number < subscriber.number && share_a_source(l, subscriber)
               && (l.open->code || is_ending_before(&l, attach.open_written));
    });
    if (!has_predecessor || attach.open_written.time <= open.started.time + t.r.lag())
        return;
    for (auto const& c : t.r.calls) {
        if (!is_send(c.what) || c.started < open.started || connection_of(c) != connection_of(open)
            || t.r.messages.at(c.message).address != t.r.topic)
            continue;
        auto const transfers = transfers_of(t.r, c);
        if (!transfers.empty() && transfers.front()->whole < attach.open_written
            && !t.excuses(charge::overtaking_send,
                          {.c = &c, .link = &subscriber, .at = attach.open_written}))
            t.fail("order", text_of(c) + " passes the subscriber of link "
                                + std::to_string(subscriber.number));
    }
}

inline void check_endings(trial& t)
{
    auto const check_ends = [&](auto const& all) {
        for (auto const& each : all)
            for (auto const* const end : each.ends) check_end(t, each, *end);
    };
    check_ends(t.r.connections);
    check_ends(t.r.sessions);
    check_ends(t.r.links);
    for (auto const& link : t.r.links) {
        check_link(t, link);
        auto const incarnations = wire_links_of(t.r, link);
        if (!link.receives || !link.open->succeeded() || incarnations.empty())
            continue;
        check_successor(t, link, *incarnations.front());
        if (link.plan->subscribes())
            check_later_sends(t, link, *incarnations.front());
    }
}

}  // namespace sluice::test::overlap
