// A TCP proxy on 127.0.0.1 that breaks what it carries: after a random number of octets of either
// direction it resets, cuts, half-closes or delays. What is drawn follows from one seed.
#pragma once

#include "relay.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <random>
#include <utility>

namespace sluice::test {

struct chaos_plan {
    std::uint64_t seed = 1;
    std::uint64_t octets_min = 0;  ///< of one direction, between two faults
    std::uint64_t octets_max = 0;  ///< 0: no faults but those that are asked for
    std::chrono::milliseconds delay_max{30};
    std::uint64_t bytes_per_second = 0;  ///< in each direction of a connection; 0: no limit
};

struct chaos_counts {
    std::uint64_t connections = 0;
    std::uint64_t cuts = 0;
    std::uint64_t resets = 0;
    std::uint64_t half_closes = 0;
    std::uint64_t delays = 0;
    /// Connections that were broken.
    std::uint64_t broken() const noexcept { return cuts + resets + half_closes; }
};

/// Relays 127.0.0.1:port() to 127.0.0.1:`to` on a thread of its own. Thread-safe.
class chaos_proxy {
public:
    explicit chaos_proxy(std::uint16_t to, chaos_plan plan = {})
        : plan_{plan},
          random_{plan.seed},
          faults_{plan.octets_max > 0},
          relay_{{.port = to, .chunk_max_bytes = 16 * 1024, .on_connection = [this] {
                      return watch();
                  }}}
    {
    }

    std::uint16_t port() const noexcept { return relay_.port(); }
    /// Faults by octets, from now on or no more.
    void set_faults(bool on) noexcept { faults_ = on; }
    /// Connections are taken in and ended at once while it is shut.
    void set_shut(bool shut) noexcept { relay_.set_shut(shut); }
    /// Breaks every connection that there is.
    void reset_all() { relay_.reset_all(); }
    /// Breaks the client's side of every connection now, and the server's side after `delay`.
    void reset_clients(std::chrono::milliseconds delay) { relay_.reset_all(delay); }
    chaos_counts counts() const noexcept
    {
        return {.connections = connections_,
                .cuts = cuts_,
                .resets = resets_,
                .half_closes = half_closes_,
                .delays = delays_};
    }

private:
    struct direction {
        std::uint64_t bytes_to_fault = 0;
        std::chrono::microseconds next_pause{0};
    };

    std::uint64_t draw(std::uint64_t least, std::uint64_t most)
    {
        return std::uniform_int_distribution<std::uint64_t>{least, most}(random_);
    }

    relay::hooks watch()
    {
        ++connections_;
        std::array<direction, 2> ways{};
        for (auto& way : ways) way.bytes_to_fault = draw(plan_.octets_min, plan_.octets_max);
        auto on_chunk = [this, ways](relay::origin from, std::span<std::byte const> data) mutable {
            return next_step(ways[static_cast<std::size_t>(from)], data.size());
        };
        return {.on_chunk = on_chunk, .on_reset = [this] { ++resets_; }};
    }

    relay::step next_step(direction& way, std::size_t size)
    {
        relay::step next{.pause = std::exchange(way.next_pause, {}), .forward_bytes = size};
        if (faults_) {
            next.forward_bytes =
                static_cast<std::size_t>(std::min<std::uint64_t>(way.bytes_to_fault, size));
            way.bytes_to_fault -= next.forward_bytes;
            if (way.bytes_to_fault == 0)
                next.then = draw_fault(way);
        }
        if (plan_.bytes_per_second > 0)
            next.pause += std::chrono::microseconds{
                static_cast<std::int64_t>(next.forward_bytes * 1'000'000 / plan_.bytes_per_second)};
        return next;
    }

    relay::fault draw_fault(direction& way)
    {
        way.bytes_to_fault = draw(std::max<std::uint64_t>(plan_.octets_min, 1), plan_.octets_max);
        switch (draw(0, 3)) {
        case 0: ++half_closes_; return relay::fault::half_close;
        case 1: ++resets_; return relay::fault::reset;
        case 2: ++cuts_; return relay::fault::cut;
        default:
            ++delays_;
            way.next_pause = std::chrono::milliseconds{
                draw(0, static_cast<std::uint64_t>(plan_.delay_max.count()))};
            return relay::fault::none;
        }
    }

    chaos_plan const plan_;
    std::mt19937_64 random_;  // of the thread's
    std::atomic<bool> faults_;
    std::atomic<std::uint64_t> connections_{0}, cuts_{0}, resets_{0}, half_closes_{0}, delays_{0};
    relay relay_;
};

}  // namespace sluice::test
