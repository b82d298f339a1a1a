// Counts the failures since the latest success.
#include "client/state/outage_detector.hpp"

namespace sluice::client::detail {
namespace {

/// Whether `attempts_max` rejects a message before it is set aside. Each message that is taken in
/// an outage is then lost, and a predecessor cannot have gathered many.
bool rejects_within_retry_for(consumer_rules const& rules)
{
    auto left = rules.retry_for;
    for (std::uint32_t tries = 1; tries < rules.attempts_max; ++tries) {
        auto const delay = rules.retry_backoff().delay(tries - 1);
        if (left <= clock_time{0})
            return false;
        if (delay == rules.backoff_max)
            return rules.attempts_max - tries - 1 <= left / delay;
        left -= delay;
    }
    return rules.attempts_max != 0;
}

}  // namespace

outage_detector::outage_detector(consumer_rules const& rules)
    : rollback_pause_{rules.retry_backoff().delay(0)},
      probe_interval_{rules.probe_interval},
      retry_for_{rules.retry_for},
      rejects_soon_{rejects_within_retry_for(rules)},
      run_after_success_{rules.attempts_max == 0 ? 64u : 2u}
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
    auto const is_inherited = what.came_before && !run_.is_costly && !rejects_soon_;
    if (what.is_first && !is_inherited)
        ++run_.new_failures;
    if (what.is_rollback || (what.is_first && is_probing()))
        run_.next_take = now + (is_probing() ? probe_interval_ : rollback_pause_);
}

outage_detector::health outage_detector::state(bool is_blocked, clock_time now) const noexcept
{
    if ((is_blocked || run_.first_failures > 1) && run_.since && now - *run_.since >= retry_for_)
        return health::outage;
    return is_probing() ? health::probing : health::healthy;
}

}  // namespace sluice::client::detail
