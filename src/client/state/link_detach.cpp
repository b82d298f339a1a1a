// The plan for the peer's detach.
#include "client/state/link_detach.hpp"

namespace sluice::client::detail {
namespace {

bool is_closed_here(detach_facts const& link) noexcept
{
    return link.phase == phase::closing || link.parent_closes;
}

bool may_recover(detach_facts const& link) noexcept
{
    if (link.is_control || link.phase == phase::closing || link.phase == phase::ended
        || link.is_stopping || link.session_is_over)
        return false;
    if (link.recovery == recovery_state::renewing)
        return !link.parent_closes;
    // A sender without handles stays until its sends have their outcomes.
    return !link.is_abandoned || !link.is_receiver;
}

/// An unasked close without an error may precede an end or close with one, which decides instead.
bool is_time_to_recover(detach_facts const& link, bool is_complete) noexcept
{
    if (link.has_waited)
        return !link.has_error && link.is_closed;
    return link.has_error || !is_complete || link.recovery > recovery_state::attached;
}

detach_plan::offer offer_of(detach_facts const& link) noexcept
{
    using enum detach_plan::offer;
    if (link.names_message)
        return named_message;
    if (link.recovery == recovery_state::renewing && link.has_refusal && !link.has_error)
        return earlier_refusal;
    return link.reconnects && link.recovery == recovery_state::attached ? suspected_message
                                                                        : detach;
}

detach_plan::ending ending_of(detach_facts const& link) noexcept
{
    using enum detach_plan::ending;
    // Without a code, an error is that of a session which has ended since.
    if (link.code ? link.phase == phase::closing && !link.has_error : is_closed_here(link))
        return closed_locally;
    if (link.code == error::link_refused)
        return refused;
    if (link.code && link.code != error::link_detached_by_peer
        && link.code != error::session_ended_by_peer)
        return failed;
    return link.open_waits ? refused : detached;
}

}  // namespace

detach_plan plan_detach(detach_facts const& link, peer_profile const& peer) noexcept
{
    detach_plan plan{.is_complete = link.is_closed && link.code != error::session_ended_by_peer,
                     .end = ending_of(link)};
    if (may_recover(link) && is_time_to_recover(link, plan.is_complete))
        plan.recovery = offer_of(link);
    if (plan.end == detach_plan::ending::closed_locally) {
        plan.has_unsubscribed = link.phase == phase::closing && link.unsubscribes && !link.code
                                && (link.is_closed || peer.lacks_subscriptions);
        return plan;
    }
    plan.explains_later_ends = link.has_error && !link.is_consequence;
    // If the session's end came in the same read, its event follows.
    plan.awaits_reason = !link.has_waited && (!link.has_error || link.carrier_is_over);
    return plan;
}

}  // namespace sluice::client::detail
