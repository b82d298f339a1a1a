// Checks each receive_unless_empty() against the peer's queue and the frames.
#pragma once

#include "overlap_receives.hpp"

namespace sluice::test::overlap {

class emptying_checks {
public:
    emptying_checks(trial& t, arrivals const& of) : t_{t}, r_{t.r}, link_{of.link}, all_{of.all} {}

    void run()
    {
        for (auto const* const c : link_.calls) {
            if (c->how != form::unless_empty || !c->ended)
                continue;
            if (has_found_empty(*c))
                check_empty(*c);
            check_patience(*c);
        }
    }

private:
    void check_empty(call const& c)
    {
        t_.require(c.source_empty_at >= c.started.time, "truth", c,
                   "reports an empty source, although the peer has not found it empty since");
        for (auto const& e : all_)
            t_.require(!is_kept_during(e, c), "truth", c,
                       "reports an empty source, although it keeps "
                           + message_text(e.wire->number));
    }
    /// Whether it has failed before the call, and is still to be handed out again after it.
    static bool is_kept_during(arrivals::entry const& e, call const& c)
    {
        if (!e.use || e.wire->is_presettled || e.use->read || e.wire->on->over() < c.ended)
            return false;
        auto const& last = *e.use->settlement;
        return (last.how == form::thrown && last.started < c.started && e.wire->answered > c.ended)
               || std::ranges::any_of(e.use->retries, [&](delivery_use::retry const& retry) {
                      return retry.failure->started < c.started && retry.got.time > c.ended.time;
                  });
    }

    /// The last time at which something may have made the call ask again.
    milliseconds undisturbed_since(call const& c, wire_link const& wire) const
    {
        auto since = std::max(c.started.time, wire.open_read.time);
        auto const note = [&](milliseconds at) {
            since = at <= c.ended.time ? std::max(since, at) : since;
        };
        for (auto const* const other : link_.calls)
            if (other != &c && other->started < c.ended)
                note(std::min(other->ended.time, c.ended.time));
        for (auto const* const d : wire.deliveries) note(std::min(d->whole, d->aborted).time);
        for (auto const& [first, last] : r_.stalls)
            if (first <= c.ended.time)
                note(std::min(last, c.ended.time));
        return since;
    }
    /// The confirmation takes a round trip, or a second after a loss and on some brokers.
    void check_patience(call const& c)
    {
        using enum engine::known_peer;
        auto const* const wire = steady_link(r_, link_, c.ended, c.ended);
        if (!wire || r_.plan.has_small_windows || link_.timeout != r_.peer.timeout
            || is_ending_before(&link_, c.ended))
            return;
        auto const since = undisturbed_since(c, *wire);
        auto const in_use = std::ranges::count_if(all_, [&](arrivals::entry const& e) {
            return e.use && e.use->got < c.ended
                   && (e.use->settlement->started > c.ended || e.use->settlement->transaction
                       || e.use->settlement->how == form::thrown);
        });
        auto const lately = std::max(since + r_.lag(), c.ended.time - milliseconds{200});
        if (in_use > 0 && wire->credit_between(lately, c.ended).second == 0)
            return;  // They may fill the prefetch.
        auto const is_prompt = (r_.peer.kind == sluice || r_.peer.kind == unknown)
                               && !is_lost_before(r_, &link_, c.ended);
        // A stall lengthens the measured round trip, and so the wait before the question.
        auto const has_stalled = r_.stalled_between({}, since) > milliseconds{0};
        auto const allowed = milliseconds{(is_prompt ? 400 : 1'400) + (has_stalled ? 500 : 0)};
        t_.require(c.ended.time - since < allowed, "progress", c,
                   "neither gets a message nor finds the source empty");
    }

    trial& t_;
    record const& r_;
    link_use const& link_;
    std::vector<arrivals::entry> const& all_;
};

}  // namespace sluice::test::overlap
