// State changes whose result is known in advance.
#pragma once

#include <cassert>

namespace sluice::engine::detail {

/// Sets `state` to `to`, and asserts that `table` has this transition for the event `on`.
template <class Table, class State, class Event>
void enter([[maybe_unused]] Table const& table, State& state, [[maybe_unused]] Event on,
           State to) noexcept
{
    assert(table.next(state, on) == to);
    state = to;
}

}  // namespace sluice::engine::detail
