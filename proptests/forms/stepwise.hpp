// For programs that come to rest after each step, so that the manual gives their exact state.
#pragma once

#include "forms/world.hpp"
#include "schedules/scheduler.hpp"

namespace sluice::prop::forms {

/// Its threads are preempted but never stall, so a short sleep outlasts the effects of a step.
struct stepwise_world : world {
    explicit stepwise_world(node::node_options options = {}) : world{std::move(options)}
    {
        test::schedules::run_at_full_speed();
    }
    milliseconds rest_time() const { return 15ms + 8 * round_trip(); }
    void rest() const { sleep(rest_time()); }
    void require_duration(stopwatch const& call, milliseconds timeout) const
    {
        require(call.elapsed() >= timeout && call.idle() <= timeout + rest_time(),
                "A call times out at its deadline", call.elapsed(), " instead of ", timeout);
    }
};

struct step_choice {
    char const* name;
    unsigned weight;
    bool is_possible;
    std::function<void()> take;
};

/// Each program favours some kinds of step, which gives long batches and runs of failures.
inline void take_one_step(std::string const& name, std::initializer_list<step_choice> choices)
{
    auto const favours = number("favoured steps", 0, 1U << 30) & number("their mask", 0, 1U << 30);
    auto const weight_of = [&](step_choice const& c) {
        return c.is_possible ? c.weight * (1 + 4 * (favours >> (&c - choices.begin()) & 1)) : 0;
    };
    unsigned total = 0;
    for (auto const& c : choices) total += weight_of(c);
    auto const* chosen = choices.begin();
    for (auto at = number(name, 0, total - 1); at >= weight_of(*chosen);)
        at -= weight_of(*chosen++);
    note(name, ": ", chosen->name);
    chosen->take();
}

inline void require_result(std::error_code due, std::string_view promise,
                           std::function<void()> const& call)
{
    auto const result = code_of(call);
    require(result == due, promise, result, " instead of ", due);
}

}  // namespace sluice::prop::forms
