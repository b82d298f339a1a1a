// The pauses of failed deliveries, and their way back to the application or the peer.
#include "client/driver/receiving/failed_deliveries.hpp"

#include "client/driver/receiver_core.hpp"

namespace sluice::client::detail {

failed_deliveries::failed_deliveries(receiver_core& link, receiver_options const& options)
    : link_{link},
      kept_{options.prefetch_bytes_max, options.failure_backoff_max},
      return_delays_{.first = retry_pause{}.first, .max = options.failure_backoff_max}
{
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

[[gnu::noinline]] void failed_deliveries::on_outcome(delivery_ref const& d, std::uint64_t next_key)
{
    auto const is_delayed = backs_off(*d, next_key);
    if (d->incoming && d->is_body_unused() && !d->failed)
        d->incoming->link().recycle_body(*d->incoming, std::move(d->body));
    if (is_delayed && !is_ending())
        hold(d);
    else
        end_pause(d);
}

bool failed_deliveries::backs_off(delivery_core const& d, std::uint64_t next_key)
{
    auto const source = link_.source().profile();
    if (!d.dropped)
        return d.outcome == outcome_kind::rejected && source.redelivers_rejected;
    if (d.failed || d.on_drop == delivery_core::backoff::always)
        return true;
    if (d.on_drop == delivery_core::backoff::never
        || !source.redelivers(read_returned(d.visible_body(), false)))
        return false;
    if (!dropped_)
        dropped_ = std::make_unique<dropped_messages>();
    return dropped_->is_repeated({.encoded_message = d.visible_body(),
                                  .number = d.key,
                                  .next_number = next_key,
                                  .now = link_.core().now()});
}

void failed_deliveries::hold(delivery_ref const& d)
{
    if (d->failed && way_for_dropped(*d) == way_back::keep && link_.unsettled().find(d->key)) {
        pausing_.emplace(d->key, d);
        kept_.on_failure(d->key, d->body.size(), d->retried_at, link_.core().now());
        return review_at(link_.core().now());
    }
    return_later(d);
    if (d->paced && d->incoming)  // A prefetch full of bad requests would hold up the good ones.
        link_.credit().exempt(*d, exemption::refused);
    auto const* const who =
        d->on_drop == delivery_core::backoff::always ? "the handler of the " : "a caller of the ";
    if (d->dropped && !d->failed)
        link_.core().container().log()->write(log_level::warning, "unsettled deliveries",
                                              who + link_.refers_to()
                                                  + " dropped a delivery without settling it, so "
                                                    "it is released and comes again; call "
                                                    "accept(), reject(), modify() or release()");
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
    for (auto const& [key, d] : std::exchange(pausing_, {})) end_pause(d);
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
        if (!d->stale
            && link_.core().now() - d->arrived >= unsettled_time_max(link_.core().profile()))
            return link_.unsettled().give_back(d, way_back::release);
    }
    link_.unsettled().give_back(d, way_for_dropped(*d));
}

[[gnu::noinline]] void failed_deliveries::on_gone(delivery_ref const& d, bool is_stale)
{
    using enum kept_messages::ending;
    auto const is_refusal = [&] {
        auto const kind = engine::kind_of(d->encoded_outcome());
        return kind == outcome_kind::rejected || kind == outcome_kind::modified;
    };
    auto const has_no_result = is_stale || d->outcome == outcome_kind::released;
    auto const how = has_no_result ? lost : is_refusal() ? given_up : succeeded;
    if (pausing_.erase(d->key) > 0)
        return_later(d);
    if (kept_.on_end(d->key, how, link_.core().now()))
        review_at(link_.core().now());
}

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
    link_.mark_active();
    auto const due = kept_.review(link_.credit().ledger().target(), link_.core().now());
    for (auto const key : due.exclude)
        link_.credit().exempt(*link_.unsettled().find(key), exemption::kept);
    link_.set_stalled(due.is_stalled);
    if (due.reports_stall)
        link_.warn("stalled receivers",
                   " is stalled: it keeps " + std::to_string(kept_.count()) + " failed messages of "
                       + std::to_string(kept_.bytes())
                       + " bytes, and requests no more until one is settled; call reject() for a "
                         "message that can never succeed");
    if (due.next_review)
        review_at(*due.next_review);
    for (auto const key : due.retry)
        if (auto const paused = pausing_.extract(key))
            end_pause(paused.mapped());
}

}  // namespace sluice::client::detail
