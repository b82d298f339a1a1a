// The one generator of options and commands for two engines. A family adds weight to what it is
// about, and leaves something out only with a comment that says why.
#pragma once

#include "any_below.hpp"
#include "property.hpp"
#include "world.hpp"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

namespace sluice::prop {

using weights = std::vector<std::pair<double, act>>;

/// Every command. Those that end something are rare, because little can follow them.
inline weights usual_weights()
{
    return {{8, act::send},       {3, act::send_settled},  {6, act::stream},
            {4, act::body_ready}, {2, act::cancel},        {2, act::sender_settle},
            {5, act::credit},     {3, act::credit_window}, {2, act::drain},
            {4, act::flow_link},  {4, act::flow_session},  {6, act::settle},
            {3, act::update},     {4, act::read_body},     {12, act::write_some},
            {4, act::write_all},  {12, act::deliver_some}, {6, act::deliver_all},
            {3, act::exchange},   {2, act::grant},         {5, act::tune},
            {2, act::pass_time},  {1, act::attach},        {0.6, act::detach},
            {0.4, act::begin},    {0.2, act::end},         {0.1, act::close},
            {0.5, act::hurry}};
}
inline weights operator+(weights a, weights const& b)
{
    a.insert(a.end(), b.begin(), b.end());
    return a;
}
inline weights without(weights w, std::initializer_list<act> excluded)
{
    std::erase_if(w, [&](auto const& one) { return std::ranges::count(excluded, one.second) > 0; });
    return w;
}

inline rc::Gen<std::vector<step>> steps_of(weights const& w, double scale = 4.0)
{
    std::vector<step> urn;
    for (auto const& [weight, what] : w)
        for (std::size_t side : {0u, 1u})
            urn.insert(urn.end(), static_cast<std::size_t>(std::lround(10 * weight)), {what, side});
    auto one = rc::gen::apply(
        [](step drawn, std::uint64_t digits) {
            drawn.digits = digits;
            return drawn;
        },
        rc::gen::elementOf(std::move(urn)), rc::gen::arbitrary<std::uint64_t>());
    return rc::gen::scale(scale, rc::gen::container<std::vector<step>>(rc::gen::resize(100, one)));
}

/// Plays a race that single draws hardly ever produce, several times and between other steps.
/// Each step of the scene draws its choices, and the sides are swapped in half of the rounds.
inline void run_scene(world& it, std::vector<step> const& scene)
{
    for (auto rounds = 1 + any_below(6); rounds > 0; --rounds) {
        auto steps = *steps_of(usual_weights(), 0.2);
        auto const swap = any_below(2);
        auto const digits = rc::gen::resize(100, rc::gen::arbitrary<std::uint64_t>());
        for (auto const& s : scene) steps.push_back({s.what, s.side ^ swap, *digits});
        it.run(steps);
    }
}

/// The ids that everything starts at: two times in three just before the wrap.
inline std::uint32_t some_first_id()
{
    return any_below(3) < 2 ? 0xffff'fff0u + any_below(15) : any_below(0xffff'ffffu);
}

/// A quarter of the cases leave the tuning at the engine's defaults.
inline unsigned some_tuning() { return any_below(4) == 0 ? 0 : 1 + any_below(1u << 20); }

/// Every option, except the faults and timeouts that need a network with time.
inline world_options some_options()
{
    return {.first_id = some_first_id(),
            .seed = any_below(1u << 31),
            .cut = static_cast<cutting>(any_below(3)),
            .max_frame_size = any_below(2) == 0 ? 512 : 512 + any_below(700),
            .sessions = 1 + any_below(2),
            .links_each_way = 1 + any_below(2),
            .refusals = any_below(4) == 3,
            .tuning_seed = some_tuning(),
            .forgets_early = any_below(4) == 3};
}

/// Requires of a family that each form of each field of attach, flow, transfer, disposition and
/// detach crosses the wire, and that large and staged transfers do.
class wire_coverage {
public:
    /// @param exempt forms that the family cannot have; give the reason where it is named
    explicit wire_coverage(std::vector<std::string_view> exempt = {}) : exempt_{std::move(exempt)}
    {
    }

    void count(wire_books const& books)
    {
        books.fields.report(met_, exempt_);
        met_.met("has a large transfer", books.met.large_transfer);
        met_.met("has a staged transfer", books.met.staged_transfer);
        met_.one_case();
    }
    void expect_each() const { met_.expect_each(2); }

private:
    std::vector<std::string_view> exempt_;
    shares met_;
};

}  // namespace sluice::prop
