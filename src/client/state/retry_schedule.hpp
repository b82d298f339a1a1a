// Whether and when a lost connection or link is tried again.
#pragma once

#include "client/state/failure_rules.hpp"
#include "client/state/io_names.hpp"

#include <sluice/client/reconnect.hpp>

namespace sluice::client::detail {

/// A connection or link that lives shorter than this counts as one more failed attempt.
inline constexpr clock_time stable_after{1'000};
/// A begin or attach is given up after this many connections in a row have left it unanswered.
inline constexpr unsigned unanswered_max = 3;
/// A link or session asks for another host after this many failures in a row.
inline constexpr unsigned refusals_per_host = 3;
/// A connection that has worked retries unsuitable hosts for this long, from the first such
/// failure.
inline constexpr clock_time unsuitable_host_grace{120'000};

/// `last`, with the number of attempts in its text if there were any before it.
/// @param purpose completes "attempts to ..."
failure_ptr after_retries(failure_ptr last, unsigned failures, char const* purpose);

/// Counts the failures of one recovery and applies the backoff and the user's policy to them.
class retry_schedule {
public:
    /// What the default policy proposes.
    enum class proposal : std::uint8_t { give_up, back_off, at_once };

    /// Counts a failure and fills in its number, elapsed time and next delay.
    /// @param hosts the attempts in a round; the backoff grows with each round
    void decide(reconnect_options const& options, failed_attempt& attempt, proposal proposed,
                clock_time now, std::size_t hosts = 1);
    /// How long an attempt that begins `now` may take: `usual`, or the rest of the recovery.
    milliseconds time_for_attempt(reconnect_options const& options, clock_time now,
                                  milliseconds usual) const noexcept;
    void reset() noexcept { failures_ = steps_ = blames_ = 0; }
    /// One call has caused the last failures, and is gone. They still count, but the backoff takes
    /// them back, until a long run of such calls suggests that the peer refuses everything.
    void on_blame() noexcept;
    unsigned failures() const noexcept { return failures_; }

private:
    milliseconds backoff(reconnect_options const& options, std::size_t hosts) const;

    /// How many failures decide() has counted since reset().
    unsigned failures_ = 0;
    /// How many of them count for the backoff. on_blame() takes some back.
    unsigned steps_ = 0;
    /// How many times on_blame() was called since reset().
    unsigned blames_ = 0;
    /// The time of the first of those failures, from which `give_up_after` counts.
    clock_time since_{0};
};

}  // namespace sluice::client::detail
