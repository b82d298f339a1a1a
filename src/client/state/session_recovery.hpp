// Decides whether and when a session begins again, and which link is to blame for its end.
#pragma once

#include "client/state/retry_schedule.hpp"

#include <span>
#include <vector>

namespace sluice::client::detail {

enum class session_stage : std::uint8_t {
    waiting,      ///< no engine session; it begins when its connection is open
    backing_off,  ///< no engine session; it waits for the timer
    beginning,
    begun,
};

/// What is known about a link when its session ends.
struct link_evidence {
    /// The position of its unanswered attach among those of the session.
    std::optional<std::uint64_t> unanswered_attach{};
    bool has_undecided_messages = false;
    bool message_is_refused = false;  ///< the error is one that refuses a message of this link
    bool was_suspect = false;         ///< at the previous end
    bool has_private_session = false;
};

enum class link_verdict : std::uint8_t {
    unaffected,
    lost,
    suspect,  ///< lost, and it may have caused the end
    blamed,   ///< the end counts as its detach
};

/// A state machine without I/O or a clock. Each event asserts that accepts() allows it.
///
/// Promises:
///  1. At most one link is blamed: the only suspect, or one that is suspect twice in a row.
///  2. A session that has links is given up only by the limits or the user's policy.
///  3. The backoff grows while ends repeat with no link to blame.
class session_recovery {
public:
    enum class event : std::uint8_t { begin, begun, ended, timer, lost };
    enum class timer_action : std::uint8_t {
        begin,
        begin_elsewhere,  ///< on another host if the connection agrees, or else here
        reconnect,
        give_up,
    };
    struct decision {
        failed_attempt attempt;           ///< without a delay, the session ends
        std::vector<link_verdict> links;  ///< in the order of the evidence
    };

    session_stage state() const noexcept { return state_; }
    bool accepts(event e) const noexcept;
    unsigned failures() const noexcept { return schedule_.failures(); }

    /// The engine has taken a begin.
    void on_begin() noexcept;
    void on_begun(clock_time now) noexcept;
    /// The session has ended, and the application still wants it.
    decision on_ended(reconnect_options const& options, failed_attempt attempt,
                      std::span<link_evidence const> links, clock_time now);
    /// The backoff is over, or the peer has not answered the begin.
    timer_action on_timer() noexcept;
    /// The connection is lost.
    void on_lost() noexcept { state_ = session_stage::waiting; }
    /// The failures so far were due to a call, which has now failed.
    void forgive() noexcept { schedule_.reset(); }

private:
    session_stage state_ = session_stage::waiting;
    /// Counts the ends for the backoff. It starts again when a link is blamed, when the session had
    /// been stable, and at forgive().
    retry_schedule schedule_;
    /// When the peer last answered a begin.
    clock_time begun_at_{0};
    /// How many begins in a row, each on a connection of its own, the peer has not answered.
    unsigned unanswered_ = 0;
};

}  // namespace sluice::client::detail
