// Checks the result and the duration of each call, as far as the program alone decides them.
#pragma once

#include "excuses.hpp"
#include "history.hpp"

namespace sluice::test::overlap {

/// What every check needs.
struct trial {
    void require(bool holds, char const* promise, call const& c, std::string const& otherwise)
    {
        if (!holds)
            fail(promise, text_of(c) + ' ' + otherwise);
    }
    void fail(char const* promise, std::string const& text)
    {
        faults += promise + (": " + text) + '\n';
    }
    bool excuses(charge against, suspect const& who) { return counts.excuses(against, r, who); }
    /// Whether `c` has ended long after `event` has let it.
    bool is_late(call const& c, moment event) const
    {
        return c.ended.time > std::max(event.time, c.awaited.time) + r.lag();
    }

    record const& r;
    excuse_counts& counts;
    std::string& faults;
};

inline std::error_code required_send_error(record const& r, call const& c)
{
    auto const is_over = any_end(c.link, [&](call const& end) {
        return !is_drop(end)
               && (end.what == operation::close_sender ? end.started : end.ended) < c.started;
    });
    if (is_over)
        return make_error_code(error::closed_locally);
    if (c.how == form::oversized)
        return make_error_code(error::message_size_exceeded);
    if (c.how == form::stream_aborted)
        return make_error_code(error::operation_aborted);
    if (auto const* const end = c.transaction ? c.transaction->end : nullptr) {
        if (end->what != operation::commit && end->started < c.started)
            return make_error_code(error::transaction_rolled_back);
        if (end->ended < c.started && end->succeeded())
            return make_error_code(error::invalid_state);
    }
    if (c.link->plan->limits_sends
        && outstanding_before(r, c, c.started).first >= task::small_limit)
        return make_error_code(error::queue_full);
    if (c.peer == reply::accepts || !(c.link->plan->requires_accepted || c.how == form::pipelined))
        return {};
    return make_error_code(c.peer == reply::rejects    ? error::rejected
                           : c.peer == reply::releases ? error::released
                                                       : error::modified);
}

/// The error that the manual demands, unless the call fails for another reason first.
inline std::error_code required_error(record const& r, call const& c)
{
    using enum operation;
    auto const when = [](bool holds, error code) {
        return holds ? make_error_code(code) : std::error_code{};
    };
    auto const follows = [&](auto is_cause) {
        return any_end(c.link,
                       [&](call const& end) { return is_cause(end) && end.ended < c.started; });
    };
    switch (c.what) {
    case open_receiver:
    case open_sender: return when(c.peer == reply::rejects, error::link_refused);
    case send:
    case post: return required_send_error(r, c);
    case receive:
        if (c.how == form::polled)
            return {};
        // After an earlier end, what had arrived can still be received.
        if (follows([&](call const& end) {
                return end.what == stop_receiver && !is_closed_before(c.link, end.started)
                       && !is_closed_before(c.session, end.ended)
                       && !is_lost_before(r, c.link, end.ended);
            }))
            return make_error_code(error::closed_locally);
        return when(handler_at(*c.link, c.started)
                        && (c.code || !is_closed_before(c.link, c.started)),
                    error::invalid_state);
    case settle:
    case settle_in_transaction:
        if (!c.delivery || c.delivery->is_presettled || c.how == form::dropped
            || c.how == form::thrown)
            return {};
        if (follows([](call const& end) { return !is_drop(end); }))
            return when(!c.delivery->read || c.delivery->read->code != error::delivery_aborted,
                        error::stale_delivery);
        return when(c.is_repetition, error::already_settled);
    case close_receiver:
        return when(c.how == form::unsubscribing && c.link->plan->source != source_kind::durable,
                    error::precondition_failed);
    case commit: return when(c.is_repetition, error::invalid_state);
    default: return {};
    }
}

/// See "Whole commits" in docs/guides/transactions.md.
inline bool must_roll_back(record const& r, call const& commit)
{
    return std::ranges::any_of(commit.transaction->parts, [&](call const* part) {
        if (!is_send(part->what) || part->started > commit.started || is_aborted_stream(*part))
            return false;
        if (is_refused(*part))
            return true;
        if (part->how == form::detached)
            return part->peer != reply::accepts;
        return has_failed(r, *part) && when_failure_was_seen(*part) > commit.started;
    });
}

inline void check_result(trial& t, call const& c)
{
    auto const required = required_error(t.r, c);
    auto const is_aborted_delivery = c.delivery && t.r.wire.received.contains(c.delivery->tag)
                                     && t.r.wire.received.at(c.delivery->tag)->aborted;
    if (!c.code && !is_aborted_delivery)
        t.require(!required, "truth", c, "succeeds, but must fail: " + required.message());
    else if (c.code && c.code != required && !t.excuses(charge::failure, {&c}))
        t.fail("isolation", text_of(c) + " fails: " + c.code.message());
    if (c.what == operation::commit && !c.code)
        t.require(!must_roll_back(t.r, c), "truth", c,
                  "succeeds, although a send has failed unseen");
    if (c.what == operation::receive && c.how != form::polled && !has_found_empty(c))
        t.require((c.received == 0) == bool{c.code}
                      && c.received <= (c.how == form::batch ? task::small_limit : 1),
                  "truth", c, "has the wrong number of messages");
    if (c.how == form::unsubscribing && !c.code)
        t.require(!c.leaves_subscription, "truth", c, "succeeds, but the subscription stays");
    if (c.what == operation::wait_for_room && !c.code && c.link->plan->limits_sends)
        t.require(outstanding_before(t.r, c, c.ended).first < task::small_limit, "truth", c,
                  "succeeds without room");
}

/// A begin has two steps, each with the full timeout. It starts again if the begin that was opening
/// the control link is cancelled.
inline milliseconds deadline_of_begin(record const& r, call const& c, milliseconds timeout)
{
    auto start = c.started;
    for (auto const& other : r.calls)
        if (other.what == operation::begin && other.session == c.session && other.cancelled
            && other.started < c.started && other.ended < c.ended)
            start = std::max(start, other.ended);
    return start.time + 2 * timeout;
}

inline void check_duration(trial& t, call const& c)
{
    auto const took = c.ended.time - c.started.time;
    t.require(took - t.r.stalled_between(c.started.time, c.ended.time) <= t.r.peer.slow
                  || c.how == form::unless_empty  // See emptying_checks.
                  || t.excuses(charge::long_wait, {&c}),
              "progress", c, "waits for a timer");
    if (c.gives_up != giving_up::cancels_if_harmless)
        t.require(!t.is_late(c, c.cancelled), "progress", c, "outlasts its cancellation");
    // A send's link has a timeout from getting credit.
    if (c.timeout && (!is_send(c.what) || c.gives_up == giving_up::times_out)
        && c.what != operation::read) {
        auto const due = c.what == operation::begin ? deadline_of_begin(t.r, c, *c.timeout)
                                                    : c.started.time + *c.timeout;
        t.require(!t.is_late(c, {0, due}), "progress", c, "outlasts its timeout");
    }
}

inline void check_results(trial& t)
{
    for (auto const& c : t.r.calls) {
        t.require(bool{c.ended}, "progress", c, "does not complete");
        if (c.ended && c.has_report && has_result(c.what)) {
            check_result(t, c);
            check_duration(t, c);
        }
    }
}

/// error() tells whether it has ended, and why.
inline void check_final_state(trial& t, endpoint_use const& e, std::string const& name)
{
    if (!e.has_final_state)
        return;
    auto const is_closed = is_closed_before(&e, t.r.checkpoint);
    auto const is_lost = !t.r.plan.reconnects && is_lost_before(t.r, &e, t.r.checkpoint);
    auto const is_explained =
        (is_closed && e.final_error == error::closed_locally)
        || any_loss(t.r, &e, [&](wire_endpoint const& lost) {
               return (is_lost || is_closed) && e.final_error == *lost.loss
                      && (lost.peer_condition.empty() || e.final_condition == lost.peer_condition);
           });
    if (e.final_error ? !is_explained : is_closed || is_lost)
        t.fail("truth", name + ' ' + std::to_string(e.number) + " reports "
                            + (e.final_error ? e.final_error.message() + ", " + e.final_condition
                                             : "no error"));
}

inline void check_final_states(trial& t)
{
    for (auto const& c : t.r.connections) check_final_state(t, c, "connection");
    for (auto const& s : t.r.sessions) check_final_state(t, s, "session");
    for (auto const& l : t.r.links) {
        auto later = *l.open;  // a call that would meet its error
        later.timeout.reset();
        later.ended = t.r.checkpoint;
        later.code = l.final_error;
        if (l.final_error != error::timed_out || !t.excuses(charge::failure, {&later}))
            check_final_state(t, l, "link");
    }
}

}  // namespace sluice::test::overlap
