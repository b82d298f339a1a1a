// Counts the programs in which the races that the generator aims at have really happened.
#pragma once

#include "support/overlap/facts.hpp"
#include "support/shares.hpp"

namespace sluice::test::overlap {

inline void count_races(record const& r, prop::shares& met)
{
    auto const count = [&](char const* race, operation what,
                           std::function<bool(call const&)> const& matches) {
        met.met(race, std::ranges::any_of(
                          r.calls, [&](call const& c) { return c.what == what && matches(c); }));
    };
    auto const is_lost_during = [&](call const& c, bool with_credit) {
        return std::ranges::any_of(wire_links_of(r, *c.link), [&](wire_link const* l) {
            return l->lost() && c.started < l->over() && l->over() < c.ended
                   && (l->credit_at(l->over()) > 0) == with_credit;
        });
    };
    met.one_case();
    count("a send waits for credit at a loss", operation::send,
          [&](call const& c) { return is_lost_during(c, false); });
    count("a drain has credit left at a loss", operation::drain,
          [&](call const& c) { return is_lost_during(c, true); });
    count("the prefetch is set during a drain that fails", operation::drain, [](call const& c) {
        return c.code && std::ranges::any_of(c.link->calls, [&](call const* set) {
                   return set->what == operation::set_prefetch && set->started > c.started
                          && set->started < c.ended;
               });
    });
    count("a commit follows the loss of a receiver", operation::commit, [&](call const& c) {
        return std::ranges::any_of(c.transaction->parts, [&](call const* part) {
            return part->delivery && is_lost_before(r, part->link, c.started);
        });
    });
    count("a batch or poll empties a small inbox", operation::receive, [](call const& c) {
        return c.how != form::plain && c.received > 0 && c.link->plan->has_small_inbox;
    });
}

}  // namespace sluice::test::overlap
