// How long a failed value waits for its next delivery.
#pragma once

#include <sluice/channel/options.hpp>

#include <algorithm>

namespace sluice::channels::detail {

/// Promises, tested in tests/channel/work_queue_test.cpp:
///  1. With the default options, a value's tries span more than five minutes.
///  2. Any other `retry_delay` is the delay of every try.
/// @param earlier_tries the value's failed tries before this one
constexpr milliseconds delay_after_failure(milliseconds retry_delay, std::uint32_t earlier_tries)
{
    constexpr std::uint32_t doublings_max = 8;
    if (retry_delay != doubling_delay)
        return retry_delay;
    return std::chrono::seconds{1 << std::min(earlier_tries, doublings_max)};
}

}  // namespace sluice::channels::detail
