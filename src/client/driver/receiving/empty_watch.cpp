// When to drain, and what to tell the calls that wait.
#include "client/driver/receiving/empty_watch.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/state/subscription_rules.hpp"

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

void empty_watch::on_attach_sent() noexcept { asked_at_ = now(); }

void empty_watch::on_attached() noexcept
{
    round_trip_ = std::chrono::floor<milliseconds>(now() - asked_at_);
}

void empty_watch::on_call(milliseconds timeout)
{
    if (check_)
        check_->on_traffic();
    has_new_call_ = true;
    link_.core().schedule_flush(link_.shared_from_this());
    if (echo_)
        return;
    // A drain would interrupt the renewals of a flow of messages, which take a round trip each.
    auto const is_flowing = link_.counters().messages != messages_before_;
    link_.core().arm(
        review_,
        silence + std::min({(is_flowing ? 2 : 0) * round_trip_, renewal_max, timeout / 4}));
}

void empty_watch::supply_new_call()
{
    has_new_call_ = false;
    if (link_.awaits_empty())
        link_.credit().supply_call();
}

void empty_watch::review()
{
    if (echo_)
        return review_echo();
    if (!link_.awaits_empty())
        return;
    link_.credit().supply_call();
    if (!link_.credit().can_check())
        return link_.core().arm(review_, pause);
    if (!check_)
        check_.emplace(rules());
    if (was_lost_ && !check_->was_lost())
        check_->on_lost();
    if (!check_->begin())
        return;
    asked_at_ = now();
    if (!link_.core().profile().fails_on_drain)
        return link_.credit().begin_check();
    echo_ = flows_received();
    link_.engine()->request_flow(true);
    link_.core().arm(review_, pause);
}

/// The engine counts a flow that changes nothing, but has no event for it.
void empty_watch::review_echo()
{
    auto const answered = flows_received() > *echo_;
    if (!answered && std::chrono::floor<milliseconds>(now() - asked_at_) < link_.timeout())
        return link_.core().arm(review_, pause);
    echo_.reset();
    on_answer(answered, !link_.credit().is_held_up());
}

std::uint64_t empty_watch::flows_received() const noexcept
{
    auto const* const session = link_.session()->engine();
    return session ? session->counters().flows_received : 0;
}

/// A receiver without a handle drops what arrives, so its drain proves nothing.
void empty_watch::on_answer(bool answered, bool is_quiet)
{
    if (!check_ || link_.ended() || link_.abandoned())
        return;
    round_trip_ = std::min(round_trip_, std::chrono::floor<milliseconds>(now() - asked_at_));
    if (!is_quiet || link_.unsettled().failed().holds_any())
        check_->on_traffic();
    check_->on_drained(answered, now());
    if (!check_->is_empty() && !check_->is_unanswered())
        return link_.core().arm(review_, pause);
    link_.core().disarm(review_);
    was_lost_ = false;
    messages_before_ = link_.counters().messages;
    link_.complete_empty(doubt(std::exchange(check_, std::nullopt)->is_empty()));
}

failure_ptr empty_watch::doubt(bool is_confirmed) const
{
    if (!is_confirmed)
        return make_failure(error::timed_out,
                            link_.refers_to()
                                + ": the peer did not confirm that the queue is empty, because it "
                                  "did not answer the drain");
    if (may_hide_messages(link_.end().asked().source, link_.counters(), link_.core().profile()))
        return make_failure(error::precondition_failed,
                            link_.refers_to()
                                + ": the queue may have further messages, because this broker "
                                  "shows a selector or a browser only the first few hundred; "
                                  "to empty it, receive without them");
    return nullptr;
}

void empty_watch::on_lost()
{
    was_lost_ = true;
    restart();
}

void empty_watch::restart()
{
    echo_.reset();
    check_.reset();
    if (link_.awaits_empty())
        link_.core().arm(review_, pause);
}

void empty_watch::on_link_gone() noexcept { link_.core().disarm(review_); }

}  // namespace sluice::client::detail
