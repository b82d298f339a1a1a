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
    /// How long a connection above its limit is paused while it does not shrink and has no message
    /// to take. 0: not at all.
    clock_time patience{0};
    std::atomic<std::size_t> total{0};
    /// Connections that hold a message which the application could take.
    std::atomic<std::size_t> relievable{0};
};

/// Decides for one connection. It does no I/O; the caller pauses or closes. Promises:
///  1. A connection that has grown above its limit, or above the total, does not read on.
///  2. It is not closed for a limit while the application could take a message that counts there.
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
    /// @param relievable the application could take one of its messages without further input
    verdict check(std::size_t held, std::uint64_t received, clock_time now,
                  bool relievable = false) noexcept
    {
        auto const grown = has_grown(received);
        auto const shrunk = held < held_;
        auto const was_paused = std::exchange(paused_, false);
        if (grown)
            checked_at_ = received;
        account(held);
        set_relievable(relievable);
        auto const exceeded = held > account_.connection_max;
        if (exceeded && account_.patience == clock_time{0})
            return verdict::connection_exceeded;
        if (!grown && !was_paused)
            return verdict::read;
        auto const total_exceeded = account_.total > account_.total_max && held >= step;
        if (total_exceeded && account_.relievable == 0)
            return verdict::total_exceeded;
        if (!exceeded && !total_exceeded)
            return verdict::read;
        if (!was_paused || shrunk || relievable || !exceeded)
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
    void clear() noexcept
    {
        account(0);
        set_relievable(false);
    }

private:
    static constexpr std::uint64_t step = std::uint64_t{256} * 1024;

    void account(std::size_t held) noexcept
    {
        account_.total += held - std::exchange(held_, held);  // wraps around to subtract
    }

    void set_relievable(bool is) noexcept
    {
        if (std::exchange(relievable_, is) != is)
            is ? ++account_.relievable : --account_.relievable;
    }

    buffer_account& account_;
    /// Whether it counts in the account's `relievable`.
    bool relievable_ = false;
    /// The bytes that the connection held at the latest check: its share of the account's total.
    std::size_t held_ = 0;
    /// How many bytes it had received in all at the latest check that found has_grown().
    std::uint64_t checked_at_ = 0;
    /// When the pause began, or last had a prospect of ending. `patience` counts from then.
    clock_time shrunk_at_{0};
    /// Whether the latest verdict was `pause`.
    bool paused_ = false;
};

}  // namespace sluice::io
