// The steps of a receiver's stop.
#include "client/driver/receiver_end.hpp"

#include "client/driver/link_core.hpp"
#include "client/state/subscription_rules.hpp"

namespace sluice::client::detail {
namespace {

/// Heartbeats are frames without a body, so they do not count.
std::uint64_t body_bytes_received(connection_core& on)
{
    constexpr std::uint64_t frame_header_bytes = 8;
    auto const& counted = on.engine().counters();
    return counted.bytes_received - frame_header_bytes * counted.frames_received;
}

}  // namespace

void receiver_end::on_attached()
{
    if (!place_.is_admitted() || asked_.source.address.empty())
        return;
    auto const granted = link_.remote().source;
    owns_source_ = is_plain_subscription(asked_.source, granted) && !drains();
    place_.hold_source(granted);
}

bool receiver_end::drains() const { return stops_by_drain(asked_, link_.core().profile()); }

void receiver_end::after(end_plan const& plan)
{
    using frame = end_plan::frame;
    if (!link_.engine_link())
        return link_.ended() ? leave() : void();
    if (plan.detach_awaits_attach)  // A successor has to wait for the answer to it.
        on_attached();
    awaits_commit_ = plan.awaits_commit || (awaits_commit_ && !link_.ended());
    if (plan.awaits_stop)
        on(stop_event::stop);
    else if (plan.detach == frame::closing || plan.detach == frame::non_closing
             || plan.pending == end_plan::work::closing || plan.pending == end_plan::work::failed)
        on(stop_event::detach);
    place_.publish_stage();
}

void receiver_end::on_transaction_over()
{
    if (!std::exchange(awaits_commit_, false))
        return;
    link_.end_for(link_.closing() ? end_cause::close : end_cause::session_end);
    link_.session()->resume_close();
}

[[gnu::noinline]] void receiver_end::on(stop_event event)
{
    auto& on = link_.core();
    auto const before = stop_.state();
    auto const action = stop_.on(event);
    if (action.withdraws_credit)
        receiver_.withdraw_credit();
    auto const is_draining = is_stopping() && drains();
    if (action.restarts_timer && (!is_draining || action.withdraws_credit)) {
        received_before_ = body_bytes_received(on);
        on.arm(timer_, is_draining ? drain_limit() : receiver_stop::period);
    }
    if (action.reviews)  // The echo can pass transfers that wait in the session.
        on.post([this, kept = link_.shared_from_this()](connection_core&) {
            auto const* const link = static_cast<engine::receiver*>(link_.engine_link());
            if (is_stopping() && (asked_.streamed || !link->is_mid_delivery()))
                this->on(stop_event::nothing_partial);
        });
    if (action.warns)
        on.container().log()->write(log_level::warning, "stopping receivers",
                                    link_.refers_to()
                                        + ": the peer has not confirmed the stop, so it may count "
                                          "messages that are on their way as failed");
    if (action.finishes || event == stop_event::detach)
        receiver_.on_stopped();
    if (action.finishes && link_.closing())
        link_.end_for(end_cause::close);
    if (action.finishes)
        link_.session()->resume_close();
    if (action.withdraws_credit || action.finishes || event == stop_event::detach)
        on.order().on_leading_frame_queued();
    if (stop_.state() != before)
        place_.publish_stage();
}

void receiver_end::expect_end_within(milliseconds timeout) noexcept
{
    end_due_ = std::min(end_due_, link_.core().now() + std::min(timeout, default_timeout));
}

/// A throttled peer can delay a drain for minutes, so half of the time is left for the detach.
milliseconds receiver_end::drain_limit() const noexcept
{
    auto const left = std::min(link_.timeout(), milliseconds{end_due_ - link_.core().now()});
    return std::clamp(left / 2, milliseconds{1}, receiver_stop::period);
}

void receiver_end::on_timer()
{
    auto const is_busy = body_bytes_received(link_.core()) != received_before_ && !drains();
    on(is_busy ? stop_event::busy_period : stop_event::silent_period);
}

void receiver_end::leave()
{
    link_.core().disarm(timer_);
    std::ignore = stop_.on(stop_event::link_gone);
    awaits_commit_ = false;
    place_.leave();
}

}  // namespace sluice::client::detail
