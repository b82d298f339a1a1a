// A receiver's wait before its attach, and the steps of its stop.
#include "client/driver/receiver_end.hpp"

#include "client/driver/receiver_core.hpp"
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

order_id receiver_end::id() const noexcept
{
    return link_.core().order().id(link_.session().get(), &link_);
}

void receiver_end::announce() noexcept { link_.core().container().order().announce_end(id()); }

// ---- before the attach

/// A link that comes back keeps its place, so it waits only to protect its subscription. Only the
/// peer's first answer tells whether the address is a topic.
order_request receiver_end::request(bool is_exclusive) const
{
    auto const& keys = link_.core().order();
    order_request out{.id = id(),
                      .owner = link_.weak_from_this(),
                      .holds = keys.keys_for_receiver(),
                      .is_exclusive = is_exclusive,
                      .is_patient = is_patient_,
                      .blocks_commit = blocks_commit_};
    out.holds.push_back(keys.name_key(link_.name()));
    if (!link_.comes_back() || is_exclusive)
        out.needs.push_back(out.holds.back());
    if (!link_.comes_back() && !asked_.source.address.empty())
        for (auto const is_topic : {false, true})
            out.needs.push_back(
                keys.source_key(source_identity(asked_.source.address, link_.name(), is_topic)));
    return out;
}

bool receiver_end::may_attach()
{
    auto& on = link_.core();
    auto& order = on.container().order();
    auto const is_exclusive =
        is_deleted_if_stolen(asked_.source, on.profile())
        && (!link_.comes_back() || has_capability(link_.remote().source, "topic"));
    standing_ = standing::waiting;
    if (is_exclusive && !on.subscriptions().admits()) {
        order.wait_for_marker(id(), link_.weak_from_this());
        return false;
    }
    auto const verdict = order.ask(request(is_exclusive));
    if (verdict.waits_for != wait_reason::none)
        hold_sends(verdict.holds_sends && !link_.comes_back());
    else if (hold_ != 0)
        await_write();
    if (verdict.may_steal)
        on.container().log()->write(
            log_level::warning, "durable subscriptions",
            link_.refers_to()
                + ": the connection of the previous subscriber is silent. If the broker "
                  "still has it, this attach deletes the backlog; add "
                  "sole-connection-for-container "
                  "to connection_options::desired_capabilities");
    if (verdict.waits_for == wait_reason::none) {
        standing_ = standing::admitted;
        if (link_.abandoned())  // It attaches again only to end.
            announce();
        on.disarm(timer_);
        return true;
    }
    patience_.on_wait(on.now(), std::min(link_.timeout(), default_timeout), is_exclusive);
    limit_wait();
    return false;
}

void receiver_end::limit_wait()
{
    auto& on = link_.core();
    if (is_patient_ && standing_ == standing::waiting)
        on.arm(timer_, std::max(patience_.due() - on.now(), milliseconds{0}));
}

void receiver_end::on_send_held(io::clock_time deadline)
{
    auto const before = patience_.due();
    patience_.on_send_held(link_.core().now(), deadline);
    if (patience_.due() < before)
        limit_wait();
}

void receiver_end::on_commit_held()
{
    if (!std::exchange(blocks_commit_, true))
        link_.core().post([this, kept = link_.shared_from_this()](connection_core&) { resume(); });
}

void receiver_end::resume()
{
    link_.core().order().write_ends();
    if (standing_ != standing::waiting)
        return;
    standing_ = standing::outside;
    link_.attach_if_waiting();
    if (standing_ == standing::outside)
        leave();
}

void receiver_end::hold_sends(bool holds)
{
    auto& order = link_.core().order();
    if (holds && hold_ == 0)
        hold_ = order.hold_sends(std::static_pointer_cast<receiver_core>(link_.shared_from_this()));
    else if (!holds && hold_ != 0)
        order.release_sends(std::exchange(hold_, 0));
}

/// Sessions take turns, so a frame that is only queued can be passed by a later one.
void receiver_end::await_write()
{
    if (!awaits_write_)
        link_.core().order().await_write(link_.weak_from_this());
    awaits_write_ = true;
}

void receiver_end::on_write()
{
    awaits_write_ = false;
    if (standing_ != standing::admitted)
        return;
    if (link_.engine() && link_.engine()->state() == engine::link_state::detached)
        await_write();
    else
        hold_sends(false);
    if (stop_.state() == stop_state::stopped)
        publish_stage();
}

bool receiver_end::has_written_detach()
{
    auto const* const link = link_.engine();
    if (!link || link->state() == engine::link_state::detach_sent
        || link->state() == engine::link_state::ended)
        return true;
    await_write();
    return false;
}

void receiver_end::on_attached()
{
    if (standing_ != standing::admitted || asked_.source.address.empty())
        return;
    auto& on = link_.core();
    auto const granted = link_.remote().source;
    owns_source_ = is_plain_subscription(asked_.source, granted) && !drains();
    auto const is_topic =
        has_capability(asked_.source, "topic") || has_capability(granted, "topic");
    auto key =
        on.order().source_key(source_identity(asked_.source.address, link_.name(), is_topic));
    on.container().order().add_key(id(), std::move(key),
                                   keeps_messages(asked_, granted, on.profile()));
}

// ---- the stop

bool receiver_end::drains() const { return stops_by_drain(asked_, link_.core().profile()); }

void receiver_end::after(end_plan const& plan)
{
    using frame = end_plan::frame;
    if (!link_.engine())
        return link_.ended() ? leave() : void();
    if (plan.detach_awaits_attach)  // A successor has to wait for the answer to it.
        on_attached();
    if (plan.awaits_stop)
        on(stop_event::stop);
    else if (plan.detach == frame::closing || plan.detach == frame::non_closing
             || plan.pending == end_plan::work::closing || plan.pending == end_plan::work::failed)
        on(stop_event::detach);
    publish_stage();
}

[[gnu::noinline]] void receiver_end::on(stop_event event)
{
    auto& on = link_.core();
    auto const before = stop_.state();
    auto const action = stop_.on(event);
    if (action.withdraws_credit)
        link_.withdraw_credit();
    auto const is_draining = is_stopping() && drains();
    if (action.restarts_timer && (!is_draining || action.withdraws_credit)) {
        received_before_ = body_bytes_received(on);
        on.arm(timer_, is_draining ? drain_limit() : receiver_stop::period);
    }
    if (action.reviews)  // The echo can pass transfers that wait in the session.
        on.post([this, kept = link_.shared_from_this()](connection_core&) {
            if (is_stopping() && (link_.streamed() || !link_.engine()->is_mid_delivery()))
                this->on(stop_event::nothing_partial);
        });
    if (action.warns)
        on.container().log()->write(log_level::warning, "stopping receivers",
                                    link_.refers_to()
                                        + ": the peer has not confirmed the stop, so it may count "
                                          "messages that are on their way as failed");
    if (action.finishes && link_.closing())
        link_.end_for(end_cause::close);
    if (action.finishes)
        link_.session()->resume_close();
    if (action.withdraws_credit || action.finishes || event == stop_event::detach)
        on.order().on_end_queued();
    if (stop_.state() != before)
        publish_stage();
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

/// A link that ends with its session has no detach that a later attach could follow.
void receiver_end::publish_stage()
{
    if (standing_ != standing::admitted)
        return;
    auto stage = order_stage::stopping;
    if (stop_.state() == stop_state::running && ends_after_settlement())
        stage = await_settlement();
    else if (stop_.state() == stop_state::running && !ends_after_discharge())
        stage = order_stage::open;
    else if (stop_.state() == stop_state::running
             && link_.unsettled().transacted().awaits_held_commit())
        stage = order_stage::committing;
    else if (stop_.state() == stop_state::silent)
        stage = order_stage::silent;
    else if (stop_.state() == stop_state::stopped && (link_.closing() || link_.ended())
             && !link_.has_late_detach() && has_written_detach())
        stage = order_stage::detaching;
    link_.core().container().order().set_stage(id(), stage);
    if (stage == order_stage::committing)
        link_.core().order().on_committing(link_);
    if (stage == order_stage::open && ends_after_discharge())  // It was requested meanwhile.
        announce();
}

bool receiver_end::ends_after_discharge() const noexcept
{
    return link_.abandoned() && link_.unsettled().transacted().awaits_discharge();
}

/// The application is done with it. It waits for the answer to a reattach or, in mode second, for
/// the sender to settle.
bool receiver_end::ends_after_settlement() const
{
    auto const* const engine = link_.engine();
    auto& unsettled = link_.unsettled();
    return link_.abandoned() && engine
           && (link_.away() || engine->rcv_settle_mode() == receiver_settle_mode::second)
           && !unsettled.transacted().in_transaction() && unsettled.all_have_outcomes();
}

/// A reattach has its timeout. A settlement has none, and Broker-J sends none after a rollback.
order_stage receiver_end::await_settlement()
{
    auto& on = link_.core();
    if (link_.away())
        return order_stage::stopping;
    settlement_due_ = std::min(settlement_due_, on.now() + receiver_stop::period);
    if (on.now() >= settlement_due_)
        return order_stage::silent;
    on.arm(timer_, settlement_due_ - on.now());
    return order_stage::stopping;
}

void receiver_end::on_timer()
{
    if (has_begun())
        return on(body_bytes_received(link_.core()) != received_before_ && !drains()
                      ? stop_event::busy_period
                      : stop_event::silent_period);
    if (standing_ == standing::admitted)
        return publish_stage();
    is_patient_ = false;
    resume();
}

void receiver_end::leave()
{
    link_.core().disarm(timer_);
    std::ignore = stop_.on(stop_event::link_gone);
    standing_ = standing::outside;
    patience_ = {};
    settlement_due_ = io::clock_time::max();
    link_.core().container().order().remove(id());
    hold_sends(false);
}

}  // namespace sluice::client::detail
