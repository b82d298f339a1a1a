// How long each consumer pauses after its listener has failed.
#pragma once

#include "io/backoff.hpp"
#include "io/deadline_set.hpp"

#include <sluice/dispatch/detail/core.hpp>

#include <chrono>
#include <map>
#include <optional>

namespace sluice::dispatch::detail {

/// The pause starts at 10 ms and doubles with each consecutive failure. Not thread-safe.
class failure_backoff {
public:
    using time_point = std::chrono::steady_clock::time_point;
    using milliseconds = std::chrono::milliseconds;

    explicit failure_backoff(milliseconds pause_max) noexcept
        : pauses_{.first = milliseconds{10}, .max = pause_max}
    {
    }

    void on_failure(consumer_id id, time_point now)
    {
        paused_.add(now + pauses_.delay(failures_[id]++), id);
    }

    /// The listener has succeeded, or the consumer is gone.
    void reset(consumer_id id) noexcept
    {
        if (!failures_.empty())
            failures_.erase(id);
    }

    bool any_paused() const noexcept { return !paused_.empty(); }
    time_point next_due() const noexcept { return paused_.next(); }
    /// Removes and returns one consumer whose pause is over.
    std::optional<consumer_id> take_due(time_point now) { return paused_.take_due(now); }

private:
    io::backoff pauses_;
    /// How often each consumer's listener has failed in a row. reset() removes its entry.
    std::map<consumer_id, std::size_t> failures_;
    /// The consumers that pause, by the end of their pause, until take_due() removes them.
    io::deadline_set<time_point, consumer_id> paused_;
};

}  // namespace sluice::dispatch::detail
