// The searches through all sessions.
#include "client/driver/transactions/connection_transactions.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/sender_core.hpp"
#include "client/driver/transactions/transaction_controller.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {
namespace {

void withdraw_sends_on(session_core const& session, transaction_posts const& of)
{
    for (auto const& link : session.links().snapshot())
        if (!link->is_receiver())
            static_cast<sender_core&>(*link).transacted().withdraw(of);
}

}  // namespace

template <class F>
void connection_transactions::for_each_receiver(F f) const
{
    for (auto const& session : on_.sessions())
        for (auto const& link : session->links())
            if (link->is_receiver())
                f(static_cast<receiver_core&>(*link));
}

// ---- ids

std::shared_ptr<transaction_posts> connection_transactions::find_for(send_call const& call) const
{
    if (auto const* const own = call.posts())  // Its id may name a later transaction by now.
        return own->state().closed() ? nullptr : call.extras->posts;
    delivery_state state;
    if (!call.is_transactional() || decode(call.state(), state))
        return nullptr;
    return on_.transactions().find(std::get<transactional_state>(state).txn_id);
}

bool connection_transactions::claim_id(transaction_controller const& owner, bytes const& id) const
{
    auto is_rolling_back = false;
    for (auto const& session : on_.sessions()) {
        auto& other = controller_of(*session);
        other.on_id_reused(id);
        auto const previous = &other == &owner ? nullptr : other.find(id);
        is_rolling_back |= previous && previous->state().closed() == error::transaction_rolled_back;
    }
    return is_rolling_back;
}

void connection_transactions::on_lost(transaction_posts const& lost, bytes const& id) const
{
    for (auto const& session : on_.sessions().snapshot()) {
        controller_of(*session).on_id_lost(id);
        // The sends of a session that is ending fail with that cause.
        if (!session->closing() && session->engine()
            && session->engine()->state() == engine::session_state::mapped)
            withdraw_sends_on(*session, lost);
    }
}

// ---- discharges

bool connection_transactions::is_other_pending(transaction_posts const& next) const
{
    auto const conflicts = [&](auto const& session) {
        return controller_of(*session).conflicts_with(next);
    };
    return on_.profile().mixes_transactions && std::ranges::any_of(on_.sessions(), conflicts);
}

void connection_transactions::before_discharge(session_core const& owner,
                                               transaction_posts& of) const
{
    if (!of.has_settlements() || !defers_outcomes(on_.profile()))
        return;
    for_each_receiver([&](receiver_core& receiver) {
        auto& outcomes = receiver.unsettled().transacted();
        if (outcomes.has_deferred_in(of))
            outcomes.before_discharge(of, is_shared(*receiver.session(), owner));
    });
}

bool connection_transactions::would_miss_accept(session_core const& owner,
                                                transaction_posts const& of) const
{
    auto misses = false;
    if (of.has_settlements() && on_.profile().ties_session_to_coordinator)
        for_each_receiver([&](receiver_core& receiver) {
            misses = misses
                     || (receiver.unsettled().transacted().has_deferred_accept_in(of)
                         && is_shared(*receiver.session(), owner));
        });
    return misses;
}

/// Whether a transaction that was not begun on `owner` has sent on `session`.
bool connection_transactions::is_shared(session_core const& session,
                                        session_core const& owner) const
{
    return std::ranges::any_of(on_.sessions(), [&](auto const& other) {
        return other.get() != &owner && controller_of(*other).has_sent_on(session);
    });
}

void connection_transactions::on_late_answer() const
{
    for_each_receiver(
        [](receiver_core& receiver) { receiver.unsettled().transacted().after_discharge(); });
}

/// A send that is still waiting would follow the discharge, with an id that is free again. For a
/// commit, that can only be one that was started after it.
void connection_transactions::withdraw_sends(transaction_posts const& of) const
{
    if (of.count() > 0)
        for (auto const& session : on_.sessions().snapshot()) withdraw_sends_on(*session, of);
}

bool connection_transactions::is_aborting(transaction_posts const& of) const
{
    auto const aborts = [&](auto const& link) {
        return !link->is_receiver()
               && static_cast<sender_core&>(*link).transacted().is_aborting(of);
    };
    auto const has_abort = [&](auto const& session) {
        return std::ranges::any_of(session->links(), aborts);
    };
    return of.has_partial_send() && std::ranges::any_of(on_.sessions(), has_abort);
}

void connection_transactions::withdraw_commit(transaction_posts const& doomed) const
{
    for (auto const& session : on_.sessions().snapshot())
        if (auto const link = controller_of(*session).current_link(); link.sender)
            link.discharges->withdraw_commit(doomed);
}

void connection_transactions::review_receivers(transaction_posts const& of) const
{
    if (!of.has_settlements())
        return;
    for_each_receiver([&](receiver_core& receiver) {
        if (receiver.abandoned() && receiver.end().place().has_settled_in(of))
            receiver.end().place().publish_stage();
    });
}

}  // namespace sluice::client::detail
