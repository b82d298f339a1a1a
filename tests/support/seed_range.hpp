// The seeds of a test that makes many randomized runs.
#pragma once

#include "support/seed.hpp"

#include <cstdint>
#include <cstdlib>
#include <string>

namespace sluice::test {

struct seed_range {
    std::uint64_t first = 1;
    std::uint64_t count = 1;
};

/// They start at test_seed(). SLUICE_SEED runs one seed alone, and SLUICE_RUNS sets their number.
inline seed_range seeds_from_environment(std::uint64_t default_count)
{
    seed_range range{.first = test_seed(), .count = default_count};
    if (auto const* const seed = std::getenv("SLUICE_SEED"))
        range = {.first = std::stoull(seed), .count = 1};
    if (auto const* const runs = std::getenv("SLUICE_RUNS"))
        range.count = std::stoull(runs);
    return range;
}

}  // namespace sluice::test
