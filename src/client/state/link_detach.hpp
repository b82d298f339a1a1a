// Plans what follows when the peer detaches a link: its recovery, or the end that it reports.
#pragma once

#include "client/state/lifecycle.hpp"
#include "client/state/link_recovery.hpp"

#include <system_error>

namespace sluice::client::detail {

struct detach_facts {
    // ---- the detach

    std::error_code code{};  ///< of the engine's event; none if it answers this side's detach
    bool has_error = false;
    bool is_closed = false;       ///< the peer's detach closes the link
    bool is_consequence = false;  ///< the error only follows from an earlier detach
    bool names_message = false;   ///< the error refuses a message in flight on an attached link
    bool has_waited = false;      ///< see detach_plan::awaits_reason

    // ---- the link

    detail::phase phase = detail::phase::open;
    recovery_state recovery = recovery_state::attached;
    bool is_receiver = false;
    bool is_control = false;  ///< its transactions end with it
    bool is_abandoned = false;
    bool is_stopping = false;
    bool open_waits = false;
    bool unsubscribes = false;  ///< the application has asked for that, and this side has closed it
    bool has_refusal = false;   ///< an outcome has counted as the peer's detach

    // ---- its session and connection

    bool parent_closes = false;
    bool session_is_over = false;  ///< the application's session has ended, or is about to
    bool carrier_is_over = false;  ///< the same for the one with the link, which may be private
    bool reconnects = false;
};

/// The link first offers the detach to link_recovery. If that declines, the link ends.
struct detach_plan {
    enum class offer : std::uint8_t {
        none,
        detach,
        suspected_message,  ///< a refused message if blame_a_call() finds one, or else a detach
        named_message,      ///< the sender also learns of the objection
        earlier_refusal,    ///< a refused message, for which this side has renewed the link
    };
    enum class ending : std::uint8_t { closed_locally, refused, detached, failed };

    offer recovery = offer::none;
    bool is_complete = false;  ///< for link_recovery: the peer has closed this link alone

    ending end = ending::detached;
    bool has_unsubscribed = false;     ///< as far as the detach shows
    bool explains_later_ends = false;  ///< its error is kept as the cause of consequences
    /// A detach may be the first half of an end or close that says why. The link waits briefly for
    /// that, and then asks again with `has_waited`.
    bool awaits_reason = false;
};

/// Promises:
///  1. A link that is closing, stopping or ended never comes back, nor does a control link, or a
///     link whose session is over.
///  2. Every other link that the application holds is offered to recovery, at once or after the
///     wait, unless this side closes its session or connection.
///  3. A link reports `closed_locally` only if this side closes it or what it is in. The peer's
///     error for the link is never hidden that way.
///  4. An unsubscribe succeeds only if the peer has answered it with a closing detach, or has no
///     subscriptions.
///  5. A link waits at most once, and only if its reason can be missing.
///  6. A message is blamed only where link_recovery accepts that, and is suspected only with
///     `reconnect`.
detach_plan plan_detach(detach_facts const& link, peer_profile const& peer) noexcept;

}  // namespace sluice::client::detail
