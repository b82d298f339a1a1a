// Plans the end of a link: what happens to its messages and calls, and which detach is sent.
#pragma once

#include "client/state/lifecycle.hpp"
#include "client/state/peer_profile.hpp"

namespace sluice::client::detail {

/// In the order in which a link can meet them. Every link that the strand has seen meets
/// `over` once, and then `released`.
enum class end_cause : std::uint8_t {
    loss,              ///< the engine's link goes, and another will replace it
    stop,              ///< receiver::stop()
    last_handle,       ///< the application has dropped the link
    close,             ///< close() or unsubscribe(), or a stopped or dropped link is idle
    close_with_error,  ///< the detach overtakes queued frames
    session_end,       ///< this side ends the session or closes the connection
    session_abort,     ///< the same with an error, which overtakes queued frames
    attach_given_up,   ///< the attach timed out, was cancelled, or got an unusable answer
    close_given_up,    ///< the close timed out or was cancelled
    cut_off,           ///< it ends, but not by the peer's orderly detach, end or close
    over,              ///< the application can see that it has ended
    released,          ///< the engine's link goes for good
    orphaned,          ///< the connection ended before the strand learnt of an open or a drop
};

struct end_facts {
    detail::phase phase = detail::phase::ended;
    bool is_receiver = false;
    bool has_engine_link = false;
    bool is_detached = false;     ///< the engine's link is over
    bool reason_is_late = false;  ///< the peer has detached, and may yet say why
    bool unsubscribes = false;    ///< the application has called unsubscribe()
    bool is_durable = false;      ///< a subscription, which a closing detach deletes
    bool is_reserving = false;    ///< the peer would keep messages for it beyond its session
    bool is_server = false;
    bool reconnects = false;
    bool is_dynamic = false;   ///< a closing detach frees its temporary queue or subscription
    bool is_stopping = false;  ///< see end_plan::awaits_stop
    bool awaits_attach = false;
    bool stops_by_drain = false;
};

/// The link carries out the members in their order.
struct end_plan {
    /// Messages that have arrived, and that the application has not taken. plan_return()
    /// chooses how they are released.
    enum class messages : std::uint8_t {
        keep,
        release,           ///< presettled ones stay; those in use follow before the detach
        release_and_drop,  ///< nobody can receive them any more
        skip_handler,      ///< the peer redelivers them, so a handler would work twice
        drop,
    };
    /// Pending calls, and deliveries in use.
    enum class work : std::uint8_t {
        continues,
        suspended,     ///< until the next attach
        stopped,       ///< receives fail; deliveries can still be settled
        closing,       ///< a later commit may not cover its settlements
        failed,        ///< every call completes
        freed,         ///< nothing refers to the engine's link any more
        unsubscribed,  ///< only notifications are left to close; on any thread
    };
    enum class frame : std::uint8_t { none, when_idle, closing, non_closing };
    enum class result : std::uint8_t {
        unchanged,
        awaits_peer,
        fails,  ///< over for the application, while the engine's link waits for the peer
        ends,
    };

    messages unseen = messages::keep;
    work pending = work::continues;
    /// The credit is withdrawn, and what still arrives is released until the peer's echo. The
    /// session's end waits for that, and a link that is closing then meets `close` again. [2.6.10]
    bool awaits_stop = false;
    frame detach = frame::none;
    bool overtakes = false;             ///< the detach does not wait for queued transfers
    bool detach_awaits_attach = false;  ///< the peer would answer neither, and keep the link
    result link = result::unchanged;
};

/// Promises:
///  1. Only an unsubscribe deletes a durable subscription.
///  2. A detach or a release is planned only for an engine's link that exists.
///  3. A client's orderly close releases unsettled messages, so they count as no failed delivery.
///  4. Unseen messages are dropped only if no handle can receive them.
///  5. If a peer can drop its end, an orderly end of the session detaches every open link.
///  6. Every other detach closes its link, so the peer keeps nothing that the program cannot find.
///  7. If the peer would count crossing messages as failed or keep them locked, an orderly end
///     first stops the receiver, unless its detach deletes the source. No other end has a stop.
///  8. If the peer could hang, an orderly end detaches a receiver only after the peer's attach.
end_plan plan_end(end_cause cause, end_facts const& link, peer_profile const& peer) noexcept;

/// Whether the peer would keep a receiver's unsettled messages locked, unless the planned detach
/// has an error.
inline bool detach_needs_error(end_plan const& plan, terminus const& source,
                               peer_profile const& peer)
{
    return plan.detach == end_plan::frame::non_closing && source.expiry_policy == "never"
           && peer.locks_messages_after_detach;
}

/// Whether the orderly end of the link's session, or the close of its connection, has to wait.
bool delays_session_end(end_facts const& link, peer_profile const& peer) noexcept;
/// False if delays_session_end() is false for every link.
bool can_delay_session_end(peer_profile const& peer) noexcept;

}  // namespace sluice::client::detail
