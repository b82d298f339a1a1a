// The settings and the vocabulary that the parts of a consumer's policy share.
#pragma once

#include "client/state/credit_ledger.hpp"
#include "client/state/failing_message.hpp"
#include "io/backoff.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace sluice::client::detail {

/// A small index that names a message. It is reused when the message has left.
using message_slot = std::size_t;

/// The first seven members are those of consumer_options.
struct consumer_rules {
    static constexpr clock_time first_retry_delay{50};
    static constexpr clock_time redelivery_wait_min{1'000};
    /// Ten deliveries last 24 minutes.
    static constexpr backoff rollback_backoff{
        .first = first_retry_delay, .max = std::chrono::minutes{10}, .factor = 4};
    static constexpr std::size_t held_in_total_max = credit_ledger::retried_max;
    /// Each lost connection counts a delivery for every held message, so few are held unseen.
    static constexpr std::size_t look_ahead_per_worker = 16;
    static constexpr std::size_t behind_failed_default = 1'024;
    /// Half of Artemis's default `max-read-page-bytes`, which all consumers of a queue share.
    static constexpr std::size_t near_broker_limit_bytes = std::size_t{10} << 20;

    std::size_t concurrency = 1;
    clock_time retry_for{30'000};
    clock_time backoff_max{5'000};
    std::uint32_t attempts_max = 0;
    bool ordered_groups = true;
    bool keep_failed = true;
    clock_time probe_interval{50};
    std::size_t held_bytes_max = std::size_t{64} << 20;
    std::size_t held_max = held_in_total_max;
    /// More than it holds, so that it recognises all of them after a reconnect.
    std::size_t remembered_max = 2 * held_in_total_max;
    /// A fixed prefetch of 1 asks for order, so nothing passes a message that the handler returns.
    bool prefetches_one = false;
    bool broker_limits_unsettled_bytes = false;
    std::size_t credit_window = 0;  ///< if the program has set it
    /// Even an orderly stop counts a delivery, so the look-ahead grows with the messages tried.
    bool ramps = false;
    /// A returned message comes again before those that the broker has not delivered yet.
    bool returns_to_head = false;
    /// A failed message without a group goes back after it has been held for so long.
    clock_time hold_max = clock_time::max();

    retry_pause pause() const noexcept { return {.first = first_retry_delay, .max = backoff_max}; }
    /// How many messages may wait behind groups whose first message has not failed.
    std::size_t look_ahead_max() const noexcept
    {
        return std::max(look_ahead_per_worker * concurrency, credit_window);
    }
    /// The same for groups whose first message has failed.
    std::size_t behind_failed_max() const noexcept
    {
        return std::max(behind_failed_default, credit_window);
    }
    /// Both of these, the running messages, and the search for a returned message.
    std::size_t unseen_max(std::size_t prefetch) const noexcept
    {
        return 2 * (look_ahead_max() + behind_failed_max() + prefetch);
    }
    /// Most brokers put a returned message at the head of the queue, so it comes straight back.
    clock_time return_delay() const noexcept { return std::max(retry_for, backoff_max); }
};

/// What becomes of a message after a failed try.
enum class failure_verdict : std::uint8_t {
    retry,
    set_aside,
    stall,         ///< `retry_for` is over, and its source or group still has to wait for it
    return_later,  ///< `retry_for` is over, and it goes back as failed once the broker may have it
    // After these, the consumer no longer holds the message.
    release,  ///< for another instance to try
    reject,
    gone,
};

}  // namespace sluice::client::detail
