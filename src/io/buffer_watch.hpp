// Limits the bytes of incomplete and unread messages that a server's connections hold.
#pragma once

#include "io/clock_time.hpp"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace sluice::io {

/// What the connections of one server share.
struct buffer_account {
    std::size_t connection_max = 0;
    std::size_t total_max = 0;
    /// How long a connection above its limit is paused while it does not shrink. 0: not at all.
    clock_time patience{0};
    std::atomic<std::size_t> total{0};
};

/// Decides for one connection. It does no I/O; the caller pauses or closes.
class buffer_watch {
public:
    enum class verdict : std::uint8_t { read, pause, connection_exceeded, total_exceeded };

    explicit buffer_watch(buffer_account& account) noexcept : account_{account} {}

    /// Whether enough bytes have arrived since the last check. Counting visits every session.
    bool has_grown(std::uint64_t received) const noexcept { return received - checked_at_ >= step; }
    std::size_t held() const noexcept { return held_; }
    bool holds_much() const noexcept { return held_ >= step; }

    /// Only a connection that has grown is blamed for the total, so that an idle one is not
    /// closed for another's excess.
    verdict check(std::size_t held, std::uint64_t received, clock_time now) noexcept
    {
        auto const grown = has_grown(received);
        auto const shrunk = held < held_;
        auto const was_paused = std::exchange(paused_, false);
        if (grown)
            checked_at_ = received;
        account(held);
        auto const exceeded = held > account_.connection_max;
        if (exceeded && account_.patience == clock_time{0})
            return verdict::connection_exceeded;
        if (grown && account_.total > account_.total_max && held >= step)
            return verdict::total_exceeded;
        if (!exceeded || !(grown || was_paused))
            return verdict::read;
        if (!was_paused || shrunk)
            shrunk_at_ = now;
        paused_ = now - shrunk_at_ < account_.patience;
        return paused_ ? verdict::pause : verdict::connection_exceeded;
    }
    /// As check(), for a thread that can neither pause nor close the connection.
    /// @returns false if a limit is near, and check() has to follow
    bool try_pass(std::size_t held, std::uint64_t received) noexcept
    {
        if (paused_ || held > account_.connection_max)
            return false;
        account(held);
        if (account_.total > account_.total_max / 2)
            return false;
        if (has_grown(received))
            checked_at_ = received;
        return true;
    }
    /// The connection has ended.
    void clear() noexcept { account(0); }

private:
    static constexpr std::uint64_t step = std::uint64_t{256} * 1024;

    void account(std::size_t held) noexcept
    {
        account_.total += held - std::exchange(held_, held);  // wraps around to subtract
    }

    buffer_account& account_;
    /// The bytes that the connection held at the latest check: its share of the account's total.
    std::size_t held_ = 0;
    /// How many bytes it had received in all at the latest check that found has_grown().
    std::uint64_t checked_at_ = 0;
    /// When the pause began, or when held_ last fell during it. `patience` counts from then.
    clock_time shrunk_at_{0};
    /// Whether the latest verdict was `pause`.
    bool paused_ = false;
};

}  // namespace sluice::io
