// Tells linear from quadratic work, at any machine speed.
#pragma once

#include <gtest/gtest.h>

#include <cstddef>
#include <ctime>

namespace sluice::test {

/// Compares the CPU time of `read(16'000)` with that of 16 calls of `read(1'000)`. Linear work
/// takes as long, and quadratic work 16 times as long.
template <class Read>
testing::AssertionResult takes_linear_time(Read read)
{
    auto const seconds_for = [&](std::size_t parts) {
        auto const start = std::clock();
        for (std::size_t part = 0; part != parts; ++part) read(16'000 / parts);
        return static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC;
    };
    auto const in_parts = seconds_for(16);
    auto const at_once = seconds_for(1);
    constexpr auto noise_seconds = 0.1;
    if (at_once <= (4 * in_parts) + noise_seconds)
        return testing::AssertionSuccess();
    return testing::AssertionFailure()
           << "one long input took " << at_once << " s, and 16 short ones " << in_parts << " s";
}

}  // namespace sluice::test
