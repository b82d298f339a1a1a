// Backpressure in bytes for the sends of one connection. Not part of the interface.
#pragma once

#include <sluice/channel/detail/operation.hpp>

#include <utility>
#include <vector>

namespace sluice::channels::detail {

/// Keeps the sends that wait at a node below the node's limits for one connection.
///
/// A send that does not fit cannot simply be held back, because its channel may have room while
/// other channels use up the budget. It is sent as a probe instead: a request that does not wait,
/// and that is repeated after a pause until it succeeds or fits.
class send_budget {
public:
    /// The node fails a send that would make more than this wait on one connection.
    static constexpr std::size_t node_bytes = 64U << 20;

    /// Whether a send of `size` bytes may wait at the node.
    bool admits(std::size_t size) const noexcept
    {
        auto const limit = size <= small_bytes || sends_ == 0 ? node_bytes : node_bytes / 2;
        return bytes_ + size <= limit && sends_ < node_sends;
    }
    void add(std::size_t size) noexcept
    {
        bytes_ += size;
        ++sends_;
    }
    void remove(std::size_t size) noexcept
    {
        bytes_ -= size;
        --sends_;
    }

    /// Schedules the next attempt of a probe that found its channel full.
    void pause(operation_id id, std::size_t size)
    {
        paused_.push_back(id);
        paused_bytes_ += size;
    }
    /// The pause grows with the bytes to repeat, which limits probes to 50 MiB/s.
    time_point next_probe() const noexcept
    {
        auto const delay = std::chrono::milliseconds{50 + 20 * (paused_bytes_ >> 20)};
        return paused_.empty() ? never : last_probe_ + delay;
    }
    std::vector<operation_id> take_due(time_point now)
    {
        if (now < next_probe())
            return {};
        last_probe_ = now;
        paused_bytes_ = 0;
        return std::exchange(paused_, {});
    }

private:
    static constexpr std::size_t small_bytes = 64U << 10;  // larger values leave half for these
    static constexpr std::size_t node_sends = 32'768;      // half of the node's waiting requests

    std::size_t bytes_ = 0;
    std::size_t sends_ = 0;
    std::vector<operation_id> paused_;
    std::size_t paused_bytes_ = 0;
    time_point last_probe_{};
};

}  // namespace sluice::channels::detail
