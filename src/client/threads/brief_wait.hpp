// A bounded wait before a thread goes to sleep.
#pragma once

#include <thread>

namespace sluice::client::detail {

/// Polls `ready` for about as long as sleeping and being woken would take. Yielding lets the other
/// thread finish if both share a CPU.
/// @returns whether `ready` became true
template <class Predicate>
bool wait_briefly(Predicate ready) noexcept
{
    constexpr int polls = 100;
    constexpr int yields = 4;
    for (int i = 0; i < polls + yields; ++i) {
        if (ready())
            return true;
        if (i >= polls)
            std::this_thread::yield();
    }
    return false;
}

}  // namespace sluice::client::detail
