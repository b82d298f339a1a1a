// What the results of a program's calls claim about its messages, and whether the queues agree.
#pragma once

#include "results.hpp"

namespace sluice::test::overlap {

/// Whether something took effect, by what the client has reported. The lesser of two is "both".
enum class effect : std::uint8_t { no, maybe, yes };

inline effect effect_of(transaction_use const* t)
{
    if (!t)
        return effect::yes;
    if (!t->end || t->end->what != operation::commit
        || t->end->code == error::transaction_rolled_back)
        return effect::no;
    return t->end->succeeded() ? effect::yes : effect::maybe;
}

/// One queue or durable subscription.
class ledger {
public:
    /// @param subscriber null for a queue
    ledger(trial& t, std::string address, task const* subscriber)
        : t_{t}, r_{t.r}, address_{std::move(address)}, subscriber_{subscriber}
    {
        for (std::size_t number = 0; number < r_.messages.size(); ++number)
            if (r_.messages[number].address == address_)
                claims_[number] = claim_for(r_.messages[number]);
        for (auto const& d : r_.deliveries)
            if (d.number && claims_.contains(*d.number) && reads_here(*d.from))
                add(d, claims_[*d.number]);
        for (auto const& l : r_.links)
            may_lose_unseen_ = may_lose_unseen_
                               || (reads_here(l) && t_.excuses(charge::lost_message, {.link = &l}));
    }

    std::string const& address() const { return address_; }
    /// It is added after the tasks, and shows that nothing else is left.
    void expect_last(std::size_t number) { claims_[number] = {.least = 1, .most = 1}; }
    void on_left(std::size_t number) { ++claims_[number].left; }
    bool is_complete() const
    {
        return std::ranges::none_of(claims_,
                                    [this](auto const& entry) { return is_missing(entry.second); });
    }
    void check() const
    {
        for (auto const& [number, c] : claims_) {
            auto const it =
                message_text(number) + (subscriber_ ? " of a durable subscription " : " ");
            if (is_missing(c))
                t_.fail("truth", it + "is lost, or stays locked");
            if (c.left + c.surely_taken > c.most || (c.was_seen && c.most == 0))
                t_.fail("truth",
                        it
                            + (c.most == 0
                                   ? "was published, although its send or transaction failed"
                                   : "was doubled, or outlived its accept"));
            if (c.left > 0 && c.most == 1 && c.in_doubt && has_published(*c.in_doubt))
                t_.fail("truth",
                        it + "came back, although a send of its transaction was published");
        }
    }

private:
    struct claim {
        int least = 0;  // copies that were stored
        int most = 0;
        int surely_taken = 0;
        int maybe_taken = 0;
        int left = 0;
        bool was_seen = false;
        transaction_use const* in_doubt = nullptr;  // it was accepted there
    };

    bool is_missing(claim const& c) const
    {
        return c.left + c.surely_taken + c.maybe_taken < c.least && !may_lose_unseen_;
    }
    bool reads_here(link_use const& l) const
    {
        return l.receives
               && (subscriber_ ? l.plan == subscriber_
                               : !l.plan->subscribes() && address_ == r_.jobs);
    }
    bool has_published(transaction_use const& t) const
    {
        return std::ranges::any_of(t.parts, [&](call const* part) {
            return is_send(part->what)
                   && std::ranges::count(r_.deliveries, part->message, &delivery_use::number) > 0;
        });
    }

    effect effect_of_send(call const& c) const
    {
        if (c.how == form::detached)
            return c.peer == reply::accepts ? effect::maybe : effect::no;
        auto const is_written =
            c.code == error::outcome_unknown || (c.succeeded() && c.how == form::presettled);
        if (c.peer != reply::accepts || !(is_written || c.succeeded())
            || is_refusal(c.outcome.kind))
            return effect::no;
        return is_written && t_.excuses(charge::lost_send, {&c}) ? effect::maybe : effect::yes;
    }
    /// A subscription has a message that is sent after its first open.
    bool is_subscribed_from(moment at) const
    {
        return std::ranges::any_of(r_.calls, [&](call const& c) {
            return c.link && reads_here(*c.link) && c.what == operation::open_receiver
                   && c.succeeded() && c.ended < at;
        });
    }
    claim claim_for(message_use const& m) const
    {
        auto stored = m.is_confirmed ? effect::yes : effect::maybe;
        if (m.send)
            stored = effect_of(m.send->transaction) == effect::no
                         ? effect::no
                         : std::min(effect_of_send(*m.send), effect_of(m.send->transaction));
        if (subscriber_ && !is_subscribed_from(m.started))
            stored = std::min(stored, effect::maybe);
        auto const copies = m.send ? std::max<std::size_t>(transfers_of(r_, *m.send).size(), 1) : 1;
        return {.least = stored == effect::yes ? 1 : 0,
                .most = stored == effect::no ? 0 : static_cast<int>(copies)};
    }
    void add(delivery_use const& d, claim& to) const
    {
        to.was_seen = true;
        auto const* const c = d.settlement;
        if (d.is_presettled && (!d.read || d.read->succeeded())) {
            ++to.surely_taken;
        } else if (may_be_dead_lettered(c->outcome)) {
            to.maybe_taken += effect_of(c->transaction) == effect::no ? 0 : 1;
        } else if (c->outcome.kind == outcome_kind::accepted) {
            auto taken = effect_of(c->transaction);
            if (is_aborted(d)
                || (taken != effect::no
                    && t_.excuses(c->transaction ? charge::half_commit : charge::lost_outcome,
                                  {c})))
                taken = std::min(taken, effect::maybe);
            else if (taken == effect::maybe)
                to.in_doubt = c->transaction;
            to.surely_taken += taken == effect::yes ? 1 : 0;
            to.maybe_taken += taken == effect::maybe ? 1 : 0;
        }
    }
    bool may_be_dead_lettered(outcome_facts const& outcome) const
    {
        return outcome.kind == outcome_kind::rejected
               || (outcome.undeliverable_here && !r_.peer.is_simulated
                   && r_.peer.kind == engine::known_peer::activemq_classic);
    }
    /// An outcome does not count for a delivery that the peer aborts.
    bool is_aborted(delivery_use const& d) const
    {
        return r_.wire.received.contains(d.tag) && r_.wire.received.at(d.tag)->aborted;
    }

    trial& t_;
    record const& r_;
    std::string address_;
    task const* subscriber_;
    std::map<std::size_t, claim> claims_;
    bool may_lose_unseen_ = false;
};

/// Also for the subscriptions that keep nothing.
inline void check_seen_messages(trial& t)
{
    for (auto const& d : t.r.deliveries)
        if (auto const* const send = d.number ? t.r.messages.at(*d.number).send : nullptr)
            t.require(effect_of(send->transaction) != effect::no
                          && (!send->code || send->code == error::outcome_unknown),
                      "truth", *send, "has failed, but is published");
}

}  // namespace sluice::test::overlap
