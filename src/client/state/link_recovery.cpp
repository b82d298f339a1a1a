// The transitions of a link's recovery.
#include "client/state/link_recovery.hpp"

#include <algorithm>
#include <cassert>
#include <cstdlib>
#include <utility>

namespace sluice::client::detail {
namespace {

/// Broker-J never answers an attach that meets the end of the link's old connection, nor RabbitMQ
/// one that precedes the election of a queue's leader. Only another attach helps.
constexpr milliseconds first_patience{5'000};

}  // namespace

bool link_recovery::accepts(event e) const noexcept
{
    using enum recovery_state;
    switch (e) {
    case event::attach:
    case event::failed: return state_ == waiting;
    case event::attached: return state_ == attaching;
    case event::message_refused: return state_ == attached || state_ == renewing;
    case event::interrupt: return state_ >= attached;
    case event::detached: return state_ >= attaching;
    case event::timer: return state_ == backing_off || state_ == attaching || state_ == renewing;
    case event::session_lost:
    case event::lost: return true;
    }
    std::abort();
}

milliseconds link_recovery::on_attach(attach_facts facts)
{
    assert(accepts(event::attach));
    state_ = recovery_state::attaching;
    latest_ = facts;
    // A peer that is merely slow gets the whole time at a later attempt.
    auto const hurries = facts.private_session
                             ? facts.has_spare_channels && unanswered_ < unanswered_max
                             : with_connection_ && unanswered_ == 0 && !facts.followed_timeout;
    return hurries ? std::min(timeout_, first_patience) : timeout_;
}

void link_recovery::on_attached(clock_time now)
{
    assert(accepts(event::attached));
    state_ = recovery_state::attached;
    attached_at_ = now;
    ++attaches_;
    unanswered_ = 0;
    without_map_ = with_connection_ = latest_.early = false;
}

bool link_recovery::on_interrupt(recovery_state how)
{
    assert(accepts(event::interrupt) && how > recovery_state::attached);
    if (state_ != recovery_state::attached)
        return false;
    state_ = how;
    return true;
}

recovery_action link_recovery::on_detached(failed_attempt failure, clock_time now, bool closed)
{
    using enum recovery_action::kind;
    assert(accepts(event::detached));
    auto const& why = failure.why->error;
    if (state_ == recovery_state::renewing && why.empty()) {
        without_map_ = true;
        return release({.what = attach});
    }
    if (!options_ || (attaches_ == 0 && !is_unavailable_on_host(why)))
        return {};
    if (state_ == recovery_state::suspending && why.empty())
        return release({.what = retry, .delay = options_->initial_delay});
    if (latest_.early)
        return release({.what = attach});
    auto const is_complete = closed && why.empty() && !peer_.never_completes_links;
    auto const transient = !is_complete && is_transient(*failure.why);
    last_refusal_ = failure.why;
    return release(back_off(std::move(failure), transient, now));
}

/// Each refusal uses up a message, so refusals in a row are no reason for a longer backoff.
recovery_action link_recovery::on_message_refused(failed_attempt failure, clock_time now)
{
    assert(accepts(event::message_refused));
    if (!options_)
        return {};
    schedule_.reset();
    return release(back_off(std::move(failure), true, now));
}

recovery_action link_recovery::on_failed(failed_attempt failure, clock_time now)
{
    assert(accepts(event::failed));
    if (!options_)
        return {.what = recovery_action::kind::give_up};
    return release(back_off(std::move(failure), true, now));
}

/// A new connection may end the peer's silence, but not at the expense of links that work.
recovery_action link_recovery::on_timer(failed_attempt silence, bool others_work, clock_time now)
{
    using enum recovery_action::kind;
    assert(accepts(event::timer));
    if (state_ == recovery_state::backing_off) {
        // Another instance holds its lock on every host.
        auto const moves = last_refusal_ && unanswered_ == 0 && failures() >= refusals_per_host
                           && last_refusal_->error.condition != condition::resource_locked;
        state_ = recovery_state::waiting;
        return {.what = moves ? attach_elsewhere : attach};
    }
    ++unanswered_;
    if (!options_)
        return {.what = withdraw};
    if (latest_.private_session)
        return release(back_off(std::move(silence), true, now));
    if (!others_work || peer_.silence_needs_new_connection)
        return {.what = with_connection_ && unanswered_ < unanswered_max ? reconnect : withdraw};
    // The name stays in use until the peer answers, so the next attempt is a further wait.
    auto next = back_off(std::move(silence), true, now);
    next.what = next.what == retry ? wait : withdraw;
    next.delay = std::max(next.delay, timeout_);
    return next;
}

/// A backoff goes on. Otherwise two links that each end the session would wake each other.
void link_recovery::on_session_lost(bool suspect)
{
    if (state_ == recovery_state::backing_off)
        return;
    if (state_ >= recovery_state::attached)
        schedule_.reset();
    state_ = recovery_state::waiting;
    suspect_ = suspect;
    attached_at_.reset();
    latest_.early = false;
}

void link_recovery::on_lost(bool moved)
{
    if (state_ == recovery_state::backing_off)
        state_ = recovery_state::waiting;
    on_session_lost(false);
    with_connection_ = true;
    if (!moved)
        schedule_.reset();
}

bool link_recovery::is_transient(failure const& why)
{
    // Broker-J 10.1 does not resume a link that it still knows: it refuses unsettled maps.
    if (state_ == recovery_state::attaching && sends_unsettled_map()
        && why.error.condition == condition::not_implemented) {
        without_map_ = true;
        return true;
    }
    return !is_final(why, state_ != recovery_state::attaching);
}

/// Counts a failure and asks the retry policy.
recovery_action link_recovery::back_off(failed_attempt failure, bool transient, clock_time now)
{
    using enum recovery_action::kind;
    using proposal = retry_schedule::proposal;
    if (is_stable(now)) {
        schedule_.reset();
        suspect_ = false;
    }
    attached_at_.reset();
    schedule_.decide(*options_, failure, transient ? proposal::back_off : proposal::give_up, now);
    if (auto const delay = failure.next_delay)
        return {.what = retry, .delay = *delay, .report = std::move(failure)};
    return {.what = transient ? give_up : none, .report = std::move(failure)};
}

/// Enters the state that follows if `action` releases the engine's link.
recovery_action link_recovery::release(recovery_action action)
{
    if (action.what == recovery_action::kind::attach)
        state_ = recovery_state::waiting;
    else if (action.what == recovery_action::kind::retry)
        state_ = recovery_state::backing_off;
    return action;
}

}  // namespace sluice::client::detail
