// Exponential backoff.
#pragma once

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <random>

namespace sluice::io {

/// Delays that start at `first` and grow by `factor` up to `max`. A value type without a clock.
struct backoff {
    std::chrono::milliseconds first{0};
    std::chrono::milliseconds max{0};
    double factor = 2.0;
    double jitter = 0.0;    ///< the largest share of a delay, 0 to 1, that is taken off at random
    unsigned failures = 0;  ///< since the last reset()

    /// Counts a failure. @returns the delay before the next attempt
    std::chrono::milliseconds next() { return delay(failures++); }
    void reset() noexcept { failures = 0; }

    /// The delay that follows `earlier` earlier failures, for callers that count them.
    std::chrono::milliseconds delay(std::size_t earlier) const
    {
        auto const grown = static_cast<double>(std::max<std::int64_t>(first.count(), 1))
                           * std::pow(std::max(factor, 1.0), static_cast<double>(earlier));
        auto const limited = std::min(grown, static_cast<double>(max.count()));
        return std::chrono::milliseconds{static_cast<std::int64_t>(limited * random_share())};
    }

private:
    double random_share() const
    {
        if (!(jitter > 0.0))
            return 1.0;
        thread_local std::minstd_rand source{std::random_device{}()};
        return 1.0 - std::min(jitter, 1.0) * std::uniform_real_distribution<double>{}(source);
    }
};

}  // namespace sluice::io
