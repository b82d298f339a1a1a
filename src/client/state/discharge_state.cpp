// The transitions of a discharge, and what each stage allows.
#include "client/state/discharge_state.hpp"

#include <sluice/error.hpp>

namespace sluice::client::detail {

// ---- the application's call

void discharge_state::seal() noexcept
{
    if (call_ == call_stage::open)
        call_ = call_stage::sealed;
}

bool discharge_state::request(bool commits) noexcept
{
    if (is_requested())
        return false;
    call_ = commits ? call_stage::committing : call_stage::rolling_back;
    return true;
}

void discharge_state::on_concluded(bool committed) noexcept
{
    call_ = committed ? call_stage::committed : call_stage::failed;
}

transaction_result discharge_state::result() const noexcept
{
    if (call_ <= call_stage::committing)
        return transaction_result::undecided;
    return call_ == call_stage::committed ? transaction_result::committed
                                          : transaction_result::failed;
}

// ---- the control link

/// A rollback that follows a begun commit waits for no other discharge, because the peer already
/// has the outcomes.
void discharge_state::hold(bool commits) noexcept
{
    link_ = commits               ? link_stage::commit_held
            : has_begun_writing() ? link_stage::rollback_writing
                                  : link_stage::rollback_held;
}

/// The id of a lost transaction may belong to another one by now.
discharge_step discharge_state::next_step(discharge_facts facts) const noexcept
{
    if (!rolls_back() && facts.awaits_sends)
        return discharge_step::await_sends;
    if (is_lost_ || (!rolls_back() && facts.has_failed))
        return discharge_step::fail;
    return facts.is_other_pending && !has_begun_writing() ? discharge_step::await_other
                                                          : discharge_step::write;
}

void discharge_state::begin_writing() noexcept
{
    link_ = rolls_back() ? link_stage::rollback_writing : link_stage::commit_writing;
}

void discharge_state::release() noexcept
{
    link_ = rolls_back() ? link_stage::rollback_released : link_stage::commit_released;
}

bool discharge_state::holds(bool commit) const noexcept
{
    return commit ? link_ == link_stage::commit_held || link_ == link_stage::commit_writing
                  : link_ == link_stage::rollback_held || link_ == link_stage::rollback_writing;
}

bool discharge_state::has_begun_writing() const noexcept
{
    return link_ > link_stage::commit_held && link_ != link_stage::rollback_held;
}

// ---- sends and deliveries

std::error_code discharge_state::closed() const noexcept
{
    if (link_ == link_stage::commit_released)
        return make_error_code(error::invalid_state);
    if (rolls_back() || is_lost_)
        return make_error_code(error::transaction_rolled_back);
    return {};
}

std::error_code discharge_state::closed_to_sends() const noexcept
{
    auto const why = closed();
    return !why && has_begun_commit() ? make_error_code(error::invalid_state) : why;
}

/// Defers an outcome that the peer would ignore, or apply with another transaction. An accept also
/// waits if a send may yet turn it into a failed delivery.
outcome_action discharge_state::at_settlement(peer_profile const& peer, bool is_accept,
                                              bool can_defer, discharge_facts facts) const noexcept
{
    if (closed())
        return outcome_action::return_as_failed;
    auto const is_early = peer.mixes_transactions || (peer.rolls_back_only_accepted && !is_accept);
    auto const is_at_risk = peer.counts_rollback_unlike_release && !has_begun_writing()
                            && (facts.awaits_sends || facts.has_failed);
    return (is_early || is_at_risk) && can_defer ? outcome_action::defer
                                                 : outcome_action::in_transaction;
}

outcome_action discharge_state::before_discharge(peer_profile const& peer, bool is_accept,
                                                 bool is_session_shared,
                                                 discharge_facts facts) const noexcept
{
    // The other transaction's discharge would decide it.
    if (is_session_shared && peer.ties_session_to_coordinator)
        return outcome_action::defer;
    if (rolls_back() && facts.has_failed && peer.counts_rollback_unlike_release)
        return outcome_action::release;
    if (rolls_back())
        return outcome_action::accept_in_transaction;
    return is_accept || !peer.transacts_only_accepted ? outcome_action::in_transaction
                                                      : outcome_action::defer;
}

outcome_action discharge_state::after_discharge(peer_profile const& peer,
                                                discharge_facts facts) const noexcept
{
    if (call_ == call_stage::failed && facts.has_failed && peer.counts_rollback_unlike_release)
        return outcome_action::release;
    if (call_ == call_stage::committed)
        return outcome_action::outside_transaction;
    return call_ == call_stage::failed ? outcome_action::return_as_failed : outcome_action::defer;
}

}  // namespace sluice::client::detail
