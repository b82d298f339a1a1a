// Decides when a sender holds its sends, which it repeats, and which one the peer has refused.
#pragma once

#include "client/state/io_names.hpp"
#include "client/state/peer_profile.hpp"

#include <cstddef>
#include <cstdint>

namespace sluice::client::detail {

/// New sends are held in every state but the first.
enum class send_mode : std::uint8_t {
    flowing,
    isolating,   ///< suspects go one at a time, until the peer refuses one again
    resuming,    ///< the peer's unsettled map is incomplete, so only its entries may go [2.7.3]
    discarding,  ///< the peer has part of an aborted message until the link detaches
};

/// A close, end or detach by the peer that a message may have caused.
struct objection {
    unsigned strikes_max = 1;  ///< see strikes_to_blame()
    bool is_repeated = false;  ///< on some link, a suspect of an earlier one was in flight
    bool is_shared = false;    ///< other links had something in flight too
    bool ends_session = false;
};

/// A sender's messages that the peer has seen on this attachment, and has not settled.
struct undecided_sends {
    std::size_t count = 0;
    std::uint64_t first = 0;  ///< keys of the ledger
    std::uint64_t last = 0;
    bool has_presettled = false;  ///< they are not counted, and may be the cause as well
};

/// A state machine without I/O or a clock. Every event is allowed in every state.
///
/// Promises:
///  1. A send is blamed only if it was its link's only undecided one.
///  2. A send that the peer always objects to is blamed after a bounded number of objections.
///  3. A send that is written twice is marked as a possible duplicate, unless the peer's map proves
///     that it did not arrive.
class send_recovery {
public:
    enum class action : std::uint8_t {
        none,
        resend,   ///< offer each held send to plan_resend()
        renew,    ///< close the link and attach it again
        suspend,  ///< detach without closing, to exchange unsettled maps again
    };
    enum class resend_step : std::uint8_t { hold, conclude, resume, send, send_duplicate };
    /// What the peer's unsettled map says about a send.
    enum class peer_knows : std::uint8_t { nothing, delivery, outcome };

    struct attach_facts {
        bool sent_map = false;
        bool maps_are_complete = false;  ///< both exist, and neither is marked incomplete
        bool peer_map_is_incomplete = false;
        bool peer_keeps_link = false;  ///< across the next loss
        bool settles_second = false;
    };
    struct progress {
        std::uint64_t oldest = ~std::uint64_t{0};  ///< key of the oldest send without a result
        bool engine_has_send = false;              ///< one without a result
        bool awaits_outcome = false;               ///< one of those is written whole
        bool settlements_wait = false;  ///< the engine has other transfers, and can write them
    };

    send_mode state() const noexcept { return state_; }
    bool is_flowing() const noexcept { return state_ == send_mode::flowing; }
    bool is_suspect(std::uint64_t key) const noexcept { return key < suspects_end_; }
    /// Whether a suspect may go only while this sender has the connection's trial_permit.
    bool needs_permit() const noexcept { return isolates_ && shares_blame_; }
    /// Whether a suspect is likely to end its session again, which the other links share.
    bool endangers_session(peer_profile const& peer) const noexcept
    {
        return isolates_ && ends_session_ && peer.ends_session_to_refuse;
    }

    void on_attached(attach_facts facts) noexcept;
    /// A message was aborted or refused, and that takes a detach.
    void on_aborted() noexcept { state_ = send_mode::discarding; }
    /// @returns true if `sends.first` is to fail with the peer's error
    bool on_objection(objection what, undecided_sends sends) noexcept;
    /// The link is attached, and sends have completed or time has passed.
    action on_progress(progress now) noexcept;

    /// @param was_whole it was written whole on an earlier attachment
    resend_step plan_resend(bool was_whole, peer_knows known) const noexcept;

private:
    void set_isolation(bool on) noexcept;

    /// Sends with lower keys in the ledger are suspects: they have met an objection. Each objection
    /// can raise it, and it returns to 0 when a send is blamed.
    std::uint64_t suspects_end_ = 0;
    /// The key of the oldest undecided send at the latest objection.
    std::uint64_t accused_ = 0;
    /// How many objections that send has met. The count starts again when another is accused.
    unsigned strikes_ = 0;
    /// How many of the latest of those objections, in a row, it has met in isolation.
    unsigned trials_ = 0;
    send_mode state_ = send_mode::flowing;
    /// Whether suspects go one at a time, now or after resuming or discarding. An objection can set
    /// it; it is cleared when a send is blamed or no suspect is left.
    bool isolates_ = false;
    /// Set when other links had something in flight at an objection, until the isolation ends.
    bool shares_blame_ = false;
    /// Whether the latest objection that made suspects was the end of the session.
    bool ends_session_ = false;
    /// Whether the peer promised at the latest attach to keep the link across a loss.
    bool peer_keeps_ = false;
    /// Whether a send that the peer's unsettled map omits has certainly not arrived. Each attach
    /// decides that anew.
    bool map_is_proof_ = false;
};

/// Why a send cannot be repeated after the loss of its link.
enum class replay_obstacle : std::uint8_t {
    none,
    transaction_lost,
    transactional_outcome_lost,
    streamed_outcome_lost,
    stream_interrupted,
};

struct lost_send {
    bool is_transactional = false;
    bool is_streamed = false;
    bool has_begun = false;
    bool is_written = false;
    bool with_session = false;  ///< the session was lost too
};

replay_obstacle obstacle_to_replay(lost_send send) noexcept;

/// Lets one sender of a connection at a time try its suspects, so that an objection has one cause.
/// The permit outlasts a reconnect, so that senders that disturbed one trial wait during the next.
class trial_permit {
public:
    /// A sender that gets no credit or no outcome must not hold the others up for longer.
    static constexpr clock_time hold_max{5'000};

    bool take(void const* sender, clock_time now) noexcept;
    void give_back(void const* sender) noexcept;

private:
    /// The sender that has the permit, or null. It is only compared.
    void const* holder_ = nullptr;
    /// When the holder last called take(). Another sender may take over hold_max later.
    clock_time taken_at_{0};
};

}  // namespace sluice::client::detail
