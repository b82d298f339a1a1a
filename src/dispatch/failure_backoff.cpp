// Applies the pause and the share of a failing message to a dispatcher's consumers.
#include "dispatch/failure_backoff.hpp"

#include <algorithm>

namespace sluice::dispatch::detail {
namespace {

std::chrono::milliseconds since_epoch(time_point time) noexcept
{
    return std::chrono::floor<std::chrono::milliseconds>(time.time_since_epoch());
}

}  // namespace

void failure_backoff::on_failure(failure const& f, time_point now)
{
    auto const streak = ++streaks_[f.of];
    auto const failures = f.is_overtaken ? streak : std::max(streak, f.tries);
    paused_[f.of] = {.until = now + delays_.after(failures), .precedes_retry = !f.is_overtaken};
    if (f.tries > 1 && !f.is_overtaken)
        share_.on_failure(since_epoch(now - f.cost), since_epoch(now));
    last_call_ = now;
}

void failure_backoff::on_success(consumer_id id, time_point now) noexcept
{
    streaks_.erase(id);
    share_.on_success(since_epoch(now));
    last_call_ = now;
}

void failure_backoff::forget(consumer_id id) noexcept
{
    streaks_.erase(id);
    paused_.erase(id);
}

time_point failure_backoff::end_of(pause const& p) const noexcept
{
    if (!p.precedes_retry)
        return p.until;
    return std::max(p.until, std::min(time_point{share_.next_retry()}, last_call_ + delays_.max));
}

time_point failure_backoff::next_due() const noexcept
{
    auto first = time_point::max();
    for (auto const& [id, p] : paused_) first = std::min(first, end_of(p));
    return first;
}

std::optional<consumer_id> failure_backoff::take_due(time_point now) noexcept
{
    auto const due =
        std::ranges::find_if(paused_, [&](auto const& p) { return end_of(p.second) <= now; });
    if (due == paused_.end())
        return std::nullopt;
    if (now >= last_call_ + delays_.max)  // No listener wants the time that the retries owe.
        share_ = retry_share{delays_.max};
    return paused_.extract(due).key();
}

}  // namespace sluice::dispatch::detail
