// The settings and constants of the model for failing messages.
#pragma once

#include "client/state/credit_ledger.hpp"
#include "client/state/io_names.hpp"
#include "io/backoff.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace sluice::client::detail {

inline constexpr clock_time never_due = clock_time::max();

/// The pause before a message's next try. It depends only on that message's own failures, so the
/// success of another message does not shorten it.
struct retry_pause {
    clock_time first{10};
    clock_time max{5'000};

    /// @pre `failures` > 0
    clock_time after(std::uint64_t failures) const
    {
        return io::backoff{.first = first, .max = max}.delay(
            static_cast<std::size_t>(failures - 1));
    }
};

/// The defaults are those of consumer_options.
struct retry_rules {
    /// For `workers`: the program takes messages on threads of its own, in an unknown number.
    static constexpr std::size_t unknown_workers = 0;
    /// So many failed first tries in a row apply the brake.
    static constexpr std::size_t brake_after = 64;
    /// The pause of a message that its handler has returned. Ten deliveries last 24 minutes.
    static constexpr backoff return_pause{
        .first = clock_time{50}, .max = std::chrono::minutes{10}, .factor = 4};
    /// Each lost connection counts a delivery for every held message, so few are held untried.
    static constexpr std::size_t look_ahead_per_worker = 16;

    std::size_t workers = 1;
    retry_pause pause{.first = clock_time{50}};
    clock_time retry_for{30'000};
    clock_time probe_interval{50};
    std::uint32_t attempts_max = 0;
    bool keep_failed = true;
    /// A fixed prefetch of 1 asks for order.
    bool prefetches_one = false;
    /// `receiver_options::credit_window`, if the program has set it.
    std::size_t credit_window = 0;
    /// Even an orderly stop counts a delivery, so the look-ahead grows with the messages tried.
    bool ramps = false;
    std::size_t held_max = credit_ledger::retried_max;
    std::size_t held_bytes_max = std::size_t{64} << 20;
    /// A message goes back after it has been here for so long, before the broker takes it away.
    clock_time hold_max = never_due;
    /// How long a group waits for a message that has gone back to the broker.
    clock_time away_max{30'000};

    /// Whether all messages keep their order, also across a rollback.
    bool keeps_order() const noexcept { return prefetches_one && workers == 1; }
    /// How many messages may wait behind healthy ones of their group.
    std::size_t look_ahead_max() const noexcept
    {
        return std::max(look_ahead_per_worker * workers, credit_window);
    }
    /// How many messages may wait behind failed or returned ones of their group.
    std::size_t behind_failed_max() const noexcept
    {
        return std::max<std::size_t>(1'024, credit_window);
    }
    /// An upper bound for all messages that wait for their group.
    std::size_t waiting_max() const noexcept
    {
        return 2 * (look_ahead_max() + behind_failed_max());
    }
};

}  // namespace sluice::client::detail
