// Exponential backoff with jitter, its limits, and the user's policy.
#include "client/state/retry_schedule.hpp"

#include "io/backoff.hpp"

#include <sluice/net/never.hpp>

#include <algorithm>

namespace sluice::client::detail {

milliseconds retry_schedule::backoff(reconnect_options const& options, std::size_t hosts) const
{
    io::backoff const delays{.first = options.initial_delay,
                             .max = std::min(options.max_delay, net::never),
                             .factor = options.factor,
                             .jitter = options.jitter};
    return delays.delay(steps_ / std::max<std::size_t>(hosts, 1));
}

void retry_schedule::on_blame() noexcept
{
    constexpr unsigned failures_per_call = 3;
    constexpr unsigned calls_max = 12;
    if (++blames_ <= calls_max)
        steps_ -= std::min(steps_, failures_per_call);
}

failure_ptr after_retries(failure_ptr last, unsigned failures, char const* purpose)
{
    if (failures <= 1)
        return last;
    auto extended = *last;
    extended.text = "given up after " + std::to_string(failures - 1) + " attempts to " + purpose
                    + "; the last: " + last->text;
    return std::make_shared<failure const>(std::move(extended));
}

void retry_schedule::decide(reconnect_options const& options, failed_attempt& attempt,
                            proposal proposed, clock_time now, std::size_t hosts)
{
    if (failures_ == 0)
        since_ = now;
    auto const delay = proposed == proposal::at_once ? milliseconds{0} : backoff(options, hosts);
    ++steps_;
    attempt.number = ++failures_;
    attempt.elapsed = now - since_;
    auto const exhausted = (options.max_attempts != 0 && failures_ > options.max_attempts)
                           || attempt.elapsed + delay > options.give_up_after;
    attempt.next_delay.reset();
    if (proposed != proposal::give_up && !exhausted)
        attempt.next_delay = delay;
    if (!options.policy)
        return;
    try {
        attempt.next_delay = options.policy(attempt);
    } catch (...) {
        attempt.next_delay.reset();
    }
    if (attempt.next_delay)
        attempt.next_delay = std::max(*attempt.next_delay, milliseconds{0});
}

milliseconds retry_schedule::time_for_attempt(reconnect_options const& options, clock_time now,
                                              milliseconds usual) const noexcept
{
    if (failures_ == 0 || options.give_up_after == no_timeout)
        return usual;
    auto const left = options.give_up_after - (now - since_);
    if (left.count() <= 0 && options.policy)  // The policy has overruled the limit.
        return usual;
    return std::min(usual, std::max(left, milliseconds{1}));
}

}  // namespace sluice::client::detail
