// How long each consumer pauses after its listener has failed.
#pragma once

#include "client/retries/retry_rules.hpp"
#include "dispatch/retry_share.hpp"

#include <sluice/dispatch/detail/core.hpp>

#include <chrono>
#include <map>
#include <optional>

namespace sluice::dispatch::detail {

/// Pure state machine. Promises, tested in tests/dispatch/failure_backoff_test.cpp:
///  1. A pause is at least retry_pause for the failures of its message, whatever has succeeded in
///     between, unless others overtake that message. It is also at least retry_pause for the
///     consumer's failures in a row, so that an outage does not use up one message after another.
///  2. While other listeners succeed, retry_share limits the time of failed retries. That time
///     includes the work that their rollbacks discard, so a batch of any length can commit.
///  3. No pause lasts longer than `pause_max` after the latest call of a listener.
class failure_backoff {
public:
    using milliseconds = std::chrono::milliseconds;

    struct failure {
        consumer_id of = 0;
        std::uint64_t tries = 1;      ///< of its message that have failed, this one included
        bool is_overtaken = false;    ///< the consumer goes on with other messages
        time_point::duration cost{};  ///< of this call, and of the calls that it rolls back
    };

    explicit failure_backoff(milliseconds pause_max) noexcept
        : delays_{.max = pause_max}, share_{pause_max}
    {
    }

    void on_failure(failure const& f, time_point now);
    void on_success(consumer_id id, time_point now) noexcept;
    /// The consumer is gone.
    void forget(consumer_id id) noexcept;

    bool any_paused() const noexcept { return !paused_.empty(); }
    bool is_paused(consumer_id id) const noexcept { return paused_.contains(id); }
    /// time_point::max() if none is paused.
    time_point next_due() const noexcept;
    /// Removes and returns one consumer whose pause is over.
    std::optional<consumer_id> take_due(time_point now) noexcept;

private:
    struct pause {
        time_point until{};
        bool precedes_retry = true;
    };
    time_point end_of(pause const& p) const noexcept;

    client::detail::retry_pause delays_;
    retry_share share_;
    time_point last_call_{};
    /// How often each consumer's listener has failed in a row.
    std::map<consumer_id, std::uint64_t> streaks_;
    std::map<consumer_id, pause> paused_;
};

}  // namespace sluice::dispatch::detail
