// Questions that the checks and their excuses ask of a record.
#pragma once

#include "record.hpp"

#include <functional>

namespace sluice::test::overlap {

inline bool is_drop(call const& c)
{
    return c.what >= operation::drop_receiver && c.what <= operation::drop_transaction;
}
inline bool is_refusal(outcome_kind kind)
{
    return kind == outcome_kind::rejected || kind == outcome_kind::released
           || kind == outcome_kind::modified;
}
/// Whether a send has reported what the peer said.
inline bool has_outcome(call const& c)
{
    return c.has_report
           && (!c.code || c.code == error::rejected || c.code == error::released
               || c.code == error::modified);
}
/// The peer has rejected, released or modified this send.
inline bool is_refused(call const& send)
{
    return send.peer != reply::accepts && has_outcome(send) && send.how != form::presettled;
}
inline bool is_aborted_stream(call const& c)
{
    return c.how == form::stream_aborted || c.how == form::stream_dropped;
}
inline bool has_found_empty(call const& c)
{
    return c.how == form::unless_empty && c.succeeded() && c.received == 0;
}
inline bool is_unsubscribed_before(link_use const& link, moment at)
{
    return std::ranges::any_of(link.ends, [&](call const* end) {
        return end->how == form::unsubscribing && end->started < at;
    });
}
inline endpoint_use const* connection_of(call const& c) { return c.session->parent; }
inline endpoint_use const* endpoint_of(call const& c) { return c.link ? c.link : c.session; }

inline bool has_timed_out(call const& c)
{
    return c.timeout && c.ended.time - c.started.time >= *c.timeout - c.clock_error;
}

/// Whether the program has ended `inner`, or something that contains it, with such a call.
inline bool any_end(endpoint_use const* inner, std::function<bool(call const&)> const& matches)
{
    for (; inner; inner = inner->parent)
        for (auto const* const end : inner->ends)
            if (matches(*end))
                return true;
    return false;
}
/// Dropping a handle does not count.
inline bool is_closed_before(endpoint_use const* inner, moment at)
{
    return any_end(inner, [&](call const& end) { return !is_drop(end) && end.started < at; });
}
inline bool is_ending_before(endpoint_use const* inner, moment at)
{
    return any_end(inner, [&](call const& end) { return end.started < at; });
}
/// A close with an error, or one that is given up, overtakes queued frames.
inline bool is_ended_abruptly(endpoint_use const* inner)
{
    return any_end(inner, [](call const& end) { return end.code || end.how == form::with_error; });
}

/// Its incarnations on the wire. `use` is a connection, session or link.
inline std::vector<wire_endpoint const*> on_wire(record const& r, endpoint_use const* use)
{
    std::vector<wire_endpoint const*> found;
    auto const collect = [&](auto const& all) {
        for (auto const& each : all)
            if (each.use == use->number)
                found.push_back(&each);
    };
    !use->parent           ? collect(r.wire.connections)
    : !use->parent->parent ? collect(r.wire.sessions)
                           : collect(r.wire.links);
    return found;
}
inline std::vector<wire_link const*> wire_links_of(record const& r, link_use const& use)
{
    std::vector<wire_link const*> found;
    for (auto const& each : r.wire.links)
        if (each.use == use.number)
            found.push_back(&each);
    return found;
}
/// The incarnation that was open all that time, or null.
inline wire_link const* steady_link(record const& r, link_use const& use, moment from, moment to)
{
    for (auto const& each : r.wire.links)
        if (each.use == use.number && each.is_open_throughout(from, to))
            return &each;
    return nullptr;
}

/// Whether the peer or the line has ended `inner`, or something that contains it, in such a way.
inline bool any_loss(record const& r, endpoint_use const* inner,
                     std::function<bool(wire_endpoint const&)> const& matches)
{
    for (; inner; inner = inner->parent)
        for (auto const* const each : on_wire(r, inner))
            if (each->loss && matches(*each))
                return true;
    return false;
}
inline bool is_lost_before(record const& r, endpoint_use const* inner, moment at)
{
    return any_loss(r, inner, [&](wire_endpoint const& lost) { return lost.end_read < at; });
}
/// Whether it was lost and not yet restored at some time in that span.
inline bool is_away_during(record const& r, endpoint_use const* use, moment from, moment to)
{
    return is_lost_before(r, use, to)
           && std::ranges::none_of(on_wire(r, use), [&](auto const* each) {
                  return each->open_read < from && each->over() > to;
              });
}

inline wire_endpoint const& connection_of(wire_link const& link) { return *link.parent->parent; }

inline wire_transaction const* on_wire(record const& r, transaction_use const& use)
{
    wire_transaction const* found = nullptr;
    for (auto const& t : r.wire.transactions)
        if (auto const& control = *t.declare->on;
            t.id == use.id && t.declare->answered < use.begin->ended
            && connection_of(control).use == connection_of(*use.begin)->number
            && control.parent->use.value_or(use.begin->session->number)
                   == use.begin->session->number)
            found = &t;
    return found;
}
/// A declare can show that an id is lost before the detach of its control link does.
inline bool is_lost_before(record const& r, transaction_use const& use, moment at)
{
    auto const* const t = on_wire(r, use);
    auto const* const lost = t ? t->declare->on->lost() : nullptr;
    auto const is_reused = [&](wire_transaction const& other) {
        return other.id == use.id && other.declare->answered > t->declare->answered
               && other.declare->answered < at;
    };
    return lost && (lost->end_read < at || std::ranges::any_of(r.wire.transactions, is_reused));
}

/// Frames that were encoded before its loss can meet a successor with its id, which must not
/// commit.
inline bool is_named_by(record const& r, transaction_use const& use, wire_transaction const* named)
{
    auto const* const own = on_wire(r, use);
    return named == own
           || (named && own && own->declare->on->lost() && named->id == own->id && !named->commit);
}

/// Every attempt to write a send's message.
inline std::vector<wire_delivery const*> transfers_of(record const& r, call const& send)
{
    std::vector<wire_delivery const*> found;
    for (auto const& d : r.wire.deliveries)
        if (d.number == send.message && !d.on->receives)
            found.push_back(&d);
    return found;
}

/// How many of its sender's earlier sends surely, and how many possibly, had no outcome at `at`.
inline std::pair<unsigned, unsigned> outstanding_before(record const& r, call const& c, moment at)
{
    std::pair<unsigned, unsigned> count{0, 0};
    for (auto const* const other : c.link->calls) {
        if (!is_send(other->what) || other->started >= c.started
            || other->code == error::queue_full)
            continue;
        auto const is_watched = other->has_report && !is_stream(other->how);
        count.first +=
            is_watched && other->ended > at && other->ended.time > at.time + r.lag() ? 1U : 0U;
        count.second += !other->has_report || other->ended > at ? 1U : 0U;
    }
    return count;
}

/// The step that has set the handler which `link` has at that moment, or null.
inline call const* handler_at(link_use const& link, moment at)
{
    call const* found = nullptr;
    for (auto const* const c : link.calls)
        if (c->started < at
            && (c->what == operation::set_handler || c->what == operation::remove_handler))
            found = c->what == operation::set_handler ? c : nullptr;
    return found;
}

/// When the application has learned that this send of a transaction has failed, or never.
inline moment when_failure_was_seen(call const& send)
{
    return is_refusal(send.outcome.kind) ? std::min(send.ended, send.failure_seen)
                                         : send.failure_seen;
}
inline bool has_failed(record const& r, call const& send)
{
    if (send.how != form::detached)
        return bool{when_failure_was_seen(send)};
    auto const transfers = transfers_of(r, send);
    auto const is_given_up = [&](call const& end) {
        return end.code && end.started < transfers.back()->answered;
    };
    // A session that has ended with an error discards its input. [2.5.4]
    auto const is_discarded = [](wire_delivery const& d) {
        auto const& session = *d.on->parent;
        return !session.own_condition.empty() && session.end_written < d.answered;
    };
    return transfers.empty() || transfers.back()->answer.kind != outcome_kind::accepted
           || is_discarded(*transfers.back()) || any_end(send.link, is_given_up)
           || (send.timeout
               && transfers.back()->answered.time - send.started.time >= *send.timeout);
}

}  // namespace sluice::test::overlap
