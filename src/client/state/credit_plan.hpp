// The credit that the application wants a receiver to have, across drains and losses.
#pragma once

#include "client/state/peer_profile.hpp"

#include <cstddef>
#include <cstdint>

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

enum class credit_state : std::uint8_t {
    detached,  ///< the link is not attached
    detached_draining,
    flowing,
    draining,
    backlogged,  ///< attached again with a full window of presettled messages unread
    stopped,     ///< nobody receives any more
};

enum class drain_purpose : bool {
    withdraw,  ///< the library wants the credit back, which the loss of the link also achieves
    fetch,     ///< the application wants all that the credit can bring
};

/// Each event returns the credit update to apply to the engine. The credit of a drain that fetches
/// outlasts any loss, until the peer has answered or the application takes it back.
class credit_plan {
public:
    /// @param window the prefetch; 0 for manual credit
    explicit credit_plan(std::uint32_t window) noexcept : window_{window} {}

    credit_state state() const noexcept { return state_; }
    std::uint32_t window() const noexcept { return window_; }
    /// Whether the credit of a delivery that the application never saw has to be given again.
    bool refunds() const noexcept { return state_ == credit_state::flowing && window_ == 0; }

    /// Whether the next attach would grant the credit that the link has left.
    bool restores() const noexcept
    {
        return refunds() || (state_ == credit_state::draining && fetches_);
    }

    credit_order on_request(credit_order order) noexcept;
    /// @returns whether the link is attached
    bool on_drain(drain_purpose purpose) noexcept;
    credit_order on_drain_end() noexcept;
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

    credit_state state_ = credit_state::detached;
    /// The prefetch, in messages. It is 0 after manual credit, a drain or stop().
    std::uint32_t window_;
    /// The credit, in messages, to grant at the next attach, which sets it to 0. It comes from what
    /// a lost link had left, and from requests while the link is detached.
    std::uint32_t manual_credit_ = 0;
    /// The requests that were made during the current drain, combined. They apply when it ends.
    credit_order after_drain_;
    /// Whether the current drain has drain_purpose::fetch. It means nothing between drains.
    bool fetches_ = false;
};

}  // namespace sluice::client::detail
