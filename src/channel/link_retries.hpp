// When a port's links are attached again.
#pragma once

#include "io/backoff.hpp"

#include <sluice/channel/detail/operation.hpp>

#include <utility>

namespace sluice::channels::detail {

/// Links that were there for a while come back at once. Those that go as soon as they are there
/// wait longer each time, as those that do not come: a node that opens them and ends them again is
/// not asked in a loop.
class link_retries {
public:
    static constexpr std::chrono::milliseconds first{20};
    static constexpr std::chrono::milliseconds most{2'000};
    static constexpr std::chrono::milliseconds lasting{100};

    void on_open(time_point now) noexcept { opened_ = now; }
    /// They are gone, or did not come. @returns how long to wait
    std::chrono::milliseconds on_failed(time_point now)
    {
        auto const were_there = std::exchange(opened_, never);
        if (were_there != never && now - were_there >= lasting)
            delays_.reset();
        auto const delay = delays_.next();
        return delays_.failures == 1 && were_there != never ? std::chrono::milliseconds{0} : delay;
    }

private:
    time_point opened_ = never;
    io::backoff delays_{.first = first, .max = most};
};

}  // namespace sluice::channels::detail
