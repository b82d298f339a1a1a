// The seed of randomized tests.
#pragma once

#include <cstdlib>
#include <string>

namespace sluice::test {

/// 1, so that every run gives the same answer, unless SLUICE_TEST_SEED is set, as by `./dev soak`.
inline unsigned test_seed()
{
    auto const* const text = std::getenv("SLUICE_TEST_SEED");
    return text ? static_cast<unsigned>(std::stoul(text)) : 1;
}

}  // namespace sluice::test
