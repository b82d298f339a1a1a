// Which drains count, and how many are needed.
#include "client/state/empty_check.hpp"

#include <utility>

namespace sluice::client::detail {

bool empty_check::begin()
{
    if (state_ != state::idle)
        return false;
    state_ = state::quiet;
    return true;
}

/// Only a drain that brings nothing counts. One is not enough from a broker that answers early, or
/// after a loss, because a drain that begins on a detached link has no credit. A late answer to
/// an earlier drain can also leave it without credit.
void empty_check::on_drained(bool answered, time_point now)
{
    rules_.drains_early = rules_.drains_early || !answered;
    if (std::exchange(state_, state::idle) != state::quiet)
        return;
    if (!answered) {
        ++unanswered_;
        return;
    }
    empty_since_ = empty_since_.value_or(now);
    if ((!rules_.drains_early && !was_lost_) || now - *empty_since_ > std::chrono::seconds{1})
        state_ = state::empty;
}

/// A silent host has to reach the idle timeout first, and a lost link may still be detached.
bool empty_check::is_unanswered() const noexcept
{
    return !was_lost_ && unanswered_ >= (rules_.reconnects ? 4u : 1u);
}

void empty_check::on_traffic()
{
    disturb();
    unanswered_ = 0;
}

void empty_check::on_lost()
{
    disturb();
    was_lost_ = true;
}

void empty_check::disturb() noexcept
{
    empty_since_.reset();
    state_ = state_ == state::idle || is_empty() ? state::idle : state::inconclusive;
}

}  // namespace sluice::client::detail
