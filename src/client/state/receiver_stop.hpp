// Decides when a receiver that is ending has seen the last of its messages. [2.6.10]
#pragma once

#include <chrono>
#include <cstdint>

namespace sluice::client::detail {

enum class stop_state : std::uint8_t {
    running,
    awaiting_echo,       ///< the credit is withdrawn, and what arrives is released
    finishing_delivery,  ///< the echo has come, and may have passed the rest of a message
    stopped,             ///< only the peer's detach or end is missing
    silent,              ///< the same, but the peer has left it unanswered
};

enum class stop_event : std::uint8_t {
    stop,     ///< see end_plan::awaits_stop
    detach,   ///< the link ends without a stop
    arrival,  ///< a message has arrived, or was aborted
    echo,
    nothing_partial,  ///< the result of stop_action::reviews, unless a message is half received
    busy_period,      ///< the timer has expired, and the connection has received other frames
    silent_period,    ///< the timer has expired, and it has not
    link_gone,
};

/// The owner carries out the members in their order.
struct stop_action {
    bool withdraws_credit = false;  ///< and asks for the echo
    bool restarts_timer = false;
    bool reviews = false;  ///< once the events at hand are handled
    bool warns = false;
    bool finishes = false;  ///< sends the frames that have waited for the stop

    bool operator==(stop_action const&) const = default;
};

/// A state machine without I/O or a clock. Every event is allowed in every state. Promises:
///  1. A stop finishes only after the echo and a whole last message, or with a warning. No call of
///     the application is an event, so none can shorten it.
///  2. Timers alone finish a stop: after one silent period, or `busy_periods_max` without a
///     message for this link.
class receiver_stop {
public:
    static constexpr std::chrono::milliseconds period{5'000};
    /// On a slow line, the echo can be behind one large message or the prefetch of other links.
    static constexpr unsigned busy_periods_max = 6;

    stop_state state() const noexcept { return state_; }
    bool is_stopping() const noexcept
    {
        return state_ == stop_state::awaiting_echo || state_ == stop_state::finishing_delivery;
    }
    /// Whether the echo has come, so that the peer has no credit.
    bool is_confirmed() const noexcept { return is_confirmed_; }
    /// Whether the link's detach, or the end of its session, is the next frame or is written.
    bool has_stopped() const noexcept { return state_ >= stop_state::stopped || is_cut_short_; }
    [[nodiscard]] stop_action on(stop_event event) noexcept;

private:
    stop_action enter(stop_state next, stop_action action) noexcept;
    stop_action give_up() noexcept;

    stop_state state_ = stop_state::running;
    /// Set by the echo of a stop, until the link is gone.
    bool is_confirmed_ = false;
    /// Set by a detach during a stop, as after a cancelled close, until the link is gone.
    bool is_cut_short_ = false;
    /// How many periods in a row the connection was busy while nothing came for this link. An
    /// arrival or a further step of the stop sets it to 0.
    std::uint8_t busy_periods_ = 0;
};

}  // namespace sluice::client::detail
