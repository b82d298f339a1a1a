// The exceptions to the checks of overlapping calls. A check says when its promise applies; only a
// row of this table lets it pass when the promise is then broken.
#pragma once

#include "facts.hpp"

#include <array>
#include <iomanip>
#include <ostream>

namespace sluice::test::overlap {

enum class charge : std::uint8_t {
    failure,          ///< a call has failed
    lost_outcome,     ///< a settlement has not reached the peer
    half_commit,      ///< a commit has succeeded without one of its accepts
    lost_send,        ///< a send was written, as the client reports, but has not arrived
    outcome_asked,    ///< a presettled send has gone out unsettled
    over_prefetch,    ///< a receiver has granted one message too many
    not_released,     ///< an unseen message was left to its receiver's end
    overtaking_open,  ///< a receiver has attached before its predecessor had ended
    overtaking_send,  ///< a send has passed the attach of an earlier subscriber
    lost_message,     ///< a message is neither accepted nor in its queue
    locks,            ///< a connection has to close before its messages return
    ignored_answer,   ///< a send or commit has not completed with its last frame or its outcome
    needless_doubt,   ///< a begin or commit was not written, but reports an unknown result
    missed_message,   ///< a handler or receive has not got a message that had arrived
    long_wait,        ///< a call has ended by a timer
};

/// What a charge is about. Each kind has the members that its excuses read.
struct suspect {
    call const* c = nullptr;
    link_use const* link = nullptr;  ///< a receiver that is not the call's
    endpoint_use const* connection = nullptr;
    wire_delivery const* transfer = nullptr;
    moment at{};
};

namespace condition_of {

using engine::known_peer;

inline bool is_rolled_back(call const& c) { return c.code == error::transaction_rolled_back; }
inline bool is_failed_commit(call const& c)
{
    return c.what == operation::commit
           && (is_rolled_back(c) || c.code == error::transaction_in_doubt);
}
/// The error of a call that has written its request, or of a commit. The wire tells which is right.
inline bool is_unanswered(call const& c)
{
    return is_failed_commit(c)
           || ((is_send(c.what) || c.what == operation::begin) && c.code == error::outcome_unknown);
}
inline bool is_stale(call const& c) { return c.delivery && c.code == error::stale_delivery; }
inline bool is_ending(call const& c)
{
    return c.what == operation::rollback
           || (c.what >= operation::stop_receiver && c.what <= operation::close_connection);
}
inline bool any_part(call const& c, std::function<bool(call const&)> const& matches)
{
    return c.what == operation::commit && is_rolled_back(c)
           && std::ranges::any_of(c.transaction->parts,
                                  [&](call const* part) { return matches(*part); });
}
inline bool any_call(record const& r, std::function<bool(call const&)> const& matches)
{
    return std::ranges::any_of(r.calls, matches);
}
inline bool has_ended_subscription(record const& r, moment before, source_kind least)
{
    return std::ranges::any_of(r.links, [&](link_use const& l) {
        return l.receives && l.plan->source >= least
               && (is_ending_before(&l, before) || (l.open->code && l.open->started < before));
    });
}

inline bool aborts_by_detach(record const& r)
{
    return r.peer.kind == known_peer::activemq_classic || r.peer.kind == known_peer::artemis;
}
/// A sender that is detached in place of an abort has its own timeout to come back.
inline bool may_time_out_at_reattach(record const& r, link_use const& sender, moment by)
{
    return aborts_by_detach(r) && sender.timeout != r.peer.timeout
           && std::ranges::any_of(r.wire.deliveries, [&](wire_delivery const& d) {
                  return d.on->use == sender.number && !d.on->receives && !d.whole
                         && d.begun.time + sender.timeout <= by.time;
              });
}

// ---- failure

inline bool cancelled(record const&, suspect const& s)
{
    auto const& c = *s.c;
    if (!c.cancelled)
        return false;
    if (is_unanswered(c))
        return c.gives_up != giving_up::cancels_if_harmless;
    return c.code == error::operation_aborted && c.what != operation::commit;
}
inline bool timed_out(record const&, suspect const& s)
{
    auto const& c = *s.c;
    return has_timed_out(c)
           && (is_unanswered(c) || (c.code == error::timed_out && c.what != operation::commit));
}
inline bool other_stop_given_up(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.what == operation::stop_receiver
           && std::ranges::any_of(c.link->ends, [&](call const* other) {
                  return other->code == c.code && other->started < c.ended
                         && c.started < other->ended
                         && (timed_out(r, {other}) || cancelled(r, {other}));
              });
}
inline bool control_link_timed_out(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.what == operation::begin && c.code == error::timed_out
           && any_call(r, [&](call const& first) {
                  return first.what == c.what && first.session == c.session && first.code == c.code
                         && has_timed_out(first) && first.ended > c.started;
              });
}
inline bool closed(record const&, suspect const& s)
{
    auto const& c = *s.c;
    auto const is_cause = c.link && c.link->receives ? is_ending_before(c.link, c.ended)
                                                     : is_closed_before(endpoint_of(c), c.ended);
    return is_cause && !is_ending(c)
           && (is_unanswered(c)
               || (c.code == error::closed_locally && c.what != operation::commit));
}
inline bool stale(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    if (!is_stale(c))
        return false;
    auto const is_over = any_end(c.link, [&](call const& end) {
        return end.started < c.ended && !is_drop(end)
               && (end.what != operation::stop_receiver || end.code
                   || end.started < c.delivery->got);
    });
    auto const arrival = r.wire.received.find(c.delivery->tag);
    return is_over
           || (arrival != r.wire.received.end() && arrival->second->on->lost()
               && arrival->second->on->over() < c.ended);
}
inline bool lost(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    auto const is_final = !r.plan.reconnects || is_closed_before(endpoint_of(c), c.ended)
                          || (c.link && c.link->receives && is_ending_before(c.link, c.ended));
    return is_final && !is_ending(c) && any_loss(r, endpoint_of(c), [&](wire_endpoint const& e) {
               return e.end_read < c.ended
                      && (is_unanswered(c) || (c.code == *e.loss && c.what != operation::commit));
           });
}
inline bool stream_lost(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return is_stream(c.how) && is_away_during(r, c.link, c.started, c.ended)
           && (is_unanswered(c) || c.code == error::connection_lost
               || c.code == error::link_detached_by_peer);
}
inline bool send_of_transaction_lost(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.what == operation::post && is_away_during(r, c.link, c.started, c.ended)
           && (is_unanswered(c) || is_rolled_back(c));
}
inline bool transaction_lost(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.transaction && c.what != operation::rollback
           && (is_rolled_back(c) || is_failed_commit(c))
           && (is_lost_before(r, *c.transaction, c.ended)
               || is_closed_before(c.transaction->begin->session, c.ended)
               || any_part(c, [&](call const& part) {
                      return part.what == operation::post && is_rolled_back(part)
                             && is_away_during(r, part.link, part.started, part.ended);
                  }));
}
inline bool begin_lost(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    if (c.what != operation::begin)
        return false;
    auto const is_explained = [&](wire_endpoint const& lost) {
        return lost.end_read < c.ended && lost.end_read.time + r.lag() >= c.started.time
               && (is_unanswered(c) || c.code == *lost.loss
                   || (!lost.parent && c.code == error::connection_lost));
    };
    return any_loss(r, c.session, is_explained)
           || std::ranges::any_of(r.wire.links, [&](wire_link const& l) {
                  auto const* const lost = l.lost();
                  return l.is_control && lost && connection_of(l).use == connection_of(c)->number
                         && l.parent->use.value_or(c.session->number) == c.session->number
                         && is_explained(*lost);
              });
}
inline bool begin_refused(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.what == operation::begin && c.code == error::rejected
           && std::ranges::any_of(r.wire.deliveries, [&](wire_delivery const& d) {
                  return d.on->is_control && d.answer.kind == outcome_kind::rejected
                         && d.begun > c.started && d.answered < c.ended;
              });
}
inline bool commit_refused(record const& r, suspect const& s)
{
    auto const* const t = is_failed_commit(*s.c) ? on_wire(r, *s.c->transaction) : nullptr;
    return t && t->commit && t->commit->answered < s.c->ended
           && t->commit->answer.kind
                  == (is_rolled_back(*s.c) ? outcome_kind::rejected : outcome_kind::modified);
}
inline bool send_after_transaction(record const&, suspect const& s)
{
    auto const& c = *s.c;
    auto const* const end = c.what == operation::post ? c.transaction->end : nullptr;
    if (!end || end->started > c.ended)
        return false;
    if (end->what != operation::commit)
        return is_rolled_back(c);
    return (is_rolled_back(c) && end->code)
           || (c.code == error::invalid_state && end->started < c.started);
}
/// An abrupt close that precedes the program's abort fails the stream with the same code.
inline bool is_aborted_by_program(call const& send)
{
    return is_aborted_stream(send) && send.code == error::operation_aborted
           && !any_end(send.link, [&](call const& end) {
                  return (end.code || end.how == form::with_error) && end.started < send.awaited;
              });
}
inline bool unseen_failure(record const& r, suspect const& s)
{
    return any_part(*s.c, [&](call const& part) {
        return is_send(part.what) && has_failed(r, part)
               && when_failure_was_seen(part) > s.c->started && !is_aborted_by_program(part);
    });
}
inline bool dropped_stream_failed(record const& r, suspect const& s)
{
    return any_part(*s.c, [&](call const& part) {
        return part.how == form::stream_dropped
               && (has_timed_out(part) || is_closed_before(part.link, part.ended)
                   || may_time_out_at_reattach(r, *part.link, part.ended)
                   || is_lost_before(r, part.link, part.ended));
    });
}
inline bool refused_send(record const&, suspect const& s)
{
    return any_part(*s.c, [](call const& part) {
        return is_send(part.what)
               && (part.peer != reply::accepts || part.outcome.kind == outcome_kind::rejected);
    });
}
/// A transaction of another session has sent on the session of one of its accepts.
inline bool shared_session_on_classic(record const& r, suspect const& s)
{
    auto const& commit = *s.c;
    return r.peer.kind == known_peer::activemq_classic && any_part(commit, [&](call const& part) {
               return part.delivery && any_call(r, [&](call const& post) {
                          return post.what == operation::post && post.session == part.session
                                 && post.transaction->begin->session != commit.session
                                 && post.started < commit.ended;
                      });
           });
}
/// Before its link was lost, the peer has answered a send of the transaction that followed it.
inline bool is_known_to_be_enlisted(record const& r, call const& settlement)
{
    auto const arrival = r.wire.received.find(settlement.delivery->tag);
    if (arrival == r.wire.received.end() || r.peer.kind == known_peer::activemq_classic
        || (r.peer.kind == known_peer::broker_j && settlement.link->plan->settles_second))
        return false;
    auto const& d = *arrival->second;
    return d.answered_in && std::ranges::any_of(r.wire.deliveries, [&](wire_delivery const& send) {
               return send.posted_in == d.answered_in && send.begun > d.answered
                      && send.answered < d.on->over();
           });
}
inline bool settled_after_end(record const& r, suspect const& s)
{
    return any_part(*s.c, [&](call const& part) {
        return part.delivery
               && ((is_lost_before(r, part.link, s.c->ended) && !is_known_to_be_enlisted(r, part))
                   || any_end(part.link, [&](call const& end) {
                          auto const is_first =
                              end.started < part.started && !is_drop(end)
                              && (end.what != operation::stop_receiver || end.code);
                          return is_first || (end.code && end.started < s.c->ended);
                      }));
    });
}
inline bool stop_awaits_commit(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return r.peer.kind == known_peer::broker_j && c.what == operation::stop_receiver
           && c.code == error::timed_out && c.link->plan->settles_second
           && any_call(r, [&](call const& part) {
                  return part.what == operation::settle_in_transaction && part.link == c.link
                         && (!part.transaction->end || c.ended < part.transaction->end->ended);
              });
}
inline bool end_undoes_accept(record const& r, suspect const& s)
{
    auto const ends_with_error = [&](call const& part) {
        return any_end(part.session, [&](call const& end) {
            return end.how == form::with_error && end.started < s.c->ended;
        });
    };
    return any_part(*s.c, [&](call const& part) {
        return part.delivery && is_closed_before(part.link, s.c->ended)
               && (r.peer.kind == known_peer::activemq_classic || ends_with_error(part)
                   || (r.peer.kind == known_peer::broker_j && part.link->plan->settles_second));
    });
}
inline bool subscription_ended_on_broker_j(record const& r, suspect const& s)
{
    return r.peer.kind == known_peer::broker_j && !r.peer.is_simulated
           && any_part(*s.c, [&](call const& part) {
                  if (part.delivery)
                      return part.link->plan->subscribes()
                             && is_closed_before(part.link, s.c->ended);
                  return r.messages.at(part.message).address == r.topic
                         && has_ended_subscription(r, s.c->ended, source_kind::plain);
              });
}
inline bool shared_subscription_ending(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return !r.peer.is_simulated
           && (r.peer.kind == known_peer::broker_j || r.peer.kind == known_peer::artemis)
           && c.what == operation::open_receiver && c.link->plan->source == source_kind::shared
           && (c.code == error::link_refused || c.code == error::link_detached_by_peer)
           && std::ranges::any_of(r.links, [&](link_use const& l) {
                  return &l != c.link && l.receives && l.plan->source == source_kind::shared
                         && (is_ending_before(&l, c.ended)
                             || (l.open->code && l.open->started < c.ended));
              });
}
inline bool no_credit(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    if (c.how != form::tried || c.code != error::no_credit)
        return false;
    auto const* const link = steady_link(r, *c.link, c.started, c.ended);
    auto const waiting = std::ranges::count_if(c.link->calls, [&](call const* other) {
        if (!is_send(other->what) || other->started >= c.started)
            return false;
        auto const transfers = transfers_of(r, *other);
        return transfers.empty() ? !other->has_report || other->ended > c.started
                                 : !(transfers.back()->whole < c.started);
    });
    auto const reattaches =
        link && aborts_by_detach(r) && std::ranges::any_of(link->deliveries, [&](auto const* d) {
            return d->begun < c.ended && !d->whole;
        });
    return !link || reattaches || r.plan.has_small_windows
           || link->credit_between(c.started.time, c.ended).first <= waiting;
}
inline bool queue_full(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return is_send(c.what) && c.code == error::queue_full && c.link->plan->limits_sends
           && outstanding_before(r, c, c.started).second >= task::small_limit;
}
inline bool unread_stream(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    if (c.what != operation::read)
        return false;
    if (c.code == error::already_settled)
        return c.delivery->settlement && c.delivery->settlement->started < c.ended;
    auto const arrival = r.wire.received.find(c.delivery->tag);
    if (arrival == r.wire.received.end())
        return false;
    auto const* const lost = arrival->second->on->lost();
    return (c.code == error::delivery_aborted && arrival->second->aborted < c.ended)
           || (lost && lost->end_read < c.ended && c.code == *lost->loss);
}

inline bool peer_has_lost_transaction(record const&, suspect const& s)
{
    return s.c->what == operation::post && s.c->code == error::rejected
           && s.c->outcome.condition == "amqp:transaction:unknown-id";
}

/// The client cannot tell an end that crosses its attach from one that answers it.
inline bool session_end_refuses_open(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.link && c.link->open == &c && c.code == error::session_ended_by_peer
           && std::ranges::none_of(wire_links_of(r, *c.link),
                                   [](wire_link const* l) { return bool{l->open_read}; })
           && any_loss(r, c.session, [&](wire_endpoint const& e) {
                  return e.parent && e.end_read > c.started && e.end_read < c.ended;
              });
}

inline bool aborted_by_close(record const&, suspect const& s)
{
    auto const& c = *s.c;
    return is_send(c.what) && c.code == error::operation_aborted
           && any_end(c.link, [&](call const& end) {
                  return end.started < c.ended && (end.code || end.how == form::with_error);
              });
}

inline bool reattach_timed_out(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.link && (c.code == error::timed_out || is_unanswered(c))
           && may_time_out_at_reattach(r, *c.link, c.ended);
}

/// Each drain has its link's timeout.
inline bool question_timed_out(record const&, suspect const& s)
{
    auto const& c = *s.c;
    return c.how == form::unless_empty && c.code == error::timed_out
           && c.ended.time - c.started.time >= c.link->timeout - c.clock_error;
}
inline bool unsubscribe_unconfirmed(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    if (c.how != form::unsubscribing)
        return false;
    if (c.code == error::precondition_failed)
        return c.leaves_subscription && c.peer == reply::rejects;
    auto const is_closed = any_end(c.link, [&](call const& end) {
        return &end != &c && !is_drop(end) && end.started < c.ended;
    });
    return (is_closed && c.code == error::link_not_attached)
           || any_loss(r, c.link, [&](wire_endpoint const& e) {
                  return e.end_read < c.ended
                         && (c.code == *e.loss || c.code == error::link_not_attached);
              });
}

// ---- the others

inline bool unsubscribed(record const& r, suspect const& s)
{
    return is_unsubscribed_before(*s.link, {})
           && std::ranges::any_of(wire_links_of(r, *s.link), &wire_link::is_closed);
}

/// A send that had credit may have been encoded, although the wire does not show it.
inline bool link_lost(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    auto const transfers = transfers_of(r, c);
    return std::ranges::any_of(wire_links_of(r, *c.link), [&](wire_link const* l) {
        auto const had_credit =
            l->over().time >= c.started.time
            && l->credit_between(c.started.time, std::min(l->over(), c.ended)).second > 0;
        return l->lost()
               && (had_credit || std::ranges::count(transfers, l, &wire_delivery::on) > 0);
    });
}
inline bool delivery_lost(record const& r, suspect const& s)
{
    auto const arrival = r.wire.received.find(s.c->delivery->tag);
    return arrival != r.wire.received.end() && arrival->second->on->lost();
}
inline bool ended_abruptly(record const&, suspect const& s)
{
    return is_ended_abruptly(s.link ? s.link : s.c->link);
}
inline bool settled_after_close(record const&, suspect const& s)
{
    auto const& c = *s.c;
    auto const given =
        std::max(c.started, c.delivery->read && c.outcome.kind != outcome_kind::accepted
                                ? c.delivery->read->ended
                                : c.started);
    return any_end(c.link, [&](call const& end) {
        return end.started < given && !is_drop(end)
               && (end.what != operation::stop_receiver || end.started < c.delivery->got);
    });
}
inline bool left_on_artemis(record const& r, suspect const& s)
{
    return r.peer.kind == known_peer::artemis
           && (!s.c || (s.c->how == form::dropped && is_ending_before(s.c->link, {})));
}
inline bool deferred_outcome_returns(record const& r, suspect const& s)
{
    auto const& c = *s.c;
    return c.transaction && c.outcome.kind != outcome_kind::accepted
           && r.peer.kind != known_peer::sluice && r.peer.kind != known_peer::unknown
           && is_closed_before(c.link, c.transaction->end->ended);
}
inline bool needs_outcome_on_broker_j(record const& r, suspect const& s)
{
    return r.peer.kind == known_peer::broker_j
           && (s.c->transaction || s.c->link->plan->sends_durable);
}
inline bool subscription_ends_too(record const& r, suspect const& s)
{
    return s.link->plan->source == source_kind::plain
           || (s.link->plan->source == source_kind::durable && unsubscribed(r, s));
}
/// Only a known broker is stopped first, so that nothing crosses the end.
inline bool crossed_end_on_unknown_peer(record const& r, suspect const& s)
{
    return r.peer.kind == known_peer::unknown && (!s.at || is_ending_before(s.link, s.at));
}
inline bool receiver_lost(record const& r, suspect const& s)
{
    return is_lost_before(r, s.link, s.at);
}
inline bool send_shortens_wait(record const& r, suspect const& s)
{
    auto const& open = *s.c;
    return connection_of(open) != s.link->parent->parent && any_call(r, [&](call const& c) {
               return is_send(c.what) && c.gives_up == giving_up::times_out
                      && connection_of(c) == connection_of(open) && c.ended > open.started
                      && c.started < open.ended;
           });
}
inline bool short_open(record const&, suspect const& s)
{
    return s.c->timeout && connection_of(*s.c) != s.link->parent->parent;
}
inline bool commit_waits(record const& r, link_use const& receiver, call const& open)
{
    return std::ranges::any_of(r.transactions, [&](transaction_use const& t) {
        auto const has = [&](auto matches) { return std::ranges::any_of(t.parts, matches); };
        return has([&](call const* part) { return part->link == &receiver; }) && t.end
               && t.end->what == operation::commit && has([&](call const* part) {
                      return is_send(part->what)
                             && (!part->has_report || part->ended > open.started);
                  });
    });
}
inline bool commit_needs_send(record const& r, suspect const& s)
{
    return commit_waits(r, *s.link, *s.c);
}
inline bool commit_passes_subscriber(record const& r, suspect const& s)
{
    return std::ranges::any_of(r.links, [&](link_use const& l) {
        return l.receives && commit_waits(r, l, *s.link->open);
    });
}
inline bool subscription_keeps_messages(record const& r, suspect const& s)
{
    return s.link->plan->source == source_kind::durable
           && std::ranges::any_of(r.links, [&](link_use const& l) {
                  return l.receives && l.plan == s.link->plan && l.number < s.link->number;
              });
}
inline bool presettled_receiver(record const&, suspect const& s)
{
    return s.link->plan->receives_presettled;
}
inline bool is_locking(record const& r)
{
    return r.peer.kind != known_peer::sluice && r.peer.kind != known_peer::unknown;
}
inline bool end_given_up(record const& r, suspect const& s)
{
    return is_locking(r) && any_call(r, [&](call const& c) {
               return c.what == operation::end_session && (c.code || c.how == form::with_error)
                      && connection_of(c) == s.connection;
           });
}
inline bool control_link_ended_by_peer(record const& r, suspect const& s)
{
    return is_locking(r) && std::ranges::any_of(r.wire.links, [&](wire_link const& l) {
               return l.is_control && l.lost() && l.lost()->parent
                      && connection_of(l).use == s.connection->number;
           });
}

inline bool detached_on_classic(record const& r, suspect const& s)
{
    return r.peer.kind == known_peer::activemq_classic
           && wire_links_of(r, *s.link).back()->end_written;
}

/// The peer's detach or end has crossed both the accept and the commit. The wire shows a commit a
/// little after the client has encoded it.
inline bool detach_crossed_commit(record const& r, suspect const& s)
{
    auto const arrival = r.wire.received.find(s.c->delivery->tag);
    if (arrival == r.wire.received.end())
        return false;
    auto const& d = *arrival->second;
    auto const read = d.on->over();
    if (!d.answered_in || !d.on->lost() || !d.on->lost()->parent
        || read < s.c->transaction->end->started)
        return false;
    auto const* const commit = d.answered_in->commit;
    return !commit
           || commit->begun.time - read.time
                  <= r.lag() + r.stalled_between(read.time, commit->begun.time);
}

/// An adaptive prefetch counts a message only from its last frame. The wire shows a grant a little
/// after the client has encoded it. After a loss, the next link's first grants restore that credit.
inline bool message_still_arriving(record const& r, suspect const& s)
{
    auto const is_first_grant = [&](wire_link const* l) {
        auto const first = std::ranges::find(l->credits, true, &wire_link::credit_change::is_grant);
        return first != l->credits.end() && first->at.time == s.at.time;
    };
    auto const links = wire_links_of(r, *s.link);
    auto const is_restored = std::ranges::any_of(links, is_first_grant);
    auto const was_arriving = [&](wire_delivery const* d) {
        auto const end = std::min(d->whole, d->aborted);
        return d->begun < s.at && d->begun < end
               && (is_restored || s.at < end
                   || s.at.time - end.time <= r.lag() + r.stalled_between(end.time, s.at.time));
    };
    return s.link->plan->adapts && r.plan.has_long_messages
           && std::ranges::any_of(links, [&](wire_link const* l) {
                  return std::ranges::any_of(l->deliveries, was_arriving);
              });
}

/// The client ignores input once it has encoded its end, which the wire shows a little later.
inline bool follows_end(record const& r, suspect const& s)
{
    auto const left = s.transfer->on->left();
    return s.at > left
           || (left && is_closed_before(s.c->link ? s.c->link : s.c->session, s.at)
               && left.time - s.at.time <= r.lag() + r.stalled_between(s.at.time, left.time));
}
inline bool session_cut_off(record const& r, suspect const& s)
{
    return is_lost_before(r, s.c->session, {}) || is_ended_abruptly(s.c->session);
}
inline bool outcomes_written_on_broker_j(record const& r, suspect const& s)
{
    return r.peer.kind == known_peer::broker_j && s.c->what == operation::commit
           && std::ranges::any_of(s.c->transaction->parts, [](call const* part) {
                  return part->delivery && part->outcome.kind != outcome_kind::accepted;
              });
}
inline bool handler_skips_lost_link(record const&, suspect const& s)
{
    auto const& d = *s.transfer;
    return d.on->lost() && d.on->over() < s.at && !(d.is_presettled && d.whole)
           && std::ranges::any_of(
               s.link->calls,
               [&](call const* c) {
                   return c->what == operation::set_handler && c->started < s.at;
               });
}

}  // namespace condition_of

struct excuse {
    charge against;
    char const* charge_name;
    char const* name;
    bool (*applies)(record const&, suspect const&);
    /// How often it may apply in 10,000 generated programs. That is at least three times as often
    /// as it does, so that a changed generator passes, but a regression that makes it common fails.
    std::size_t ceiling;
    char const* source;  ///< in docs/

    std::string full_name() const { return std::string{charge_name} + ": " + name; }
};

#define SLUICE_EXCUSE(against, name, ceiling, source) \
    excuse { charge::against, #against, #name, condition_of::name, ceiling, source }
// clang-format off
inline constexpr std::array excuse_table{
    SLUICE_EXCUSE(failure, cancelled, 50'000, "reference/operations.md"),
    SLUICE_EXCUSE(failure, timed_out, 30'000, "reference/operations.md"),
    SLUICE_EXCUSE(failure, other_stop_given_up, 100, "reference/operations.md#closing"),
    SLUICE_EXCUSE(failure, control_link_timed_out, 30, "reference/operations.md#transactions"),
    SLUICE_EXCUSE(failure, closed, 30'000, "reference/errors.md#connections-sessions-and-links"),
    SLUICE_EXCUSE(failure, aborted_by_close, 30, "reference/errors.md#any-call"),
    SLUICE_EXCUSE(failure, stale, 1'200, "reference/errors.md#receiving-and-transactions"),
    SLUICE_EXCUSE(failure, lost, 30'000, "reference/errors.md#connections-sessions-and-links"),
    SLUICE_EXCUSE(failure, session_end_refuses_open, 200, "guides/recovery.md#refusals"),
    SLUICE_EXCUSE(failure, reattach_timed_out, 50, "guides/artemis.md#aborted-messages"),
    SLUICE_EXCUSE(failure, no_credit, 1'200, "guides/flow.md#backpressure"),
    SLUICE_EXCUSE(failure, queue_full, 1'000, "guides/flow.md#backpressure"),
    SLUICE_EXCUSE(failure, unread_stream, 3'000, "reference/operations.md#receiving-and-waiting"),
    SLUICE_EXCUSE(failure, stream_lost, 200, "guides/recovery.md#what-is-not-restored"),
    SLUICE_EXCUSE(failure, send_of_transaction_lost, 2'000, "guides/recovery.md#what-is-not-restored"),
    SLUICE_EXCUSE(failure, transaction_lost, 3'000, "reference/operations.md#transactions"),
    SLUICE_EXCUSE(failure, peer_has_lost_transaction, 100, "reference/errors.md#sending"),
    SLUICE_EXCUSE(failure, begin_lost, 2'000, "reference/operations.md#transactions"),
    SLUICE_EXCUSE(failure, begin_refused, 2'000, "reference/operations.md#transactions"),
    SLUICE_EXCUSE(failure, commit_refused, 2'000, "guides/transactions.md"),
    SLUICE_EXCUSE(failure, send_after_transaction, 5'000, "guides/transactions.md"),
    SLUICE_EXCUSE(failure, unseen_failure, 2'000, "guides/transactions.md"),
    SLUICE_EXCUSE(failure, dropped_stream_failed, 30, "guides/transactions.md"),
    SLUICE_EXCUSE(failure, settled_after_end, 300, "guides/transactions.md"),
    SLUICE_EXCUSE(failure, refused_send, 1'000, "guides/transactions.md#whole-commits"),
    SLUICE_EXCUSE(failure, shared_session_on_classic, 150, "guides/activemq-classic.md#transactions-of-several-sessions"),
    SLUICE_EXCUSE(failure, stop_awaits_commit, 20, "guides/broker-j.md"),
    SLUICE_EXCUSE(failure, end_undoes_accept, 200, "guides/transactions.md"),
    SLUICE_EXCUSE(failure, subscription_ended_on_broker_j, 20, "guides/broker-j.md"),
    SLUICE_EXCUSE(failure, shared_subscription_ending, 20, "guides/artemis.md, guides/broker-j.md"),
    SLUICE_EXCUSE(failure, question_timed_out, 100, "guides/flow.md#emptying-a-queue"),
    SLUICE_EXCUSE(failure, unsubscribe_unconfirmed, 20, "guides/requests.md"),
    SLUICE_EXCUSE(lost_outcome, delivery_lost, 10'000, "guides/recovery.md#guarantees"),
    SLUICE_EXCUSE(lost_outcome, ended_abruptly, 2'000, "guides/shutdown.md#what-closing-guarantees"),
    SLUICE_EXCUSE(lost_outcome, settled_after_close, 3'000, "guides/shutdown.md#stopping-a-service"),
    SLUICE_EXCUSE(lost_outcome, left_on_artemis, 5'000, "guides/shutdown.md#prefetched-messages"),
    SLUICE_EXCUSE(lost_outcome, deferred_outcome_returns, 50, "guides/transactions.md"),
    SLUICE_EXCUSE(half_commit, detach_crossed_commit, 200, "guides/transactions.md#whole-commits"),
    SLUICE_EXCUSE(lost_send, link_lost, 5'000, "guides/recovery.md#guarantees"),
    SLUICE_EXCUSE(lost_send, ended_abruptly, 600, "guides/shutdown.md#what-closing-guarantees"),
    SLUICE_EXCUSE(outcome_asked, needs_outcome_on_broker_j, 500, "internals/workarounds.md"),
    SLUICE_EXCUSE(over_prefetch, message_still_arriving, 100, "guides/tuning.md#adaptive-prefetch"),
    SLUICE_EXCUSE(not_released, ended_abruptly, 3'000, "guides/shutdown.md#prefetched-messages"),
    SLUICE_EXCUSE(not_released, subscription_ends_too, 5'000, "guides/shutdown.md#prefetched-messages"),
    SLUICE_EXCUSE(not_released, left_on_artemis, 20'000, "guides/shutdown.md#prefetched-messages"),
    SLUICE_EXCUSE(not_released, detached_on_classic, 5'000, "reference/interop.md#what-happens-to-a-returned-message"),
    SLUICE_EXCUSE(not_released, crossed_end_on_unknown_peer, 5'000, "guides/shutdown.md#prefetched-messages"),
    SLUICE_EXCUSE(overtaking_open, receiver_lost, 100, "guides/shutdown.md#calls-after-the-end-of-a-receiver"),
    SLUICE_EXCUSE(overtaking_open, short_open, 20, "reference/bounds.md#waits"),
    SLUICE_EXCUSE(overtaking_open, send_shortens_wait, 20, "guides/shutdown.md#calls-after-the-end-of-a-receiver"),
    SLUICE_EXCUSE(overtaking_open, commit_needs_send, 20, "guides/shutdown.md#calls-after-the-end-of-a-receiver"),
    SLUICE_EXCUSE(overtaking_send, receiver_lost, 30, "guides/shutdown.md#calls-after-the-end-of-a-receiver"),
    SLUICE_EXCUSE(overtaking_send, commit_passes_subscriber, 100, "guides/shutdown.md#calls-after-the-end-of-a-receiver"),
    SLUICE_EXCUSE(overtaking_send, subscription_keeps_messages, 300, "guides/shutdown.md#calls-after-the-end-of-a-receiver"),
    SLUICE_EXCUSE(lost_message, presettled_receiver, 5'000, "guides/recovery.md#guarantees"),
    SLUICE_EXCUSE(lost_message, unsubscribed, 20, "guides/requests.md"),
    SLUICE_EXCUSE(locks, end_given_up, 500, "guides/transactions.md"),
    SLUICE_EXCUSE(locks, control_link_ended_by_peer, 2'000, "guides/transactions.md"),
    SLUICE_EXCUSE(ignored_answer, follows_end, 300, "guides/shutdown.md#what-closing-guarantees"),
    SLUICE_EXCUSE(needless_doubt, session_cut_off, 500, "reference/operations.md#transactions"),
    SLUICE_EXCUSE(needless_doubt, outcomes_written_on_broker_j, 20, "reference/operations.md#transactions"),
    SLUICE_EXCUSE(missed_message, handler_skips_lost_link, 500, "guides/shutdown.md#prefetched-messages"),
    SLUICE_EXCUSE(long_wait, stop_awaits_commit, 20, "guides/broker-j.md"),
};
// clang-format on
#undef SLUICE_EXCUSE

/// Looks excuses up, and counts over many programs how often each has applied.
class excuse_counts {
public:
    /// @param withheld a row that excuses nothing, as print() names it
    explicit excuse_counts(std::string withheld = {}) : withheld_{std::move(withheld)} {}

    bool excuses(charge against, record const& r, suspect const& who)
    {
        for (std::size_t i = 0; i < excuse_table.size(); ++i)
            if (auto const& row = excuse_table.at(i);
                row.against == against && row.applies(r, who) && row.full_name() != withheld_) {
                ++counts_.at(i);
                return true;
            }
        return false;
    }
    /// The rows that have applied too often in this many programs. Fewer than 10,000 programs get
    /// the whole ceiling, because chance weighs more there.
    std::string above_ceilings(std::uint64_t programs) const
    {
        constexpr std::uint64_t base = 10'000;
        std::string rows;
        for (std::size_t i = 0; i < excuse_table.size(); ++i)
            if (auto const& row = excuse_table.at(i);
                counts_.at(i) * base > row.ceiling * std::max(programs, base))
                rows += row.full_name() + '\n';
        return rows;
    }
    /// proptests/run.py shows these lines.
    void print(std::ostream& out) const
    {
        for (std::size_t i = 0; i < excuse_table.size(); ++i)
            out << "excused " << std::setw(7) << counts_.at(i) << "  "
                << excuse_table.at(i).full_name() << '\n';
    }

private:
    std::string withheld_;
    std::array<std::size_t, excuse_table.size()> counts_{};
};

}  // namespace sluice::test::overlap
