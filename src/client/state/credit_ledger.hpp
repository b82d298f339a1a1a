// The account of a receiver's credit.
#pragma once

#include "client/state/peer_profile.hpp"

#include <sluice/client/detail/prefetch_size.hpp>

#include <array>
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

/// Whether a prefetch that the application has not set ramps on this peer.
/// No delivery limit applies to a presettled message or a temporary queue.
inline bool starts_small(peer_profile const& peer, bool is_presettled, bool is_temporary) noexcept
{
    return peer.limits_deliveries_by_default && !is_presettled && !is_temporary;
}

/// If drains overlap, the later value in this list decides.
enum class drain_purpose : std::uint8_t {
    check,     ///< the library asks whether the source is empty, and then restores the credit
    withdraw,  ///< the library wants the credit back, which the loss of the link also achieves
    fetch,     ///< the application wants all that the credit can bring
};

/// Why an unsettled delivery does not count against a fixed prefetch.
enum class exemption : std::uint8_t {
    none,
    kept,        ///< it has failed, and the receiver hands it out again
    refused,     ///< its rejection waits for a pause
    committing,  ///< its accept waits for a commit
    retried,     ///< it has failed, and a consumer tries it again
    unseen,      ///< a consumer holds it untried, behind another message
};

/// Decides what credit a receiver's link has. Pure state machine: an event returns the update to
/// apply to the engine.
///
/// Terms:
///  - The *target* is a prefetch that is fixed or ramps. The engine renews it as a window.
///  - Without a target, credit is *manual* or *steered*. Manual credit is what the application has
///    granted. Steered credit is what adaptive prefetch asks for, within a *total*.
///  - The account *pauses* while the link is detached, is draining, has a full prefetch of
///    presettled messages from before a loss, or has stopped. Requests wait for the pause to end.
///
/// Invariants, checked in every state by tests/client/credit_ledger_test.cpp:
///  1. Manual credit is exact: it brings one message to the application for each credit, whatever
///     is lost, discarded or checked meanwhile. Only a drain or a request ends it early.
///  2. Steered credit brings no more than the total, and can bring all of it.
///  3. A target is in force whenever the account does not pause, unless a drain has turned it off.
///  4. A drain that fetches keeps its credit across a loss. No credit is added during a drain.
///  5. The messages that nobody has seen fit the target plus the limit of exemption::unseen. No
///     exemption exceeds its limit.
class credit_ledger {
public:
    static constexpr std::size_t failed_max = 1'024;    ///< for `kept`
    static constexpr std::size_t retried_max = 65'536;  ///< also for `refused`

    /// What the engine has now.
    struct link_counts {
        std::uint32_t credit = 0;
        std::uint32_t partial = 0;  ///< deliveries that have used credit, and have not arrived yet
    };

    /// @param window the target; 0 for none
    explicit credit_ledger(std::optional<std::uint32_t> window) noexcept
        : size_{window.value_or(default_prefetch)}, may_ramp_{!window}
    {
    }

    bool is_flowing() const noexcept
    {
        return is_attached_ && !drain_ && !is_backlogged_ && !is_stopped_;
    }
    /// Whether a drain runs on an attached link.
    bool is_draining() const noexcept { return is_attached_ && drain_; }
    /// Whether credit waits for the application to take messages, which on_taken() reports.
    bool is_backlogged() const noexcept { return is_backlogged_; }
    /// Whether the application has drained the link, and has granted no credit since.
    bool is_drained() const noexcept { return is_drained_; }
    bool is_ramping() const noexcept { return size_.is_ramping(); }
    /// The target, also while a drain has turned it off.
    std::uint32_t target() const noexcept { return size_.target(); }
    /// The target while it is in force, else 0.
    std::uint32_t window() const noexcept { return drain_ || is_off_ ? 0 : target(); }

    // ---- what the owner wants

    /// Makes a default prefetch ramp. It has no effect after the first attach.
    void start_small() noexcept;
    /// Credit is steered until the next request. @param total 0: no limit @pre no target or credit
    void steer_within(std::uint64_t total) noexcept { total_ = total == 0 ? UINT64_MAX : total; }
    /// @pre credit is steered, and is_flowing() or the drain of a new link is yet to be written
    credit_order steer(std::uint64_t wanted, std::uint32_t credit) noexcept;
    credit_order on_request(credit_order order) noexcept;
    /// Turns on the target that a drain has turned off, unless a drain is running.
    credit_order resume() noexcept;
    /// The same for a drain that fetches, which also gets the whole of a prefetch that ramps.
    credit_order before_fetch() noexcept;
    /// One credit for a call that waits. No check, attach or discard restores it.
    /// @pre it has none
    credit_order lend() noexcept;
    /// @returns whether the link is attached
    bool on_drain(drain_purpose purpose, link_counts link) noexcept;
    /// @param is_answered otherwise the peer can still use its credit
    credit_order on_drain_end(link_counts link, bool is_answered) noexcept;
    void stop() noexcept;

    // ---- deliveries

    /// @returns whether it has used lent credit; if so, leave it out of on_discarded()
    bool on_arrival() noexcept { return lent_at_ == arrived_++; }
    /// The application has taken a message.
    credit_order on_handed_out() noexcept;
    /// The application will not get these messages, which had arrived, so they cost it no credit.
    /// @param is_link_over the engine has lost the link, and on_lost() is still to come
    credit_order on_discarded(std::uint32_t count, bool is_link_over = false) noexcept;
    /// The same for the surplus of steered credit, which is not requested again at once.
    void on_released(std::uint32_t count) noexcept;

    /// Without this call, no unseen delivery is exempt.
    void allow_unseen(std::size_t count) noexcept { unseen_max_ = count; }
    /// Changes the exemption of one delivery, unless the new one is at its limit.
    bool exempt(exemption& current, exemption wanted) noexcept;
    std::size_t exempted() const noexcept;

    // ---- the link

    /// @param credit what the peer had left
    void on_lost(std::uint32_t credit) noexcept;
    /// @param resumed deliveries that the peer may resume, which also takes credit
    /// @param unread deliveries in the inbox
    credit_order on_attached(std::uint32_t resumed, std::size_t unread) noexcept;
    credit_order on_taken(std::size_t unread) noexcept;

private:
    credit_order owe(credit_order order) noexcept;
    std::uint32_t unused(std::uint64_t less = 0) const noexcept;
    std::size_t limit_of(exemption reason) const noexcept;

    prefetch_size size_;
    /// The requests that wait for the end of a drain, combined.
    credit_order owed_;

    // ---- in deliveries, since the receiver was opened

    /// Every delivery that the engine has reported, except resumed ones.
    std::uint64_t arrived_ = 0;
    /// What arrived_ will be when the credit is used. It is current with steered credit, during a
    /// check and while the link is detached. At other times the engine's credit is the account.
    std::uint64_t granted_ = 0;
    /// The most that granted_ may be; unset unless credit is steered. Each discard raises it.
    std::optional<std::uint64_t> total_;
    /// What arrived_ was at lend(), until that credit is replaced or returned.
    std::optional<std::uint64_t> lent_at_;

    /// The number of deliveries for each exemption other than `none`.
    std::array<std::size_t, static_cast<std::size_t>(exemption::unseen)> exempted_{};
    std::size_t unseen_max_ = 0;

    // ---- pauses

    std::optional<drain_purpose> drain_;
    bool is_attached_ = false;
    bool is_backlogged_ = false;
    bool is_stopped_ = false;
    /// A drain other than a check has turned the target off, until the next request.
    bool is_off_ = false;
    bool is_drained_ = false;
    /// Whether the target is the default, and the link has not attached yet.
    bool may_ramp_;
};

}  // namespace sluice::client::detail
