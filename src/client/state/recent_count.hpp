// Tells how much a total has grown lately.
#pragma once

#include "client/state/io_names.hpp"

#include <algorithm>
#include <cstdint>

namespace sluice::client::detail {

/// Pure state machine.
class recent_count {
public:
    /// @param period positive
    /// @returns the growth in the current period or in the previous one, whichever is more
    std::uint64_t update(std::uint64_t total, clock_time period, clock_time now) noexcept
    {
        if (auto const length = now - began_; length >= period) {
            previous_ = (total - total_then_) / static_cast<std::uint64_t>(length / period);
            total_then_ = total;
            began_ = now;
        }
        return std::max(previous_, total - total_then_);
    }

private:
    /// The start of the current period, and the total at that time.
    clock_time began_{};
    std::uint64_t total_then_ = 0;
    std::uint64_t previous_ = 0;
};

}  // namespace sluice::client::detail
