// Joining transactions, and writing or deferring their outcomes.
#include "client/driver/receiving/transacted_outcomes.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/state/subscription_rules.hpp"
#include "client/state/transacted_end.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {
namespace {

/// It refers to `d`, which has an outcome in a transaction.
transactional_state transactional_state_of(delivery_core const& d)
{
    delivery_state state;
    std::ignore = decode(d.encoded_outcome(), state);
    return std::get<transactional_state>(state);
}

outcome_kind outcome_in_transaction(delivery_core const& d)
{
    return engine::kind_of(transactional_state_of(d).outcome);
}

bool is_transactional_accept(delivery_core const& d)
{
    return outcome_in_transaction(d) == outcome_kind::accepted;
}

/// Whether the peer delivers the link's unsettled messages again after its end.
bool redelivers(receiver_core& link, bool is_ended_by_peer)
{
    auto const unsubscribes =
        !is_ended_by_peer && !link.session()->closing() && link.unsubscribes();
    return !(link.engine() && link.engine()->error().condition == condition::resource_deleted)
           && redelivers_after_end(link.end().asked().source, link.remote().source, unsubscribes,
                                   link.core().profile());
}

end_progress end_progress_of(delivery_core const& d)
{
    if (!d.incoming || d.incoming->link().over())
        return end_progress::over;
    auto const& link = d.incoming->link();
    if (!link.attached() || link.session().state() != engine::session_state::mapped)
        return end_progress::written;
    return d.link->closing() || d.link->ended() ? end_progress::requested : end_progress::none;
}

}  // namespace

bool transacted_outcomes::try_enlist(delivery_core const& d)
{
    if (!admits(*d.transaction, d))
        return false;
    join(d.transaction);
    return true;
}

/// Dooms the transaction if its commit would miss the outcome of `d`.
bool transacted_outcomes::admits(transaction_posts& transaction, delivery_core const& d)
{
    auto const end = end_progress_of(d);
    auto const would_repeat =
        end != end_progress::none && is_transactional_accept(d) && redelivers(link_, false);
    if (!misses_commit(link_.core().profile(), end, would_repeat))
        return true;
    transaction.doom(
        make_failure(error::stale_delivery,
                     link_.refers_to() + " was lost or closed before a delivery was settled"));
    return false;
}

void transacted_outcomes::join(std::shared_ptr<transaction_posts> const& transaction)
{
    if (std::ranges::count(transactions_, transaction) > 0)
        return;
    transactions_.push_back(transaction);
    transaction->on_settlement(&*link_.session());
    transaction->when_discharge_requested([this, weak = link_.weak_from_this()] {
        if (auto const link = weak.lock(); link && link->abandoned())
            link_.end().place().announce_end();
    });
    transaction->when_over([this, weak = link_.weak_from_this(), over = transaction.get()] {
        if (auto const link = weak.lock())
            link->core().post_follow_up([this, link, over] { on_over(over); });
    });
}

/// @param which may be freed already, and its address used again
void transacted_outcomes::on_over(transaction_posts const* which)
{
    auto const is_that = [&](auto const& t) { return t.get() == which && t->state().is_over(); };
    std::erase_if(transactions_, is_that);
    std::erase_if(accepted_in_, is_that);
    if (link_.end().asked().rcv_settle_mode == receiver_settle_mode::second)
        link_.unsettled().forget_discharged();
    after_discharge();
    if (link_.abandoned())
        link_.on_events_done();
}

void transacted_outcomes::write_or_defer(delivery_ref const& d)
{
    auto const& in = *d->transaction;
    // See write_held_accepts().
    auto const is_open =
        end_progress_of(*d) == end_progress::none && !link_.end().stop().has_stopped();
    auto const action = in.state().at_settlement(
        link_.core().profile(), is_transactional_accept(*d), !d->incoming->link().over(),
        {.has_failed = is_open && in.failed(), .awaits_sends = is_open && in.count() > 0});
    if (action != outcome_action::defer)
        return write_as(d, action);
    deferred_.push_back(d);
    link_.credit().exempt(*d, exemption::committing);
    if (link_.streamed())
        link_.unsettled().discard_body(d);
    if (link_.abandoned())
        link_.core().schedule_flush(link_.shared_from_this());
}

void transacted_outcomes::write_as(delivery_ref const& d, outcome_action action)
{
    auto const write = [&](delivery_state const& state) {
        auto const octets = encoded(state);
        link_.unsettled().write_outcome(d, {octets});
    };
    if (action == outcome_action::in_transaction || action == outcome_action::accept_in_transaction)
        note_unsettled(*d);
    switch (action) {
    case outcome_action::defer: return deferred_.push_back(d);
    case outcome_action::in_transaction:
        if (is_transactional_accept(*d))
            note_accept(d->transaction);
        return link_.unsettled().write_outcome(d, d->encoded_outcome());
    case outcome_action::accept_in_transaction:
        return write(transactional_state{.txn_id = transactional_state_of(*d).txn_id,
                                         .outcome = {encoded_accepted}});
    case outcome_action::outside_transaction:
        return link_.unsettled().write_outcome(d, transactional_state_of(*d).outcome);
    case outcome_action::return_as_failed: return write(modified{.delivery_failed = true});
    case outcome_action::release: return write(released{});
    }
}

void transacted_outcomes::note_unsettled(delivery_core const& d)
{
    if (d.incoming->link().rcv_settle_mode() == receiver_settle_mode::second)
        unsettled_in_[d.transaction].insert(d.incoming->id().value());
}

/// A rollback leaves an unsettled delivery with its receiver, where the application can no longer
/// settle it. [4.4.4]
void transacted_outcomes::return_rolled_back()
{
    std::erase_if(unsettled_in_, [this](auto const& entry) {
        auto const state = entry.first->state();
        if (!state.is_over() || state.is_overdue())
            return false;
        auto* const link = link_.engine();
        if (state.result() == transaction_result::committed || !link || !link->attached())
            return true;
        link_.on_traffic();
        auto const failed = encoded(delivery_state{modified{.delivery_failed = true}});
        link->for_each_delivery([&](engine::incoming_delivery& d) {
            if (entry.second.contains(d.id().value()))
                std::ignore = link->update(d, {failed});
        });
        return true;
    });
}

void transacted_outcomes::note_accept(std::shared_ptr<transaction_posts> const& in)
{
    in->accepts().on_accept(&link_);
    if (std::ranges::count(accepted_in_, in) == 0)
        accepted_in_.push_back(in);
    review_accepts(false);
}

void transacted_outcomes::resume_deferred(delivery_ref const& d, outcome_action action)
{
    if (action != outcome_action::defer) {
        if (!d->incoming)
            return;
        link_.on_traffic();
    }
    write_as(d, action);
}

bool transacted_outcomes::has_deferred_accept_in(transaction_posts const& which) const
{
    return std::ranges::any_of(deferred_, [&](auto const& d) {
        return d->transaction.get() == &which && is_transactional_accept(*d);
    });
}

bool transacted_outcomes::has_deferred_in(transaction_posts const& which) const noexcept
{
    return std::ranges::any_of(deferred_,
                               [&](auto const& d) { return d->transaction.get() == &which; });
}

void transacted_outcomes::before_discharge(transaction_posts& of, bool is_session_shared)
{
    for (auto const& d : std::exchange(deferred_, {})) {
        if (d->transaction.get() != &of) {
            deferred_.push_back(d);
            continue;
        }
        auto const is_accept = is_transactional_accept(*d);
        auto const action =
            of.state().before_discharge(link_.core().profile(), is_accept, is_session_shared,
                                        {.has_failed = of.failed() != nullptr});
        if (d->incoming && action == outcome_action::in_transaction && !is_accept)
            of.set_irrevocable();
        resume_deferred(d, action);
    }
}

void transacted_outcomes::after_discharge()
{
    for (auto const& d : std::exchange(deferred_, {})) {
        auto const& in = *d->transaction;
        resume_deferred(d, in.state().after_discharge(link_.core().profile(),
                                                      {.has_failed = in.failed() != nullptr}));
    }
    return_rolled_back();
}

// ---- the end of the link

void transacted_outcomes::give_up_deferred(delivery_ref const& d)
{
    if (writes_deferred_at_end(link_.core().profile(), end_progress_of(*d)))
        return write_as(d, outcome_action::outside_transaction);
    if (outcome_in_transaction(*d) == outcome_kind::rejected)
        link_.warn("rejections in transactions",
                   " ended before its transaction was committed, so the rejected message is "
                   "delivered again; commit before closing the receiver");
    link_.unsettled().leave(d);
}

/// An accept that only waits for the sends of its transaction cannot wait beyond its link.
void transacted_outcomes::write_held_accepts()
{
    if (!link_.core().profile().counts_rollback_unlike_release)
        return;
    for (auto const& d : std::exchange(deferred_, {})) {
        auto& in = *d->transaction;
        if (!is_transactional_accept(*d))
            deferred_.push_back(d);
        else if (in.state().closed() || in.failed() || !admits(in, *d))
            link_.unsettled().leave(d);
        else
            resume_deferred(d, outcome_action::in_transaction);
    }
}

void transacted_outcomes::on_stopped()
{
    write_held_accepts();
    doom_doubtful(false);
}

void transacted_outcomes::on_outcomes_overtaken()
{
    write_held_accepts();
    doom_doubtful(true);
}

void transacted_outcomes::on_link_ending()
{
    after_discharge();
    write_held_accepts();
    unsettled_in_.clear();
    for (auto const& d : std::exchange(deferred_, {})) give_up_deferred(d);
    for (auto const& t : std::exchange(transactions_, {}))
        if (link_.core().profile().drops_transactional_outcomes_on_detach)
            doom(*t, " ended before the commit, and the peer forgets its settlements; commit "
                     "before closing the receiver");
    auto const* const session = link_.engine() ? &link_.engine()->session() : nullptr;
    review_accepts(session && (session->ended_by_peer() || !session->error().empty()));
}

/// A detach without an error can be the answer to ours.
void transacted_outcomes::on_detached(std::error_code code)
{
    write_held_accepts();
    review_accepts(code == error::link_detached_by_peer
                   && !(link_.closing() && link_.engine()->error().empty()));
}

/// A commit can still precede the detach while the receiver stops.
void transacted_outcomes::review_accepts(bool is_ended_by_peer)
{
    if (link_.engine() && (link_.engine()->over() || link_.end().stop().has_stopped()))
        doom_doubtful(is_ended_by_peer);
}

void transacted_outcomes::doom_doubtful(bool is_ended_by_peer)
{
    if (accepted_in_.empty() || !link_.engine())
        return;
    written_accept accept{.would_repeat = redelivers(link_, is_ended_by_peer),
                          .settles_second =
                              link_.engine()->rcv_settle_mode() == receiver_settle_mode::second,
                          .is_ended_by_peer = is_ended_by_peer};
    for (auto const& t : accepted_in_) {
        accept.is_confirmed = !t->accepts().contains(&link_);
        if (may_lose(link_.core().profile(), accept))
            doom(*t, " ended before the commit, and the peer might commit without its accepts");
    }
}

void transacted_outcomes::doom(transaction_posts& transaction, char const* why)
{
    transaction.doom(make_failure(error::stale_delivery, link_.refers_to() + why));
    link_.session()->transactions().withdraw_commit(transaction);  // A detach would overtake it.
}

}  // namespace sluice::client::detail
