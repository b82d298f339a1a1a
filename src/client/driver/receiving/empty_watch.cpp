// When to drain, and what to tell the calls that wait.
#include "client/driver/receiving/empty_watch.hpp"

#include "client/driver/receiver_core.hpp"

namespace sluice::client::detail {

empty_check::time_point empty_watch::now() const
{
    return empty_check::time_point{link_.core().now()};
}

/// An echo shows only that the peer is alive, so it counts as a drain that was answered early.
empty_check::rules empty_watch::rules() const
{
    auto const& peer = link_.core().profile();
    return {.drains_early =
                peer.answers_drain_early || peer.fails_on_drain || link_.demand() != nullptr,
            .reconnects = link_.core().options().reconnect.has_value()};
}

void empty_watch::on_call()
{
    if (check_)
        check_->on_traffic(now());
    link_.credit().supply_call();
    if (!awaits_echo_)
        link_.core().arm(
            review_, silence + 3 * std::chrono::floor<milliseconds>(link_.counters().round_trip));
}

void empty_watch::review()
{
    if (std::exchange(awaits_echo_, false))
        return on_answer(false, !link_.credit().is_held_up());
    if (!link_.awaits_empty())
        return;
    link_.credit().supply_call();
    if (!link_.credit().can_check())
        return link_.core().arm(review_, pause);
    if (!check_)
        check_.emplace(rules(), now());
    if (was_lost_ && !check_->was_lost())
        check_->on_lost();
    if (!check_->begin(now()))
        return;
    if (!link_.core().profile().fails_on_drain)
        return link_.credit().begin_check();
    awaits_echo_ = true;
    link_.engine()->request_flow(true);
    link_.core().arm(review_, link_.timeout());
}

void empty_watch::on_flow()
{
    if (std::exchange(awaits_echo_, false))
        on_answer(true, !link_.credit().is_held_up());
}

void empty_watch::on_answer(bool answered, bool is_quiet)
{
    if (!check_ || link_.ended())
        return;
    if (!is_quiet || link_.unsettled().has_failed())
        check_->on_traffic(now());
    check_->on_drained(answered, now());
    if (!check_->is_empty() && !check_->is_unanswered())
        return link_.core().arm(review_, pause);
    link_.core().disarm(review_);
    was_lost_ = false;
    link_.complete_empty(
        std::exchange(check_, std::nullopt)->is_empty()
            ? nullptr
            : make_failure(error::timed_out,
                           link_.refers_to()
                               + ": the peer did not confirm that the queue is empty, because it "
                                 "did not answer the drain"));
}

void empty_watch::on_lost()
{
    was_lost_ = true;
    awaits_echo_ = false;
    check_.reset();
    if (link_.awaits_empty())
        link_.core().arm(review_, pause);
}

void empty_watch::on_link_gone() noexcept { link_.core().disarm(review_); }

}  // namespace sluice::client::detail
