// A receiver's wait before its attach, and the stages of its end.
#include "client/driver/order/receiver_place.hpp"

#include "client/driver/link_core.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/state/subscription_rules.hpp"

namespace sluice::client::detail {

std::shared_ptr<receiver_place> receiver_place::self() { return {link_.shared_from_this(), this}; }

order_id receiver_place::id() const noexcept
{
    return link_.core().order().id(link_.session().get(), &link_);
}

// ---- before the attach

/// A link that comes back keeps its place, so it waits only to protect its subscription. Only the
/// peer's first answer tells whether the address is a topic.
order_request receiver_place::request(bool is_exclusive)
{
    auto const& keys = link_.core().order();
    order_request out{.id = id(),
                      .owner = self(),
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

bool receiver_place::ask_to_attach()
{
    auto& on = link_.core();
    auto& order = on.container().order();
    if (link_.abandoned() && link_.comes_back()
        && order.is_held(on.order().name_key(link_.name()))) {
        link_.end_for(end_cause::close);  // Its attach would steal the link of its successor.
        return false;
    }
    auto const is_exclusive = is_deleted_if_stolen(asked_.source, on.profile())
                              && (!link_.comes_back() || is_topic(link_.remote().source));
    standing_ = standing::waiting;
    auto const verdict = order.ask(request(is_exclusive));
    if (verdict.waits_for != wait_reason::none)
        hold_sends(verdict.holds_sends && !link_.comes_back());
    else if (hold_ != 0)
        await_write();
    if (verdict.may_steal && !excludes_second_connection(on.options()) && is_topic(asked_.source)) {
        link_.on_ended(make_failure(error::precondition_failed,
                                    link_.refers_to() + ": " + remedy_for_takeover));
        return false;
    }
    if (verdict.waits_for == wait_reason::none) {
        standing_ = standing::admitted;
        if (link_.abandoned())  // It attaches again only to end.
            announce_end();
        on.disarm(patience_timer_);
        return true;
    }
    patience_.on_wait(on.now(), std::min(link_.timeout(), default_timeout), is_exclusive);
    limit_wait();
    return false;
}

void receiver_place::limit_wait()
{
    auto& on = link_.core();
    if (is_patient_ && standing_ == standing::waiting)
        on.arm(patience_timer_, std::max(patience_.due() - on.now(), milliseconds{0}));
}

void receiver_place::on_send_held(clock_time deadline)
{
    auto const before = patience_.due();
    patience_.on_send_held(link_.core().now(), deadline);
    if (patience_.due() < before)
        limit_wait();
}

void receiver_place::on_commit_held()
{
    if (!std::exchange(blocks_commit_, true))
        wake();
}

void receiver_place::resume()
{
    link_.core().order().write_leading_frames();
    if (standing_ != standing::waiting)
        return;
    standing_ = standing::outside;
    link_.attach_if_waiting();
    if (standing_ == standing::outside)
        leave();
}

void receiver_place::wake()
{
    link_.core().post([kept = self()](connection_core&) { kept->resume(); });
}

void receiver_place::hold_sends(bool holds)
{
    auto& order = link_.core().order();
    if (holds && hold_ == 0)
        hold_ = order.hold_sends(self(), asked_);
    else if (!holds && hold_ != 0)
        order.release_sends(std::exchange(hold_, 0));
}

// ---- from the attach on

/// Sessions take turns, so a frame that is only queued can be passed by a later one.
void receiver_place::await_write()
{
    if (!awaits_write_)
        link_.core().order().await_write(self());
    awaits_write_ = true;
}

void receiver_place::on_write()
{
    awaits_write_ = false;
    if (standing_ != standing::admitted)
        return;
    if (link_.engine_link() && link_.engine_link()->state() == engine::link_state::detached)
        await_write();
    else
        hold_sends(false);
    if (stop_.state() == stop_state::stopped)
        publish_stage();
}

void receiver_place::announce_end() noexcept
{
    link_.core().container().order().announce_end(id());
}

void receiver_place::hold_source(terminus const& granted)
{
    auto& on = link_.core();
    auto key = on.order().source_key(
        source_identity(asked_.source.address, link_.name(), is_topic(asked_.source, granted)));
    on.container().order().add_key(id(), std::move(key),
                                   keeps_messages(asked_, granted, on.profile()));
}

void receiver_place::displace()
{
    link_.core().post([kept = self()](connection_core&) { kept->link_.yield_subscription(); });
}

void receiver_place::publish_stage()
{
    if (!is_admitted())
        return;
    auto const obstacle = find_obstacle();
    link_.core().container().order().set_stage(
        id(), stage_of(stop_.state(), obstacle, has_written_detach()));
    if (obstacle == end_obstacle::held_commit)
        link_.core().order().on_committing(*this);
    if (obstacle == end_obstacle::application && ends_after_discharge())
        announce_end();  // Another thread has requested the discharge meanwhile.
}

/// A link that ends with its session has no detach that a later attach could follow.
bool receiver_place::has_written_detach()
{
    if (stop_.state() != stop_state::stopped || !(link_.closing() || link_.ended())
        || link_.has_late_detach())
        return false;
    auto const* const link = link_.engine_link();
    if (!link || link->state() == engine::link_state::detach_sent
        || link->state() == engine::link_state::ended)
        return true;
    await_write();
    return false;
}

end_obstacle receiver_place::find_obstacle()
{
    if (stop_.state() != stop_state::running) {  // The stop has its own timer.
        link_.core().disarm(settlement_timer_);
        return end_obstacle::peer;
    }
    if (ends_after_settlement())
        return await_settlement();
    if (!ends_after_discharge())
        return end_obstacle::application;
    return std::ranges::any_of(receiver_.transactions(), &transaction_posts::waits)
               ? end_obstacle::held_commit
               : end_obstacle::discharge;
}

bool receiver_place::ends_after_discharge() const
{
    auto const is_requested = [](auto const& t) { return t->state().is_requested(); };
    return (link_.abandoned() || link_.is_stopping())
           && std::ranges::any_of(receiver_.transactions(), is_requested);
}

/// The application is done with it. It waits for the answer to a reattach or, in mode second, for
/// the sender to settle.
bool receiver_place::ends_after_settlement() const
{
    auto const* const link = link_.engine_link();
    return link_.abandoned() && link
           && (link_.away() || link->rcv_settle_mode() == receiver_settle_mode::second)
           && receiver_.transactions().empty() && receiver_.all_have_outcomes();
}

/// A reattach has its timeout. A settlement has none.
end_obstacle receiver_place::await_settlement()
{
    auto& on = link_.core();
    if (link_.away())
        return end_obstacle::peer;
    settlement_due_ = std::min(settlement_due_, on.now() + receiver_stop::period);
    if (on.now() >= settlement_due_)
        return end_obstacle::overdue_peer;
    on.arm(settlement_timer_, settlement_due_ - on.now());
    return end_obstacle::peer;
}

bool receiver_place::has_settled_in(transaction_posts const& which) const
{
    return std::ranges::any_of(receiver_.transactions(),
                               [&](auto const& t) { return t.get() == &which; });
}

void receiver_place::leave()
{
    link_.core().disarm(patience_timer_);
    link_.core().disarm(settlement_timer_);
    standing_ = standing::outside;
    patience_ = {};
    settlement_due_ = clock_time::max();
    link_.core().container().order().remove(id());
    hold_sends(false);
}

}  // namespace sluice::client::detail
