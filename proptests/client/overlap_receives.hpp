// Checks each receiver against the frames: what it hands out and when, and the outcomes it writes.
#pragma once

#include "support/overlap/ledger.hpp"

#include <span>

namespace sluice::test::overlap {

/// The deliveries of one receiver of the program, in the order of their arrival.
struct arrivals {
    struct entry {
        wire_delivery const* wire;
        delivery_use const* use;  ///< null if the application has not seen it
        moment ready;
    };

    arrivals(record const& r, link_use const& of) : link{of}
    {
        for (auto const* const incarnation : wire_links_of(r, link))
            for (auto const* const d : incarnation->deliveries) {
                auto const use = std::ranges::find(r.deliveries, d->tag, &delivery_use::tag);
                all.push_back({d, use == r.deliveries.end() ? nullptr : &*use,
                               link.plan->reads_streams ? d->begun : d->whole});
            }
    }

    link_use const& link;
    std::vector<entry> all;
};

class receive_checks {
public:
    receive_checks(trial& t, arrivals const& of) : t_{t}, r_{t.r}, link_{of.link}, all_{of.all} {}

    void run()
    {
        for (auto const* const c : link_.calls)
            if (c->what == operation::receive && c->ended)
                check_receive(*c);
            else if (c->what == operation::set_handler)
                check_handler(*c);
        for (std::size_t i = 0; i < all_.size(); ++i) {
            if (all_[i].use)
                check_handed_out(i);
            if (!all_[i].wire->is_presettled && !all_[i].wire->aborted)
                was_unseen(all_[i]) ? check_unseen(all_[i])
                                    : check_outcome(*all_[i].wire, *all_[i].use->settlement);
        }
    }

private:
    /// Whether a delivery that was ready `before` was still waiting at `until`.
    bool has_missed(moment before, moment until) const
    {
        return !is_ending_before(&link_, until)
               && std::ranges::any_of(all_, [&](arrivals::entry const& e) {
                      auto const is_withdrawn =
                          e.wire->aborted
                          || (r_.plan.reconnects && !(e.wire->is_presettled && e.wire->whole)
                              && e.wire->on->over() < until);
                      return e.ready < before && !is_withdrawn
                             && (!e.use || e.use->got.time > until.time)
                             && !t_.excuses(charge::missed_message,
                                            {.link = &link_, .transfer = e.wire, .at = until});
                  });
    }
    /// The last frame of an earlier tick, or the start of the call.
    moment before_end_of(call const& c) const
    {
        auto last = c.started;
        for (auto const& e : all_)
            if (e.ready.time < c.ended.time)
                last = std::max(last, moment{e.ready.order + 1, e.ready.time});
        return last;
    }
    void check_receive(call const& c)
    {
        if (c.code == error::invalid_state || c.cancelled || handler_at(link_, c.ended))
            return;
        auto const until = moment{c.ended.order, c.ended.time + r_.lag()};
        if (has_found_empty(c) || (c.how == form::polled && c.received == 0)
            || (c.how == form::batch && c.received == 1))
            t_.require(!has_missed(before_end_of(c), until), "truth", c,
                       "leaves a message that has arrived");
        else if (c.code)
            t_.require(!has_missed(c.code == error::timed_out ? before_end_of(c) : c.ended, until),
                       "truth", c, "fails, although a message has arrived");
        for (auto const* const end : link_.ends)
            if (end->what == operation::stop_receiver)
                t_.require(!t_.is_late(c, end->started), "progress", c, "outlasts the stop");
    }
    void check_handler(call const& set)
    {
        auto until = r_.checkpoint;
        for (auto const& c : r_.calls)
            if (c.started > set.started
                && (handler_at(link_, {c.started.order + 1}) != &set
                    || is_ending_before(&link_, {c.started.order + 1})))
                until = std::min(until, c.started);
        auto const waiting = std::ranges::any_of(all_, [&](arrivals::entry const& e) {
            return std::max(e.ready.time, set.started.time) + 2 * r_.lag() < until.time
                   && has_missed({e.ready.order + 1}, until);
        });
        t_.require(!waiting, "progress", set, "does not get a message that has arrived");
    }

    void check_handed_out(std::size_t index)
    {
        auto const& [wire, use, ready] = all_[index];
        auto const& by = *use->receive;
        t_.require(use->from == &link_ && ready < use->got && use->number == wire->number
                       && (use->is_presettled == wire->is_presettled || wire->aborted),
                   "truth", by, "gets a wrong delivery");
        t_.require(std::ranges::count(r_.deliveries, use->tag, &delivery_use::tag) == 1, "truth",
                   by, "gets a delivery twice");
        // An aborted delivery has no message, and outlasts those that its lost link takes back.
        auto const has_no_place = wire->aborted && wire->on->over() < use->got;
        for (auto const& earlier : std::span{all_}.first(index)) {
            if (earlier.wire->on != wire->on || earlier.wire->aborted || has_no_place)
                continue;
            if (!earlier.use)
                t_.require(is_ending_before(&link_, use->got), "order", by,
                           "skips " + message_text(earlier.wire->number));
            else if (earlier.use->receive == &by
                         ? earlier.use->got > use->got
                         : earlier.use->asked > use->got && earlier.use->receive->what == by.what)
                t_.fail("order", text_of(by) + " gets " + message_text(use->number) + " early");
        }
        for (auto const& retry : use->retries)
            t_.require(!wire->is_presettled && !link_.plan->reads_streams, "truth", *retry.failure,
                       "is handed out again by its receiver");
        if (by.what == operation::receive) {
            t_.require(!t_.is_late(by, ready), "progress", by, "completes late");
        } else {
            t_.require(!is_ending_before(&link_, use->got), "truth", by, "runs after the end");
            t_.require(handler_at(link_, use->got) == &by, "truth", by, "runs after its removal");
            t_.require(wire->is_presettled || wire->aborted || !wire->on->lost()
                           || wire->on->over().time >= use->got.time,
                       "truth", by, "gets a message of a lost link");
        }
        if (auto const* const read = use->read; read && read->ended)
            t_.require(read->code ? use->settlement->started < read->ended
                                        || !(wire->whole < wire->on->over())
                                        || is_ending_before(&link_, read->ended)
                                  : wire->whole < read->ended,
                       "truth", *read,
                       read->code ? "fails for a whole message" : "ends before the last frame");
    }

    /// After a close, a receive can still get a stale delivery that has been released.
    bool was_unseen(arrivals::entry const& e) const
    {
        if (!e.use)
            return true;
        auto const got = e.use->retries.empty() ? e.use->got : e.use->retries.back().got;
        return is_closed_before(&link_, got) && e.wire->answered < got
               && (e.use->settlement->outcome.kind != outcome_kind::accepted
                   || e.use->settlement->code);
    }
    /// It may return, but must not count as handled or as failed.
    void check_unseen(arrivals::entry const& e)
    {
        auto const& d = *e.wire;
        auto const it =
            "link " + std::to_string(link_.number) + ": unseen " + message_text(d.number);
        if (d.answered) {
            auto const may_return = is_ending_before(&link_, d.answered) || link_.open->code;
            if (d.answer.kind != outcome_kind::released || !may_return
                || r_.peer.kind == engine::known_peer::artemis)
                t_.fail("truth", it + " is " + text_of(d.answer));
            return;
        }
        if (!d.on->lost() && !t_.excuses(charge::not_released, {.link = &link_, .at = e.ready}))
            t_.fail("truth", it + " is not released, so it counts as a failed delivery");
    }

    /// A failed delivery stays with its receiver, unless it is streamed and so is returned as
    /// failed. A receiver that ends meanwhile returns it like an unseen one.
    void check_failure(wire_delivery const& d, call const& c)
    {
        auto const keeps = !link_.plan->reads_streams;
        if (!d.answered) {
            t_.require(t_.excuses(charge::lost_outcome, {&c})
                           || t_.excuses(charge::not_released, {.link = &link_}),
                       "truth", c, "is never returned");
            return;
        }
        auto const is_released =
            d.answer.kind == outcome_kind::released && is_ending_before(&link_, d.answered);
        t_.require(is_released || (d.answer == c.outcome && !keeps), "truth", c,
                   "reaches the peer as " + text_of(d.answer));
        if (!lives_on(*d.on) || c.started > r_.checkpoint)
            return;
        auto backoff = milliseconds{10};
        for (auto const* const other : link_.calls)
            if (other->what == operation::settle && other->how != form::plain && other != &c)
                backoff = std::min(2 * backoff, milliseconds{1'000});
        auto const* const handler = handler_at(link_, r_.checkpoint);
        auto const is_owed = !keeps || (handler && handler->started < c.started);
        t_.require(d.answered < r_.checkpoint || !is_owed
                       || r_.checkpoint.time < c.started.time + backoff + 2 * r_.lag(),
                   "progress", c, "is neither handed out again nor returned");
    }

    void check_outcome(wire_delivery const& d, call const& c)
    {
        if (d.answered < c.started && d.answer.kind == outcome_kind::released
            && is_ending_before(&link_, d.answered)) {  // The end has returned it.
            t_.require(c.code || c.how == form::dropped || c.how == form::thrown, "truth", c,
                       "succeeds for a delivery that has been released");
            return;
        }
        t_.require(d.answered > c.started, "truth", c,
                   "follows an outcome that the program has not given");
        // A partial delivery is settled at once. Its last frame can arrive before that is written.
        auto const was_partial = c.started < d.whole && c.ended.time <= d.whole.time
                                 && c.ended.time <= c.started.time + r_.lag();
        if (c.how == form::confirmed && c.succeeded() && link_.plan->settles_second
            && d.whole < d.answered && !was_partial)
            t_.require(d.settled < c.ended, "truth", c, "succeeds before the sender has settled");
        if (c.transaction)
            return check_transactional_outcome(d, c);
        if (c.how == form::thrown)
            return check_failure(d, c);
        auto const is_given = d.answered && d.answer == c.outcome && !d.answered_in;
        if (!is_given && (d.answered || !t_.excuses(charge::lost_outcome, {&c})))
            t_.fail("truth", text_of(c) + " reaches the peer as " + text_of(d.answer));
        if (d.answered && c.how != form::dropped)
            t_.require(d.answered.time - c.started.time
                               - r_.stalled_between(c.started.time, d.answered.time)
                           < r_.peer.slow / 2,
                       "progress", c, "is written late");
    }
    /// Some brokers need other frames than the standard's, so the queues judge what is not written.
    void check_transactional_outcome(wire_delivery const& d, call const& c)
    {
        auto const* const in = on_wire(r_, *c.transaction);
        t_.require(!d.answered_in || is_named_by(r_, *c.transaction, d.answered_in), "truth", c,
                   "names the wrong transaction");
        if (d.answered_in == in && in->discharge())
            t_.require(d.answered < in->discharge()->whole, "order", c,
                       "follows the end of its transaction");
        auto const is_committed = in->commit && in->commit->answer.kind == outcome_kind::accepted;
        auto const removes = d.answer.kind == outcome_kind::accepted
                             || (d.answer.kind == outcome_kind::rejected
                                 && r_.peer.kind != engine::known_peer::broker_j);
        if (removes && !d.answered_in)
            t_.require(is_committed && d.answered > in->commit->answered && d.answer == c.outcome,
                       "truth", c, "takes effect outside its transaction");
        if (effect_of(c.transaction) == effect::yes && d.answer != c.outcome)
            t_.require(
                (c.outcome.kind == outcome_kind::accepted && t_.excuses(charge::half_commit, {&c}))
                    || (!d.answered
                        && (c.outcome.kind != outcome_kind::accepted || link_.plan->subscribes())
                        && t_.excuses(charge::lost_outcome, {&c})),
                "truth", c, "is committed as " + text_of(d.answer));
        // The commit's call may have been given up before the answer.
        if (is_committed && in->commit->answered < r_.checkpoint && lives_on(*d.on)
            && !is_closed_before(c.transaction->begin->session, in->commit->answered))
            t_.require(d.answered < r_.checkpoint && d.answer == c.outcome, "truth", c,
                       "is not written after its commit");
    }
    bool lives_on(wire_link const& wire) const
    {
        return wire.over() > r_.checkpoint && !is_ending_before(&link_, r_.checkpoint);
    }

    trial& t_;
    record const& r_;
    link_use const& link_;
    std::vector<arrivals::entry> const& all_;
};

}  // namespace sluice::test::overlap
