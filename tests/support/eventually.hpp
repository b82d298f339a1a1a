// Waits for a condition that another thread brings about.
#pragma once

#include <chrono>
#include <functional>
#include <thread>

namespace sluice::test {

/// @returns false if `holds` is still false after `timeout`
[[nodiscard]] inline bool eventually(std::function<bool()> const& holds,
                                     std::chrono::nanoseconds timeout = std::chrono::minutes{1})
{
    auto const deadline = std::chrono::steady_clock::now() + timeout;
    while (!holds()) {
        if (std::chrono::steady_clock::now() > deadline)
            return false;
        std::this_thread::sleep_for(std::chrono::milliseconds{1});
    }
    return true;
}

}  // namespace sluice::test
