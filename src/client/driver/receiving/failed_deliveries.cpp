// The pauses of failed deliveries, and their way back to the application or the peer.
#include "client/driver/receiving/failed_deliveries.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/retries/retry_status.hpp"
#include "client/state/returned_messages.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {

failed_deliveries::failed_deliveries(receiver_core& link, receiver_options const& options)
    : link_{link},
      options_{options},
      return_delays_{.first = retry_pause{}.first, .max = options.failure_backoff_max}
{
}

failed_deliveries::known_messages& failed_deliveries::known()
{
    if (!known_)
        known_ = std::make_unique<known_messages>(
            retry_queue{{.workers = retry_rules::unknown_workers,
                         .pause = {.max = options_.failure_backoff_max},
                         .held_max = credit_ledger::failed_max,
                         .held_bytes_max = options_.prefetch_bytes_max,
                         .hold_max = unsettled_time_max(link_.core().profile())}});
    return *known_;
}

message_identity failed_deliveries::identify(delivery_core const& d) const
{
    return identity_of(d.visible_body(), link_.core().profile());
}

bool failed_deliveries::holds_any() const noexcept
{
    return (known_ && !known_->queue.held().waiting().empty())
           || std::ranges::any_of(returning_, [](auto const& d) { return d->dropped; });
}

bool failed_deliveries::is_ending() const
{
    return link_.unsettled().is_flushed() || link_.ended() || link_.handlers()->is_closed();
}

way_back failed_deliveries::way_for_dropped(delivery_core const& d) const
{
    if (d.failed)
        return way_for_failed(d.stale);
    return plan_return(is_ending() ? return_cause::link_end : return_cause::unwanted,
                       link_.source().profile(), {});
}

way_back failed_deliveries::way_for_failed(bool is_stale) const
{
    auto const stops = link_.closes() || link_.end().stop().state() != stop_state::running;
    return plan_retry({.is_ending = is_ending() || stops || is_stale,
                       .is_streamed = link_.streamed(),
                       .is_server = link_.core().is_server(),
                       .has_locks = link_.core().profile().keeps_locks_of_ended_links},
                      link_.source().profile());
}

// ---- messages that come again

void failed_deliveries::on_rejected(delivery_core const& d)
{
    if (d.transaction)
        known().rejected_in_transactions.add(d.transaction, {.identity = identify(d)});
    else if (!d.is_transactional())
        known().rejected.remember(identify(d), {.is_rejected = true}, link_.core().now());
}

[[gnu::noinline]] bool failed_deliveries::recognise(delivery_ref const& d)
{
    auto const now = link_.core().now();
    auto& rejected = known_->rejected;
    known_->rejected_in_transactions.review(transaction_result::committed, [&](auto const& each) {
        rejected.remember(each.identity, {.is_rejected = true}, now);
    });
    auto rest = d->visible_body();
    sluice::header first;
    auto const may_be_rejected =
        !rejected.empty() && !decode(rest, first) && first.prior_deliveries() > 0;
    if (d->settled || (!may_be_rejected && known_->queue.memory().empty()))
        return true;
    auto const identity = identify(*d);
    if (rejected.recall(identity, now)) {
        repeat_rejection(d, identity);
        return false;
    }
    if (auto const past = known_->queue.memory().recall(identity, now)) {
        d->raise_attempts_to(past->attempts);
        adopt(d, *past);
    }
    return true;
}

/// Each rejection brings it closer to the delivery limit, which is its only way out of the queue.
void failed_deliveries::repeat_rejection(delivery_ref const& d, message_identity const& identity)
{
    // Beyond this delivery count, the queue probably has no delivery limit.
    constexpr std::uint32_t prompt_rejections_max = 128;
    known_->rejected.remember(identity, {.is_rejected = true}, link_.core().now());
    d->body = {};
    d->answered = d->counted = true;
    d->outcome = outcome_kind::rejected;
    d->set_outcome_state(encoded(delivery_state{rejected{}}));
    auto const is_endless = identity.delivery_count >= prompt_rejections_max;
    if (is_endless && !std::exchange(has_reported_repeats_, true))
        link_.warn("repeated rejections",
                   ": a rejected message has come again " + std::to_string(identity.delivery_count)
                       + " times, and stays in the queue; set the queue's maximumDeliveryAttempts");
    if ((!is_endless && !delays_all_repeats_) || is_ending()
        || returning_.size() >= credit_ledger::retried_max)
        return link_.unsettled().settle(d);
    return_later(d);
    link_.credit().exempt(*d, exemption::refused);
}

// ---- deliveries without an outcome

[[gnu::noinline]] void failed_deliveries::on_dropped(delivery_ref const& d)
{
    auto const is_delayed = backs_off(*d);
    if (d->incoming && d->is_body_unused() && !d->failed)
        d->incoming->link().recycle_body(*d->incoming, std::move(d->body));
    if (!is_delayed || is_ending())
        return end_pause(d);
    if (d->failed && way_for_dropped(*d) == way_back::keep && link_.unsettled().find(d->key))
        return keep(d);
    return_later(d);
    auto const* const who =
        d->on_drop == delivery_core::backoff::always ? "the handler of the " : "a caller of the ";
    if (!d->failed)
        link_.core().container().log()->write(log_level::warning, "unsettled deliveries",
                                              who + link_.refers_to()
                                                  + " dropped a delivery without settling it, so "
                                                    "it is released and comes again; call "
                                                    "accept(), reject(), modify() or release()");
}

/// A caller may drop a message once. It is a repeat if an equal one was dropped before it arrived.
bool failed_deliveries::backs_off(delivery_core const& d)
{
    if (d.failed || d.on_drop == delivery_core::backoff::always)
        return true;
    if (d.on_drop == delivery_core::backoff::never
        || !link_.source().profile().redelivers(read_returned(d.visible_body(), false)))
        return false;
    auto const now = link_.core().now();
    auto const identity = identify(d);
    auto const past = known().dropped.recall(identity, now);
    known_->dropped.remember(identity, past.value_or(failure_history{.first_failure = now}), now);
    return past && d.arrived >= past->first_failure;
}

void failed_deliveries::adopt(delivery_ref const& d, failure_history const& past)
{
    auto const slot = known().queue.adopt(
        {.size = d->body.size(),
         .arrived = d->arrived,
         .identity = identify(*d),
         .can_return = link_.source().profile().redelivers(read_returned(d->body, false))},
        past, link_.core().now());
    known_->kept.resize(std::max(known_->kept.size(), slot + 1));
    known_->kept[slot] = d;
    d->retry_slot = slot;
}

void failed_deliveries::keep(delivery_ref const& d)
{
    auto const now = link_.core().now();
    auto const started = std::exchange(d->retried_at, std::nullopt);
    if (!d->retry_slot)
        adopt(d, {});
    if (d->exempt == exemption::none && !d->is_postponed)
        known_->in_prefetch.insert(d->key);
    auto& queue = known_->queue;
    if (d->is_postponed)
        queue.on_postponed(*d->retry_slot);
    else
        queue.on_failure(*d->retry_slot, queue.held()[*d->retry_slot].identity, custody::here, now,
                         started.value_or(now));
    review_at(now);
}

delivery_ref failed_deliveries::take_kept(message_slot slot)
{
    auto d = std::exchange(known_->kept[slot], nullptr);
    d->retry_slot.reset();
    known_->in_prefetch.erase(d->key);
    return d;
}

void failed_deliveries::return_later(delivery_ref const& d)
{
    constexpr milliseconds healthy_after{5'000};
    returning_.push_back(d);
    if (return_.armed())
        return;
    if (link_.core().now() - returned_at_ >= healthy_after)
        return_delays_.reset();
    link_.core().arm(return_, return_delays_.next());
}

void failed_deliveries::return_all()
{
    link_.core().disarm(return_);
    returned_at_ = link_.core().now();
    for (auto const& d : std::exchange(returning_, {})) end_pause(d);
}

void failed_deliveries::flush()
{
    link_.core().disarm(review_);
    while (known_ && !known_->queue.held().waiting().empty()) {
        auto const slot = known_->queue.held().waiting().first();
        known_->queue.on_lost(slot, link_.core().now());
        end_pause(take_kept(slot));
    }
    if (!returning_.empty())
        return_all();
}

/// After a loss, only the next attach tells whether a kept delivery can still be settled. If it
/// cannot, the peer sends the message again, which takes credit. A drained link gets none.
void failed_deliveries::end_pause(delivery_ref const& d)
{
    if (!d->dropped)
        return link_.unsettled().settle(d);
    if (d->failed && way_for_failed(false) == way_back::keep) {
        if (d->away || link_.away() || !link_.engine() || link_.engine()->over())
            return return_later(d);
        if (d->stale && !link_.credit().ledger().is_drained())
            link_.credit().on_discarded(d->own_credit);
    }
    link_.unsettled().give_back(d, way_for_dropped(*d));
}

[[gnu::noinline]] void failed_deliveries::on_gone(delivery_ref const& d, bool is_stale)
{
    auto& queue = known_->queue;
    auto const now = link_.core().now();
    auto const kind = is_stale ? outcome_kind::released : d->given_outcome();
    auto const comes_again = kind == outcome_kind::released || kind == outcome_kind::modified;
    auto const is_success = !comes_again && kind != outcome_kind::rejected;
    if (!d->retry_slot) {
        if (!is_success || !queue.is_in_run())
            return;
        queue.on_other_success();
        return review_at(now);
    }
    auto const slot = *d->retry_slot;
    auto const was_pausing = !queue.is_running(slot);
    if (was_pausing || comes_again)
        queue.on_lost(slot, now);
    else if (is_success)
        queue.on_success(slot, now);
    else
        queue.on_declined(slot, now);
    auto const gone = take_kept(slot);
    if (was_pausing)
        return_later(gone);
    review_at(now);
}

// ---- the steps of the retry_queue

void failed_deliveries::review_at(clock_time due)
{
    if (is_ending() || (review_.armed() && review_due_ <= due))
        return;
    review_due_ = due;
    link_.core().disarm(review_);
    link_.core().arm(review_, std::max(due - link_.core().now(), clock_time{}));
}

void failed_deliveries::review()
{
    if (is_ending())
        return flush();
    using enum retry_queue::action;
    link_.mark_active();
    auto& queue = known_->queue;
    auto const now = link_.core().now();
    for (auto step = queue.next(now); step.what != wait; step = queue.next(now)) {
        if (step.what == run) {
            end_pause(delivery_ref{known_->kept[step.message]});
        } else if (step.what == release) {
            queue.on_lost(step.message, now);
            link_.unsettled().give_back(take_kept(step.message), way_back::release);
        } else if (!make_room()) {
            break;
        }
    }
    link_.set_stalls_at(stalls_at(queue));
    if (auto const oldest = oldest_failed(queue); oldest && queue.is_full())
        link_.log().on_limit(known_->kept[*oldest]->label(), queue.held().count(),
                             queue.held().bytes(), now);
    if (auto const due = queue.deadline(now); due != never_due)
        review_at(due);
}

/// A new message can pass a kept one once that has left the prefetch. A prefetch of 1 asks for
/// order, and other kinds of credit do not count unsettled messages.
bool failed_deliveries::make_room()
{
    auto& keys = known_->in_prefetch;
    if (keys.empty() || link_.credit().ledger().target() <= 1)
        return false;
    link_.credit().exempt(*link_.unsettled().find(keys.extract(keys.begin()).value()),
                          exemption::kept);
    known_->queue.on_room_made(link_.core().now());
    return true;
}

}  // namespace sluice::client::detail
