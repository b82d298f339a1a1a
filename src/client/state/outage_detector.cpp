// Counts the failures since the latest success.
#include "client/state/outage_detector.hpp"

namespace sluice::client::detail {

outage_detector::outage_detector(retry_pause pause, clock_time probe_interval, clock_time retry_for)
    : pause_{pause}, probe_interval_{probe_interval}, retry_for_{retry_for}
{
}

void outage_detector::on_first_try(clock_time now) noexcept
{
    if (is_probing())
        run_.next_take = now + probe_interval_;
}

void outage_detector::on_success(std::uint64_t started) noexcept
{
    latest_success_ = std::max(latest_success_, started);
    run_ = {};
}

void outage_detector::on_failure(failed_try const& what, clock_time now)
{
    ++events_;
    run_.since = run_.since.value_or(now);
    run_.rolls_back |= what.is_rollback;
    run_.is_costly |= what.is_rollback || what.is_final;
    run_.first_failures += what.is_first ? 1 : 0;
    if (what.is_return && run_.first_failures < returns_in_a_row_max)
        return;
    auto const is_inherited = what.came_before && !run_.is_costly;
    if (what.is_first && !is_inherited)
        ++run_.new_failures;
    if (what.is_rollback || (what.is_first && is_probing()))
        run_.next_take = now + (is_probing() ? probe_interval_ : pause_.after(1));
}

void outage_detector::on_last_try(clock_time now)
{
    run_.previous_turn = run_.next_last_try;
    if (run_.last_tries++ > 0)  // A single bad message delays nothing.
        run_.next_last_try = now + pause_.after(run_.last_tries - 1);
}

void outage_detector::on_last_try_skipped() noexcept
{
    run_.last_tries -= run_.last_tries > 0 ? 1 : 0;
    run_.next_last_try = run_.previous_turn;
}

void outage_detector::on_give_up(std::uint32_t failures, clock_time now)
{
    if (!is_last_try(failures))
        on_last_try(now);
    ++run_.given_up;
    run_.gives_up_after = std::min(run_.gives_up_after, failures);
}

outage_detector::health outage_detector::state(bool is_blocked, clock_time now) const noexcept
{
    if ((is_blocked || run_.first_failures > 1) && run_.since && now - *run_.since >= retry_for_)
        return health::outage;
    return is_probing() ? health::probing : health::healthy;
}

}  // namespace sluice::client::detail
