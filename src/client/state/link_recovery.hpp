// Decides when a link attaches again, and when it gives up.
#pragma once

#include "client/state/peer_profile.hpp"
#include "client/state/retry_schedule.hpp"

namespace sluice::client::detail {

enum class recovery_state : std::uint8_t {
    waiting,      ///< no engine link; it attaches when its session and the reconnect steps allow
    backing_off,  ///< no engine link; it waits for the timer
    attaching,
    attached,
    suspending,  ///< this side has detached without closing, to exchange unsettled maps [2.6.13]
    renewing,    ///< this side has closed the link, to attach it again at once
};

/// What the link has to do after an event.
struct recovery_action {
    enum class kind : std::uint8_t {
        none,              ///< recovery does not apply
        attach,            ///< release the engine's link, if any, and attach
        retry,             ///< release the engine's link, and set the timer
        wait,              ///< keep the engine's link, and set the timer
        reconnect,         ///< drop the connection
        give_up,           ///< the retries are used up
        withdraw,          ///< detach and fail, although the peer has not answered
        attach_elsewhere,  ///< on another host if the connection agrees, or else here
    };

    kind what = kind::none;
    milliseconds delay{0};
    std::optional<failed_attempt> report{};
};

/// A state machine without I/O or a clock. Each event asserts that accepts() allows it.
class link_recovery {
public:
    enum class event : std::uint8_t {
        attach,
        attached,
        interrupt,
        detached,
        message_refused,
        failed,
        timer,
        session_lost,
        lost,
    };

    struct attach_facts {
        bool private_session = false;
        bool followed_timeout = false;  ///< the previous connection was dropped for its silence
        bool early = false;  ///< reconnect steps still run, and may yet create the link's node
        bool has_spare_channels = false;  ///< each unanswered private session keeps one
    };

    /// @param options null: only a renewal restores the link
    /// @param timeout for the peer's answer
    link_recovery(reconnect_options const* options, peer_profile const& peer, milliseconds timeout)
        : options_{options}, peer_{peer}, timeout_{timeout}
    {
    }

    recovery_state state() const noexcept { return state_; }
    bool accepts(event e) const noexcept;
    /// The attaches that the peer has answered.
    std::uint64_t attaches() const noexcept { return attaches_; }
    /// Whether the attach lists the unsettled deliveries.
    bool sends_unsettled_map() const noexcept
    {
        return attaches_ > 0 && !without_map_ && !peer_.refuses_unsettled_maps;
    }
    /// Whether the latest attach was made on a session of its own.
    bool has_private_session() const noexcept { return latest_.private_session; }
    /// Whether the peer refused an early attach, so that the next one has to wait for the steps.
    bool was_early() const noexcept { return latest_.early; }
    /// Whether the peer has left the latest attach unanswered.
    bool was_unanswered() const noexcept { return unanswered_ > 0; }
    /// Whether the link may have caused the last end of its session, and has not been stable since.
    bool is_suspect(clock_time now) const noexcept { return suspect_ && !is_stable(now); }
    /// Whether its next attach is likely to end its session again, which the other links share.
    bool endangers_session(clock_time now) const noexcept
    {
        return is_suspect(now) && peer_.ends_session_to_refuse;
    }
    /// Whether this peer also refuses a message by ending the session with `why`.
    bool is_refusal_by_end(amqp_error const& why) const noexcept
    {
        return peer_.ends_session_to_refuse && why.condition == condition::internal_error;
    }
    /// Whether an open also waits only for `patience`. It has its own deadline, but must not spend
    /// that on an attach that is never answered.
    bool limits_open(milliseconds patience) const noexcept
    {
        return peer_.silence_needs_new_connection && patience < timeout_;
    }
    /// The last detach that was retried, or null.
    failure_ptr const& last_refusal() const noexcept { return last_refusal_; }
    unsigned failures() const noexcept { return schedule_.failures(); }

    /// The engine has taken an attach. @returns how long to wait for the answer
    milliseconds on_attach(attach_facts facts);
    void on_attached(clock_time now);
    /// @param how suspending or renewing
    /// @returns false if the link is being detached already
    bool on_interrupt(recovery_state how);
    /// The peer has detached or refused a link that is still wanted.
    /// @param closed the detach has closed the link, and no end or close has followed
    recovery_action on_detached(failed_attempt failure, clock_time now, bool closed = false);
    /// The peer has detached a sender, or ended its session, because of a message.
    recovery_action on_message_refused(failed_attempt failure, clock_time now);
    /// The engine cannot take an attach for now.
    recovery_action on_failed(failed_attempt failure, clock_time now);
    /// @param silence the failure, if the timer was for an answer
    /// @param others_work another link of the connection is attached
    recovery_action on_timer(failed_attempt silence, bool others_work, clock_time now);
    /// The peer has ended the session, which will be restored.
    void on_session_lost(bool suspect);
    /// The connection is lost, and the engine's link with it.
    /// @param moved this side has left the host over refusals, which therefore still count
    void on_lost(bool moved = false);
    /// The peer has objected to something. @returns true if the link's open is to fail for it
    bool on_objection(unsigned strikes_max) noexcept
    {
        return attaches_ == 0 && state_ == recovery_state::attaching && ++strikes_ >= strikes_max;
    }

private:
    bool is_stable(clock_time now) const noexcept
    {
        return attached_at_ && now - *attached_at_ >= stable_after;
    }
    bool is_transient(failure const& why);
    recovery_action back_off(failed_attempt failure, bool transient, clock_time now);
    recovery_action release(recovery_action action);

    reconnect_options const* options_;
    peer_profile const& peer_;
    milliseconds timeout_;
    recovery_state state_ = recovery_state::waiting;
    /// The circumstances of the latest attach. `early` is cleared when the attach succeeds or its
    /// session is lost.
    attach_facts latest_;
    /// Counts the failures for the backoff. It starts again after a stable attachment, a refused
    /// message, the end of the session of an attached link, or a lost connection; see on_lost().
    retry_schedule schedule_;
    /// When the link last attached; absent again after a failure or a loss.
    std::optional<clock_time> attached_at_;
    /// How many attaches the peer has accepted, over the link's whole life.
    std::uint64_t attaches_ = 0;
    /// The error of the latest detach or refusal that went to the retry policy, or null.
    failure_ptr last_refusal_;
    /// How many objections the peer has made while the first attach was unanswered.
    unsigned strikes_ = 0;
    /// How many waits for the peer's answer have timed out since the link last attached.
    unsigned unanswered_ = 0;
    /// The next attach omits the unsettled map, because the link was renewed or the peer has
    /// refused a map. It is cleared when the link attaches.
    bool without_map_ = false;
    /// Whether the connection was lost since the link last attached.
    bool with_connection_ = false;
    /// Whether the link may have caused the latest end of its session. The loss of the connection
    /// clears it, and so does a failure after the link has been stable.
    bool suspect_ = false;
};

}  // namespace sluice::client::detail
