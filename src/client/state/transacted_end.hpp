// Decides what the end of a receiver means for the transactions in which it has settled. [4.4.2]
#pragma once

#include "client/state/peer_profile.hpp"

#include <cstdint>

namespace sluice::client::detail {

/// How far the end of a delivery's link has come.
enum class end_progress : std::uint8_t {
    none,
    requested,  ///< an outcome still precedes the detach
    written,    ///< this side's detach or end
    over,       ///< or the delivery is stale
};

// These functions keep one promise: a commit is not written if the client has reason to doubt
// that the peer will apply each of its accepts.

/// Whether an outcome that is given now would be missing from the commit.
/// @param would_repeat it is an accept, and the peer redelivers the message after the link's end
constexpr bool misses_commit(peer_profile const& peer, end_progress end, bool would_repeat) noexcept
{
    auto const is_forgotten =
        end == end_progress::written
        || (end == end_progress::requested && peer.drops_transactional_outcomes_on_detach);
    return end == end_progress::over || (is_forgotten && would_repeat);
}

/// Of a link that ends, and a transaction in which it has written an accept.
struct written_accept {
    bool would_repeat = false;  ///< the peer redelivers the messages that it still has
    bool settles_second = false;
    bool is_ended_by_peer = false;
    bool is_confirmed = false;  ///< see unconfirmed_accepts
};

/// Whether the peer may commit without that accept.
constexpr bool may_lose(peer_profile const& peer, written_accept accept) noexcept
{
    return accept.would_repeat
           && ((accept.is_ended_by_peer && !accept.is_confirmed)
               || (accept.settles_second && peer.undoes_unsettled_accepts));
}

/// Whether a deferred outcome is written outside its transaction when the link ends. Otherwise it
/// is left to the detach. Both return the message, as a rollback would; but on a peer that
/// transacts only accepts, a rejection would remove it.
constexpr bool writes_deferred_at_end(peer_profile const& peer, end_progress end) noexcept
{
    return end != end_progress::over && !peer.transacts_only_accepted;
}

}  // namespace sluice::client::detail
