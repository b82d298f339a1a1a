// Generates sequences in which every step is possible in the state that it meets.
#pragma once

#include "any_below.hpp"

#include <rapidcheck.h>

#include <cstdint>
#include <random>
#include <vector>

namespace sluice::prop {

template <class World>
struct weighted_step {
    unsigned weight;
    char const* name;
    /// @returns false, and changes nothing, if the step is impossible now
    bool (*take)(World&, unsigned variant);
};

/// Takes between `count / 2` and `count` steps and logs them, or stops once `is_over()`.
/// A failing case shrinks to its shortest failing prefix.
template <class World, std::size_t Kinds>
void take_possible_steps(World& world, weighted_step<World> const (&steps)[Kinds], unsigned count,
                         auto is_over)
{
    constexpr int draws_max = 1'000;
    std::vector<weighted_step<World> const*> urn;
    for (auto const& step : steps) urn.insert(urn.end(), step.weight, &step);
    std::mt19937 random{any_below(1U << 31)};
    auto const lengths = rc::gen::resize(rc::kNominalSize, rc::gen::inRange(count / 2, count + 1));
    auto left = *rc::gen::shrink(rc::gen::noShrink(lengths),
                                 [](unsigned length) { return rc::shrink::towards(length, 0U); });
    auto& log = RC_LOG();
    for (; left > 0 && !is_over(); --left)
        for (int draws = 0; draws < draws_max; ++draws) {
            auto const& step = *urn[random() % urn.size()];
            auto const variant = static_cast<unsigned>(random() % 65'536);
            if (step.take(world, variant)) {
                log << step.name << ", variant " << variant << '\n';
                break;
            }
        }
}

}  // namespace sluice::prop
