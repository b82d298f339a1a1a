// Counts the cases of a property that meet a condition, such as a wraparound or a good rate.
#pragma once

#include <gtest/gtest.h>

#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <string>

namespace sluice::prop {

class shares {
public:
    void one_case() { ++cases_; }
    void met(std::string const& what, bool it_did) { counts_[what] += it_did ? 1u : 0u; }

    /// Prints each share, and expects the generator to produce it in at least `percent` of all its
    /// cases. If it does, a run of any length fails with a probability below 10^-9. With
    /// SLUICE_EXACT_SHARES, which ctest sets for its fixed seed, chance excuses nothing. After a
    /// failure this does nothing, because shrinking has distorted the counts.
    /// @pre 0 < percent < 100
    void expect_each(double percent) const
    {
        if (testing::Test::HasFailure() || cases_ == 0)
            return;
        // NOLINTNEXTLINE(concurrency-mt-unsafe)
        auto const allows_chance = std::getenv("SLUICE_EXACT_SHARES") == nullptr;
        for (auto const& [what, count] : counts_) {
            auto const share = 100.0 * static_cast<double>(count) / static_cast<double>(cases_);
            std::printf("    %5.1f %%  %s (%zu of %zu)\n", share, what.c_str(), count, cases_);
            EXPECT_TRUE(share >= percent
                        || (allows_chance && chance_of(share / 100, percent / 100) >= 1e-9))
                << what << ": " << share << " % of the cases instead of " << percent << " %";
        }
    }

private:
    /// The Chernoff bound for seeing at most the share `seen`, if the true share is `claimed`.
    double chance_of(double seen, double claimed) const
    {
        auto const term = [](double a, double b) { return a == 0 ? 0 : a * std::log(a / b); };
        auto const divergence = term(seen, claimed) + term(1 - seen, 1 - claimed);
        return std::exp(-static_cast<double>(cases_) * divergence);
    }

    std::size_t cases_ = 0;
    std::map<std::string, std::size_t> counts_;
};

}  // namespace sluice::prop
