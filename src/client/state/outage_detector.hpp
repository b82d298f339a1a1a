// Notices that nothing succeeds, and slows new messages and the tries that would give one up.
#pragma once

#include "client/state/failing_message.hpp"

#include <algorithm>
#include <optional>

namespace sluice::client::detail {

/// The probe of receivers and consumers. It sets only the pace, and never costs a message.
/// Promises:
///  1. After 64 new failures in a row, one message is taken for each `probe_interval`. A wide
///     partial outage has shorter runs all the time. Two failures are enough before the first
///     success, and if tries are costly.
///  2. A redelivery that fails is no new failure, unless tries are costly. What a predecessor has
///     held arrives as one run, which says nothing about the backend.
///  3. One success ends every delay.
///  4. Returns on purpose delay no other message until `returns_in_a_row_max` have failed in a row.
///     Programs use them to skip messages.
///  5. A *last try* is one whose failure would give its message up. The pause between those
///     doubles, so an outage of a minute costs about 20 messages, plus those that were running. A
///     message that is skipped causes no pause.
class outage_detector {
public:
    enum class health : std::uint8_t {
        healthy,
        probing,
        outage,  ///< several messages, or one that blocks the others, have failed for `retry_for`
    };
    struct failed_try {
        bool is_first = false;  ///< of its message in this consumer
        bool came_before = false;
        bool is_rollback = false;
        bool is_final = false;   ///< the message has left its queue
        bool is_return = false;  ///< the handler gave it back on purpose
    };

    static constexpr std::size_t returns_in_a_row_max = 1'024;
    static constexpr std::size_t failures_in_a_row_max = 64;

    /// The defaults are those of consumer_options.
    explicit outage_detector(retry_pause pause, clock_time probe_interval = clock_time{50},
                             clock_time retry_for = clock_time{30'000});

    /// Numbers the starts and the failures of tries, because several can have the same time.
    std::uint64_t next_event() noexcept { return ++events_; }
    std::uint64_t latest_event() const noexcept { return events_; }
    /// The event number of the latest start of a try that has succeeded.
    std::uint64_t latest_success() const noexcept { return latest_success_; }

    void on_first_try(clock_time now) noexcept;
    /// A first try has neither succeeded nor failed, so it was no use as a probe.
    void on_no_result() noexcept { run_.next_take = {}; }
    void on_success(std::uint64_t started) noexcept;
    void on_failure(failed_try const& what, clock_time now);
    /// A last try starts.
    void on_last_try(clock_time now);
    /// The last try that has just started does not take place, so the next one gets its turn.
    void on_last_try_skipped() noexcept;
    /// A try has given its message up, and nothing has succeeded since that first failed.
    /// @param failures of the message before this try
    void on_give_up(std::uint32_t failures, clock_time now);
    /// A message has failed throughout its `retry_for`.
    void on_retries_over() noexcept { run_.retries_are_futile |= run_.first_failures > 0; }
    /// No message has come for `retry_for`, so the failures are out of date.
    void on_long_idle() noexcept { run_.retries_are_futile = false; }

    health state(bool is_blocked, clock_time now) const noexcept;
    bool is_probing() const noexcept
    {
        return run_.new_failures > 1
               && (run_.new_failures >= failures_in_a_row_max || run_.is_costly
                   || latest_success_ == 0);
    }
    /// Whether the failures in a row include several of a predecessor's messages.
    bool is_in_handover() const noexcept
    {
        return run_.first_failures > run_.new_failures + 1 && !run_.is_costly && !is_probing();
    }
    clock_time next_take() const noexcept
    {
        return is_last_try(0) && is_probing() ? std::max(run_.next_take, run_.next_last_try)
                                              : run_.next_take;
    }
    /// Whether the program has just given up another message that had failed no more often.
    bool is_last_try(std::uint32_t failures) const noexcept
    {
        return failures >= run_.gives_up_after;
    }
    /// Whether so many messages in a row were given up that last tries wait more than a moment.
    bool is_giving_up() const noexcept { return run_.given_up >= 5; }
    clock_time next_last_try() const noexcept { return run_.next_last_try; }

    // These describe the time since the latest success.
    std::size_t first_failures() const noexcept { return run_.first_failures; }
    bool rolls_back() const noexcept { return run_.rolls_back; }
    bool retries_are_futile() const noexcept { return run_.retries_are_futile; }

private:
    struct run_of_failures {
        /// The time of the first failure.
        std::optional<clock_time> since{};
        /// How many messages have failed for the first time in this consumer.
        std::size_t first_failures = 0;
        /// The same without those that a predecessor may have left, and without early returns.
        std::size_t new_failures = 0;
        /// No new message is taken before this time. Probes and failures move it.
        clock_time next_take{};
        /// The fewest failures after which a try has given a message up.
        std::uint32_t gives_up_after = UINT32_MAX;
        /// How many messages have been given up.
        std::uint64_t given_up = 0;
        /// How many last tries there have been, and the earliest time of the next.
        std::uint64_t last_tries = 0;
        clock_time next_last_try{};
        /// What next_last_try was before the latest one.
        clock_time previous_turn{};
        /// Whether a failed try was rolled back or returned.
        bool rolls_back = false;
        /// Whether a failed try has used up a delivery, or the message itself.
        bool is_costly = false;
        /// Set when a message has failed throughout `retry_for`, and cleared after a long idle
        /// time.
        bool retries_are_futile = false;
    };

    retry_pause pause_;
    clock_time probe_interval_;
    clock_time retry_for_;
    /// How many tries have started, plus how many have failed. It numbers those events.
    std::uint64_t events_ = 0;
    /// The highest event number of the start of a try that has succeeded; 0 before any success.
    std::uint64_t latest_success_ = 0;
    /// What has failed since the latest success, which resets it.
    run_of_failures run_;
};

}  // namespace sluice::client::detail
