// Limits how many messages a consumer takes in search of a group that can run.
#pragma once

#include "client/retries/retry_rules.hpp"

namespace sluice::client::detail {

/// Pure state machine.
class look_ahead {
public:
    explicit look_ahead(retry_rules const& rules) noexcept
        : most_{rules.look_ahead_max()}, ramps_{rules.ramps}
    {
    }

    void on_first_try() noexcept { ++tries_; }

    /// How many more messages it may take.
    /// @param waiting how many wait behind healthy messages of their group
    std::size_t room(std::size_t waiting) const noexcept
    {
        auto const most = ramps_ ? std::min<std::uint64_t>(most_, tries_ + 1) : most_;
        return static_cast<std::size_t>(most - std::min<std::uint64_t>(most, waiting));
    }

    /// The limit of an adaptive prefetch while messages wait for their group. They join it as fast
    /// as they arrive, which the prefetch would take for the handlers' rate. It aims at the work
    /// of two round trips, so this allows the tries of four.
    std::size_t prefetch_max(bool waits_behind_failed, clock_time round_trip,
                             clock_time now) noexcept
    {
        auto const period = std::max(4 * round_trip, clock_time{100});
        if (auto const length = now - period_began_; length >= period) {
            previous_tries_ = (tries_ - tries_then_) / static_cast<std::uint64_t>(length / period);
            tries_then_ = tries_;
            period_began_ = now;
        }
        auto const recent = std::max(previous_tries_, tries_ - tries_then_);
        return std::max({static_cast<std::size_t>(recent), waits_behind_failed ? most_ : most_ / 8,
                         retry_rules::look_ahead_per_worker});
    }

private:
    std::size_t most_;
    bool ramps_;
    /// How many first tries have started.
    std::uint64_t tries_ = 0;
    /// The start of the current period, tries_ at that time, and the tries of the period before.
    clock_time period_began_{};
    std::uint64_t tries_then_ = 0;
    std::uint64_t previous_tries_ = 0;
};

}  // namespace sluice::client::detail
