// Makes a failing program smaller.
#pragma once

#include "program.hpp"

#include <cstddef>

namespace sluice::test::overlap {

/// The programs that lack one task, step or complication of `p`.
inline std::vector<program> simpler_than(program const& p)
{
    std::vector<program> found;
    for (std::size_t t = 0; t < p.tasks.size(); ++t) {
        auto& tasks = found.emplace_back(p).tasks;
        tasks.erase(tasks.begin() + static_cast<std::ptrdiff_t>(t));
    }
    for (auto const option :
         {&program::is_hasty, &program::has_long_messages, &program::has_small_windows,
          &program::reconnects, &program::has_two_container_ids, &program::has_larger_frames,
          &program::has_heartbeats, &program::is_observed, &program::has_rare_options,
          &program::has_huge_frames})
        if (p.*option)
            found.emplace_back(p).*option = false;
    for (std::size_t t = 0; t < p.tasks.size(); ++t) {
        for (auto s = p.tasks[t].steps.size(); s-- > 0;) {
            auto const changed = [&]() -> step& { return found.emplace_back(p).tasks[t].steps[s]; };
            auto& steps = found.emplace_back(p).tasks[t].steps;
            steps.erase(steps.begin() + static_cast<std::ptrdiff_t>(s));
            auto const& at = p.tasks[t].steps[s];
            if (at.gives_up != giving_up::never)
                changed().gives_up = giving_up::never;
            if (at.how != form::plain)
                changed().how = form::plain;
            if (at.peer != reply::accepts)
                changed().peer = reply::accepts;
            if (at.amount != 0)
                changed().amount = 0;
            if (!at.awaits)
                changed().awaits = true;
        }
        for (auto const option :
             {&task::adapts, &task::reads_streams, &task::settles_early, &task::receives_presettled,
              &task::has_small_inbox, &task::settles_second, &task::limits_sends,
              &task::requires_accepted, &task::sends_durable, &task::has_hasty_sender,
              &task::sends_transient, &task::presettles_all, &task::labels_sends,
              &task::limits_inbox_bytes})
            if (p.tasks[t].*option)
                found.emplace_back(p).tasks[t].*option = false;
    }
    return found;
}

/// @returns a program that fails, while none of simpler_than() it does
template <class Fails>
program shrink(program p, Fails fails)
{
    auto candidates = simpler_than(p);
    for (std::size_t at = 0, passed = 0; passed < candidates.size();) {
        if (auto const& next = candidates[at % candidates.size()]; fails(next)) {
            p = next;
            candidates = simpler_than(p);
            passed = 0;
        } else {
            ++at;
            ++passed;
        }
    }
    return p;
}

}  // namespace sluice::test::overlap
