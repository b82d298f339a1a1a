// Decides when a sender holds its sends, which it repeats, and which one the peer has refused.
#pragma once

#include "client/state/io_names.hpp"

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
    /// Whether a suspect may go only while this sender has the connection's trial_turn.
    bool needs_turn() const noexcept { return isolates_ && takes_turns_; }
    /// Whether a suspect is likely to end its session again.
    bool endangers_session() const noexcept { return isolates_ && ends_session_; }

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

    std::uint64_t suspects_end_ = 0;  // sends with lower keys have met an objection
    std::uint64_t accused_ = 0;       // the oldest send at the last objection
    unsigned strikes_ = 0;            // objections that it has met
    unsigned trials_ = 0;             // the latest of those in a row that it has met in isolation
    send_mode state_ = send_mode::flowing;
    bool isolates_ = false;  // now, or after resuming or discarding
    bool takes_turns_ = false;
    bool ends_session_ = false;
    bool peer_keeps_ = false;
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
/// The turn outlasts a reconnect, so that senders that disturbed one trial wait during the next.
class trial_turn {
public:
    /// A sender that gets no credit or no outcome must not hold the others up for longer.
    static constexpr clock_time hold_max{5'000};

    bool take(void const* sender, clock_time now) noexcept;
    void give_back(void const* sender) noexcept;

private:
    void const* holder_ = nullptr;
    clock_time taken_at_{0};
};

}  // namespace sluice::client::detail
