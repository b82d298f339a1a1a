// How long a failed value waits for its next delivery.
#pragma once

#include <sluice/channel/options.hpp>

#include <algorithm>
#include <optional>

namespace sluice::channels::detail {

/// Promises, tested in tests/channel/work_queue_test.cpp:
///  1. With the default options, a value's tries span more than five minutes.
///  2. A `retry_delay` that is set is the delay of every try.
/// @param earlier_tries the value's failed tries before this one
constexpr milliseconds delay_after_failure(std::optional<milliseconds> retry_delay,
                                           std::uint32_t earlier_tries)
{
    constexpr std::uint32_t doublings_max = 8;
    return retry_delay.value_or(std::chrono::seconds{1 << std::min(earlier_tries, doublings_max)});
}

}  // namespace sluice::channels::detail
