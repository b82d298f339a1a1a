// The window of a send pipeline, which grows on a long line.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace sluice::client::detail {

/// Times one message at a time: the first of an empty window, or the one that fills it. If the
/// latter takes less than twice the shortest time, the window holds less than two round trips of
/// messages, and is doubled. A slow peer, or one that grants little credit, makes it take longer.
class pipeline_limits {
public:
    using clock = std::chrono::steady_clock;
    struct amount {
        std::size_t messages = 0;
        std::size_t bytes = 0;
    };

    pipeline_limits(amount first, amount most) noexcept : now_{first}, most_{most} {}

    bool is_full(amount held) const noexcept
    {
        return held.messages >= now_.messages || held.bytes >= now_.bytes;
    }
    bool is_half_free(amount held) const noexcept
    {
        return held.messages <= now_.messages / 2 && held.bytes <= now_.bytes / 2;
    }

    /// @param held includes this message
    /// @param time called only for a message that is timed
    template <class Now>
    void on_queued(std::uint64_t index, amount held, Now time)
    {
        auto const fills = is_full(held);
        if (!timed_ && (fills || (held.messages == 1 && !shortest_)))
            timed_ = sample{.index = index, .queued = time(), .fills = fills};
    }
    template <class Now>
    void on_outcome(std::uint64_t index, Now time)
    {
        if (!timed_ || timed_->index != index)
            return;
        auto const taken = time() - timed_->queued;
        if (timed_->fills && shortest_ && taken < 2 * *shortest_)
            now_ = {.messages =
                        now_.messages + std::min(now_.messages, most_.messages - now_.messages),
                    .bytes = now_.bytes + std::min(now_.bytes, most_.bytes - now_.bytes)};
        shortest_ = std::min(taken, shortest_.value_or(taken));
        timed_.reset();
    }

private:
    struct sample {
        std::uint64_t index = 0;
        clock::time_point queued;
        bool fills = false;
    };

    /// The current window. It only grows, by doubling, up to most_.
    amount now_;
    amount most_;
    /// The message that is being timed, until its outcome arrives.
    std::optional<sample> timed_;
    /// The shortest time so far from queuing a timed message to its outcome.
    std::optional<clock::duration> shortest_;
};

}  // namespace sluice::client::detail
