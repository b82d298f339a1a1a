// The plan for each cause of a link's end.
#include "client/state/link_end.hpp"

namespace sluice::client::detail {
namespace {

end_plan::frame detach_frame(end_facts const& link) noexcept
{
    return link.is_durable && !link.unsubscribes ? end_plan::frame::non_closing
                                                 : end_plan::frame::closing;
}

/// A listener's peer would take `released` for the final outcome, and not send the message again.
end_plan plan_last_frames(end_facts const& link, bool orderly) noexcept
{
    auto const releases = orderly && link.phase == phase::open && link.has_engine_link
                          && !link.is_detached && !link.is_server;
    return {.unseen = releases ? end_plan::messages::release : end_plan::messages::keep,
            .pending = end_plan::work::closing};
}

/// The peer's state of the link is unknown, so nobody waits for its answer.
end_plan plan_withdrawal(end_facts const& link) noexcept
{
    if (link.phase == phase::ended)
        return {};
    if (!link.has_engine_link)
        return {.link = end_plan::result::ends};
    return {.detach = detach_frame(link), .overtakes = true, .link = end_plan::result::fails};
}

end_plan plan_close(end_facts const& link, bool orderly) noexcept
{
    if (link.phase == phase::postponed || link.phase == phase::recovering
        || (!link.has_engine_link && link.reconnects))
        return plan_withdrawal(link);
    if (link.phase == phase::ended || !link.has_engine_link)
        return {};
    if (link.reason_is_late)
        return {.link = end_plan::result::ends};
    auto plan = plan_last_frames(link, orderly);
    plan.detach = detach_frame(link);
    plan.overtakes = !orderly;
    plan.link = end_plan::result::awaits_peer;
    return plan;
}

/// The end of a session needs no detach, unless the peer would mistreat the unsettled messages,
/// or could drop its answer.
end_plan plan_session_end(end_facts const& link, bool orderly, peer_profile const& peer) noexcept
{
    auto plan = plan_last_frames(link, orderly);
    if (!link.has_engine_link)
        return plan;
    auto const needs_detach =
        peer.drops_frames_at_end
        || (link.is_receiver
            && (peer.fails_prefetch_without_detach || peer.fails_on_end_with_detach));
    if (orderly && needs_detach && link.phase == phase::open) {
        plan.detach = detach_frame(link);
        plan.link = end_plan::result::awaits_peer;
        return plan;
    }
    return link.is_reserving && !link.is_durable ? plan_close(link, true) : plan;
}

end_plan after_stop(end_plan plan, end_facts const& link, peer_profile const& peer) noexcept
{
    auto const deletes_source =
        plan.detach == end_plan::frame::closing && (link.is_durable || link.is_dynamic);
    auto const needs_stop = link.is_receiver
                            && (peer.fails_crossing_messages || link.stops_by_drain)
                            && plan.unseen == end_plan::messages::release;
    plan.awaits_stop = !deletes_source && (needs_stop || link.is_stopping);
    if (plan.awaits_stop)
        plan.detach = end_plan::frame::none;
    return plan;
}

end_plan after_attach(end_plan plan, end_facts const& link, peer_profile const& peer) noexcept
{
    plan.detach_awaits_attach = peer.fails_on_end_with_detach && link.is_receiver
                                && link.awaits_attach && plan.link == end_plan::result::fails;
    return plan;
}

/// An orderly end also waits for a stop or the peer's attach, where that is needed.
end_plan in_order(end_plan plan, end_facts const& link, peer_profile const& peer) noexcept
{
    return after_attach(after_stop(plan, link, peer), link, peer);
}

}  // namespace

end_plan plan_end(end_cause cause, end_facts const& link, peer_profile const& peer) noexcept
{
    using messages = end_plan::messages;
    using work = end_plan::work;
    switch (cause) {
    case end_cause::loss: return {.pending = work::suspended};
    case end_cause::stop:
    case end_cause::last_handle:
        return {.unseen = messages::release_and_drop,
                .pending = cause == end_cause::stop ? work::stopped : work::continues,
                .detach = end_plan::frame::when_idle};
    case end_cause::close: return in_order(plan_close(link, true), link, peer);
    case end_cause::close_with_error: return plan_close(link, false);
    case end_cause::session_end: return in_order(plan_session_end(link, true, peer), link, peer);
    case end_cause::session_abort: return plan_session_end(link, false, peer);
    case end_cause::attach_given_up: return after_attach(plan_withdrawal(link), link, peer);
    case end_cause::close_given_up: return plan_withdrawal(link);
    case end_cause::cut_off: return {.unseen = messages::skip_handler};
    case end_cause::over: return {.pending = work::failed};
    case end_cause::released: return {.pending = work::freed};
    case end_cause::orphaned: return {.unseen = messages::drop, .pending = work::unsubscribed};
    }
    std::abort();
}

bool delays_session_end(end_facts const& link, peer_profile const& peer) noexcept
{
    auto const is_closing = link.phase == phase::closing;
    auto const awaits_answer = link.is_receiver
                                   ? is_closing || link.awaits_attach
                                   : link.awaits_attach && link.phase == phase::opening;
    return link.is_stopping || (peer.drops_frames_at_end && is_closing)
           || (peer.fails_on_end_with_detach && awaits_answer);
}

bool can_delay_session_end(peer_profile const& peer) noexcept
{
    return peer.fails_crossing_messages || peer.keeps_locks_of_ended_links
           || peer.drops_frames_at_end || peer.fails_on_end_with_detach;
}

}  // namespace sluice::client::detail
