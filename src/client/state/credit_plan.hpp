// The credit that the application wants a receiver to have, across drains and losses.
#pragma once

#include "client/state/peer_profile.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>

namespace sluice::client::detail {

/// A link credit update, requested by the application or passed to the engine.
struct credit_order {
    enum class kind : std::uint8_t { none, add, set, window };
    kind what = kind::none;
    std::uint32_t value = 0;

    /// Combines this update and `next` into one with the same effect.
    credit_order then(credit_order next) const noexcept;
    bool operator==(credit_order const&) const = default;
};

/// Whether a dispatcher waits for half of its prefetch to be free while this peer has credit left.
inline bool rounds_renewals_up(peer_profile const& peer) noexcept
{
    return peer.miscounts_small_renewals;
}

/// Whether a prefetch that the application has not set ramps on this peer; see credit_plan.
/// No delivery limit applies to a presettled message or a temporary queue.
inline bool starts_small(peer_profile const& peer, bool is_presettled, bool is_temporary) noexcept
{
    return peer.limits_deliveries_by_default && !is_presettled && !is_temporary;
}

enum class credit_state : std::uint8_t {
    detached,  ///< the link is not attached
    detached_draining,
    flowing,
    draining,
    backlogged,  ///< attached again with a full window of presettled messages unread
    stopped,     ///< nobody receives any more
};

enum class drain_purpose : std::uint8_t {
    withdraw,  ///< the library wants the credit back, which the loss of the link also achieves
    fetch,     ///< the application wants all that the credit can bring
    check,     ///< the library asks whether the source is empty, and then restores the credit
};

/// The prefetch of a receiver whose `credit_window` is unset.
inline constexpr std::uint32_t default_prefetch = 100;

/// Each event returns the credit update to apply to the engine. The credit of a drain that fetches
/// outlasts any loss, until the peer has answered or the application takes it back.
///
/// A prefetch that *ramps* is one more than the number of messages that the application has taken,
/// until it reaches default_prefetch. A short run thus returns about as many messages as it takes.
class credit_plan {
public:
    /// @param window the prefetch; 0 for manual credit
    explicit credit_plan(std::optional<std::uint32_t> window) noexcept
        : window_{window.value_or(default_prefetch)}, may_ramp_{!window}
    {
    }

    credit_state state() const noexcept { return state_; }
    std::uint32_t window() const noexcept { return window_; }
    /// As window(), but also while a drain has turned the prefetch off.
    std::uint32_t prefetch() const noexcept;
    /// Whether the credit of a delivery that the application never saw has to be given again.
    bool refunds() const noexcept { return state_ == credit_state::flowing && window_ == 0; }

    /// Whether the next attach would grant the credit that the link has left.
    bool restores() const noexcept
    {
        return refunds() || (state_ == credit_state::draining && fetches_);
    }

    /// Whether the application has drained the link, and has granted no credit since.
    bool is_drained() const noexcept { return is_drained_; }

    bool is_ramping() const noexcept { return ramp_ != 0; }

    /// Makes a default prefetch ramp. It has no effect after the first attach.
    void start_small() noexcept;
    /// The application has taken a message.
    credit_order on_handed_out() noexcept;
    credit_order on_request(credit_order order) noexcept;
    /// Turns on the prefetch that a drain has turned off, unless a drain is running.
    credit_order resume() noexcept;
    /// The same for a drain that fetches, which also gets the whole of a prefetch that ramps.
    credit_order before_fetch() noexcept;
    /// @returns whether the link is attached
    bool on_drain(drain_purpose purpose) noexcept;
    /// @param unused the manual credit that a check has given back
    credit_order on_drain_end(std::uint32_t unused = 0) noexcept;
    /// @param remaining the peer's credit
    /// @param returned deliveries that the peer will send again
    void on_lost(std::uint32_t remaining, std::uint32_t returned) noexcept;
    /// @param resumed deliveries that the peer may resume, which also takes credit
    /// @param unread deliveries in the inbox
    credit_order on_attached(std::uint32_t resumed, std::size_t unread) noexcept;
    credit_order on_taken(std::size_t unread) noexcept;
    void stop() noexcept;

private:
    bool is_draining() const noexcept;
    credit_order apply(credit_order order) noexcept;

    credit_state state_ = credit_state::detached;
    /// The prefetch, in messages. It is 0 after manual credit, a drain or stop().
    std::uint32_t window_;
    /// Whether the prefetch is the default, and the link has not attached yet.
    bool may_ramp_;
    /// The size of a prefetch that ramps, also during a check; otherwise 0.
    std::uint32_t ramp_ = 0;
    /// The prefetch that a drain has turned off. It is 0 once the application has set the credit.
    std::uint32_t paused_window_ = 0;
    /// The credit, in messages, to grant at the next attach, which sets it to 0. It comes from what
    /// a lost link had left, and from requests while the link is detached.
    std::uint32_t manual_credit_ = 0;
    /// The requests that were made during the current drain, combined. They apply when it ends.
    credit_order after_drain_;
    /// Whether the current drain has drain_purpose::fetch. It means nothing between drains.
    bool fetches_ = false;
    bool is_drained_ = false;
};

}  // namespace sluice::client::detail
