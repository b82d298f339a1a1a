// Tells a target that routes every message back from a producer of equal messages.
#pragma once

#include "tools/common/source_report.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iterator>
#include <utility>
#include <vector>

namespace sluice::tools {

/// A route refills the source only while messages move, and a producer also while none does. So
/// after two refills the move pauses for as long as they took. If no copy arrives meanwhile, a
/// third refill is taken for a route. It does no I/O.
///
/// Promises, tested through move_plan:
///  1. If the listings are whole and every message returns at once, none moves more than 3 times,
///     or 4 times if the first move changes it.
///  2. A producer with a steady rate is never taken for a route, whenever it stops.
class route_check {
public:
    using time_point = std::chrono::steady_clock::time_point;
    enum class ruling : std::uint8_t { take, pause, routed_back };

    /// @pre the listing is whole, and the previous ruling was carried out
    ruling on_listing(source_listing const& listing, time_point now)
    {
        if (listing.fingerprints.empty())  // The messages may be on their way.
            return ruling::take;
        auto const before = std::exchange(listed_, listing.fingerprints);
        std::ranges::sort(listed_);
        auto const copies = std::ranges::count_if(listed_, [&](std::uint64_t fingerprint) {
            return std::ranges::binary_search(before, fingerprint);
        });
        auto const was_paused = std::exchange(is_paused_, false);
        if (before.empty() || !std::ranges::includes(listed_, before)
            || (was_paused && copies > std::ssize(before))) {
            refills_ = 0;
            began_ = now;
            return ruling::take;
        }
        if (was_paused || ++refills_ == 1)
            return ruling::take;
        is_paused_ = refills_ == 2;
        return is_paused_ ? ruling::pause : ruling::routed_back;
    }

    /// When to list the source again after a pause that begins `now`.
    time_point pause_end(time_point now) const
    {
        return now + std::max<time_point::duration>(now - began_, std::chrono::seconds{3});
    }

private:
    std::vector<std::uint64_t> listed_;  // sorted
    time_point began_{};
    unsigned refills_ = 0;
    bool is_paused_ = false;
};

}  // namespace sluice::tools
