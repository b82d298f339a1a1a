// Counts the programs in which a wait has really met what aimed_waits aims at it.
#pragma once

#include "support/overlap/facts.hpp"
#include "support/shares.hpp"

namespace sluice::test::overlap {

class wait_counter {
public:
    wait_counter(record const& r, prop::shares& met) : r_{r}, met_{met} {}

    void run()
    {
        met_.one_case();
        count_questions();
        count_failed_deliveries();
        count_commits();
        count_ends("an unsubscribe", [](call const& c) { return c.how == form::unsubscribing; });
        count("an unsubscribe succeeds",
              [](call const& c) { return c.how == form::unsubscribing && !c.code; });
        count("Artemis keeps a subscription", [](call const& c) {
            return c.leaves_subscription && c.code == error::precondition_failed
                   && c.link->plan->source == source_kind::durable;
        });
        count_ends("a further drain", [](call const& c) {
            return c.what == operation::drain
                   && *std::ranges::find(c.link->calls, c.what, &call::what) != &c;
        });
        count_ends("an open on Artemis", [&](call const& c) {
            return c.what <= operation::open_sender && r_.peer.kind == engine::known_peer::artemis;
        });
    }

private:
    using predicate = std::function<bool(call const&)>;

    void count(std::string const& what, predicate const& matches)
    {
        met_.met(what, std::ranges::any_of(r_.calls, matches));
    }
    bool meets_loss(endpoint_use const* of, moment from, moment to) const
    {
        return is_lost_before(r_, of, to) && !is_lost_before(r_, of, from);
    }
    static bool meets_close(endpoint_use const* of, moment from, moment to)
    {
        return any_end(of, [&](call const& end) {
            return !is_drop(end) && from < end.started && end.started < to;
        });
    }
    void count_ends(std::string const& wait, predicate const& is_wait)
    {
        count(wait + " is given up", [&](call const& c) {
            return is_wait(c) && c.code && (c.cancelled || has_timed_out(c));
        });
        count(wait + " meets a loss", [&](call const& c) {
            return is_wait(c) && meets_loss(endpoint_of(c), c.started, c.ended);
        });
        count(wait + " meets a close", [&](call const& c) {
            return is_wait(c) && meets_close(endpoint_of(c), c.started, c.ended);
        });
    }

    void count_questions()
    {
        auto const asks = [](call const& c) { return c.how == form::unless_empty; };
        count_ends("a question for an empty source", asks);
        count("a question meets an abort with a prefetch of 1", [&](call const& c) {
            return asks(c) && c.link->plan->prefetch == 1
                   && std::ranges::any_of(r_.wire.deliveries, [&](wire_delivery const& d) {
                          return d.on->receives && d.on->use == c.link->number
                                 && c.started < d.aborted && d.aborted < c.ended;
                      });
        });
        count("a source is empty with manual credit",
              [](call const& c) { return has_found_empty(c) && c.link->plan->prefetch == 0; });
        count("a source is empty with an adaptive prefetch",
              [](call const& c) { return has_found_empty(c) && c.link->plan->adapts; });
        count("a source is empty after a loss", [&](call const& c) {
            return has_found_empty(c) && is_lost_before(r_, c.link, c.ended);
        });
    }
    void count_failed_deliveries()
    {
        auto const is_kept = [](call const& c) {
            return c.how == form::thrown && c.delivery->settlement == &c;
        };
        count("a failed delivery meets a loss with manual credit", [&](call const& c) {
            return is_kept(c) && c.link->plan->prefetch == 0
                   && meets_loss(c.link, c.started, r_.checkpoint);
        });
        count("a failed delivery meets a close", [&](call const& c) {
            return is_kept(c) && meets_close(c.link, c.started, r_.checkpoint);
        });
        count("a delivery fails twice", [](call const& c) {
            return c.how == form::thrown && c.delivery->retries.size() > 1;
        });
    }
    void count_commits()
    {
        auto const any_part = [](call const& c, predicate const& matches) {
            return c.what == operation::commit
                   && std::ranges::any_of(c.transaction->parts,
                                          [&](call const* part) { return matches(*part); });
        };
        auto const waits = [&](call const& c) {
            return any_part(
                c, [&](call const& part) { return is_send(part.what) && part.ended > c.started; });
        };
        count_ends("a commit behind a send", waits);
        count("a send is refused during its commit", [&](call const& c) {
            return any_part(c, [&](call const& part) {
                return is_send(part.what) && is_refused(part) && part.ended > c.started;
            });
        });
        count("an accept is lost during its commit", [&](call const& c) {
            return any_part(c, [&](call const& part) {
                return part.delivery && meets_loss(part.link, c.started, c.ended);
            });
        });
        count("another session's transaction sends during a commit on Classic", [&](call const& c) {
            return r_.peer.kind == engine::known_peer::activemq_classic && waits(c)
                   && std::ranges::any_of(r_.calls, [&](call const& post) {
                          return post.what == operation::post && c.started < post.started
                                 && post.started < c.ended
                                 && post.transaction->begin->session != c.session;
                      });
        });
    }

    record const& r_;
    prop::shares& met_;
};

}  // namespace sluice::test::overlap
