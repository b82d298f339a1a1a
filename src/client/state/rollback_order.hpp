// Keeps the order of a single worker across a rollback.
#pragma once

#include "client/state/consumer_rules.hpp"

#include <optional>

namespace sluice::client::detail {

/// A rollback leaves a *gap*. Later messages wait in a line until the redelivery fills it.
/// Promise: the wait ends after a second of seeking, or a few messages beyond the prefetch.
class rollback_order {
public:
    /// @param prefetched how many messages may arrive before the redelivery
    void on_rollback(std::uint64_t fingerprint, clock_time retry_until,
                     std::size_t prefetched) noexcept
    {
        if (!gap_ && !missed_gap_)
            gap_ = gap{.fingerprint = fingerprint,
                       .arrivals_left = prefetched + arrivals_during_rollback,
                       .retry_until = retry_until};
    }
    /// The consumer is ready for a message.
    void on_seeking(clock_time now) noexcept
    {
        if (gap_ && !gap_->sought_since)
            gap_->sought_since = now;
    }
    void on_pause() noexcept
    {
        if (gap_)
            gap_->sought_since.reset();
    }
    void on_arrival(std::uint64_t fingerprint) noexcept
    {
        if (gap_ && gap_->fingerprint == fingerprint)
            gap_.reset();
    }
    /// @pre has_gap()
    void on_lined_up() noexcept { --gap_->arrivals_left; }

    /// A message that does not come back may have gone to another consumer, or to the end of the
    /// queue. Seeking the next one would only lengthen the line, so none is sought until it is
    /// empty.
    void review(clock_time now, bool is_full, bool has_line) noexcept
    {
        if (gap_ && (gap_->arrivals_left == 0 || now >= deadline() || is_full)) {
            gap_.reset();
            missed_gap_ = true;
        }
        missed_gap_ = missed_gap_ && has_line;
    }

    bool has_gap() const noexcept { return gap_.has_value(); }
    clock_time deadline() const noexcept
    {
        if (!gap_)
            return clock_time::max();
        auto const sought = gap_->sought_since.value_or(gap_->retry_until);
        return std::min(gap_->retry_until, sought + consumer_rules::redelivery_wait_min);
    }

private:
    /// A broker may send so many messages beyond the prefetch before a rollback takes effect.
    static constexpr std::size_t arrivals_during_rollback = 8;

    struct gap {
        std::uint64_t fingerprint = 0;
        std::size_t arrivals_left = 0;
        clock_time retry_until{};
        std::optional<clock_time> sought_since{};
    };

    /// The rolled-back message that is sought, until it arrives or review() gives up.
    std::optional<gap> gap_;
    /// Set when review() gives a gap up, until the line is empty. No gap opens meanwhile.
    bool missed_gap_ = false;
};

}  // namespace sluice::client::detail
