// The transitions of the current transaction.
#include <sluice/dispatch/detail/current_transaction.hpp>
#include <sluice/error.hpp>

#include <utility>

namespace sluice::dispatch::detail {

void current_transaction::enter(state next) noexcept
{
    state_ = next == state::unused && (used_by_listener_ || used_by_others_) ? state::used : next;
}

void current_transaction::on_use(bool by_listener) noexcept
{
    (by_listener ? used_by_listener_ : used_by_others_) = true;
    has_outside_work_ |= !by_listener;
    enter(state_);
}

void current_transaction::on_outside_request() noexcept
{
    doomed_ |= std::exchange(lost_outside_work_, false);
}

void current_transaction::on_listener_end() noexcept
{
    if (std::exchange(used_by_listener_, false))
        used_by_others_ = true;
}

/// A declare or a discharge reports the loss itself.
void current_transaction::on_lost(bool has_messages) noexcept
{
    if (!is_open())
        return;
    doomed_ = doomed_ || state_ == state::used || has_messages;
    state_ = state::lost;
}

/// The second attempt is for a declare that failed only because the discharge before it cost the
/// control link.
bool current_transaction::begin_declare() noexcept
{
    if (state_ != state::lost || failed_declares_ >= 2)
        return false;
    state_ = state::declaring;
    return true;
}

void current_transaction::on_declared(bool succeeded) noexcept
{
    failed_declares_ = succeeded ? 0 : failed_declares_ + 1;
    auto const next = succeeded ? state::unused : state::lost;
    if (state_ == state::discharging)
        after_discharge_ = next;
    else if (state_ == state::declaring)
        enter(next);
}

bool current_transaction::begin_discharge(ending how) noexcept
{
    if (state_ == state::discharging)
        return false;
    commits_ = how == ending::commit && is_open() && !doomed_;
    result_ =
        make_error_code(commits_ ? error::transaction_in_doubt : error::transaction_rolled_back);
    doomed_ = used_by_listener_ = used_by_others_ = has_outside_work_ = false;
    allow_declare();
    if (!is_open())
        return false;
    state_ = state::discharging;
    after_discharge_ = how == ending::close ? state::lost : state::declaring;
    return true;
}

void current_transaction::on_commit_doomed() noexcept
{
    if (state_ == state::discharging)
        result_ = make_error_code(error::transaction_rolled_back);
}

void current_transaction::on_discharged(std::error_code why) noexcept
{
    if (state_ != state::discharging)
        return;
    if (commits_)
        result_ = why;
    enter(after_discharge_);
}

}  // namespace sluice::dispatch::detail
