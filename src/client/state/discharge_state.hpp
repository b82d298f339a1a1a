// The stages of a transaction's discharge, and what each allows. [4.3, 4.4]
#pragma once

#include "client/state/peer_profile.hpp"

#include <cstdint>
#include <system_error>

namespace sluice::client::detail {

/// `failed` from the request for a rollback on, and after a commit that is refused or in doubt.
enum class transaction_result : std::uint8_t { undecided, committed, failed };

struct discharge_facts {
    bool has_failed = false;    ///< a send or settlement is missing from the transaction
    bool awaits_sends = false;  ///< a send that preceded the commit has no outcome yet
    /// The peer mixes transactions, and another one's discharge has no answer yet.
    bool is_other_pending = false;
};

enum class discharge_step : std::uint8_t {
    fail,
    await_sends,
    await_other,  ///< see discharge_facts::is_other_pending
    write,        ///< the deferred outcomes, and the discharge once it cannot overtake them
};

/// What to write for a delivery that the application has settled in the transaction.
enum class outcome_action : std::uint8_t {
    defer,
    in_transaction,
    accept_in_transaction,  ///< whatever its outcome, so that the rollback returns it
    outside_transaction,
    return_as_failed,
    release,  ///< outside the transaction
};

/// One transaction's progress, as a value without I/O, a clock or a lock. Promises:
///  1. No send follows the discharge, or the loss of the transaction.
///  2. A commit is written only after all its sends have succeeded. No discharge is written for a
///     lost transaction, and none begins while `is_other_pending`.
///  3. An outcome takes effect if the transaction commits. Otherwise its message returns.
///  4. Where a release avoids it, a failed send costs no later accept a delivery attempt.
class alignas(4) discharge_state {
public:
    // ---- the application's call

    /// A commit is about to be requested.
    void seal() noexcept;
    /// @returns false, with no change, if a discharge has been requested before
    bool request(bool commits) noexcept;
    void on_concluded(bool committed) noexcept;
    /// The call has timed out, and the peer may yet answer.
    void on_overdue() noexcept { call_ = call_stage::overdue; }

    /// From here on, a failure prevents the commit even if the application sees it.
    bool is_sealed() const noexcept { return call_ != call_stage::open; }
    bool is_requested() const noexcept { return call_ > call_stage::sealed; }
    bool is_committing() const noexcept { return call_ == call_stage::committing; }
    bool is_over() const noexcept { return call_ >= call_stage::overdue; }
    bool is_overdue() const noexcept { return call_ == call_stage::overdue; }
    transaction_result result() const noexcept;

    // ---- the control link

    /// A discharge has reached it. A rollback can follow a commit that was not written.
    void hold(bool commits) noexcept;
    /// @pre a discharge is held
    discharge_step next_step(discharge_facts facts) const noexcept;
    /// Its deferred outcomes are being written.
    void begin_writing() noexcept;
    /// One of them would stay locked after a rollback, so the commit has to follow.
    void set_irrevocable() noexcept { is_irrevocable_ = true; }
    /// The held discharge goes to the engine.
    void release() noexcept;
    /// The peer has ended it without a discharge, and may give its id to a new transaction.
    void on_lost() noexcept { is_lost_ = true; }

    bool holds(bool commit) const noexcept;
    bool has_begun_writing() const noexcept;
    /// A commit or its outcomes are being written. A send is then too late to be part of the
    /// commit, and its failure cannot prevent the commit.
    bool has_begun_commit() const noexcept { return has_begun_writing() && !rolls_back(); }
    /// Whether the discharge has to follow the aborts of partly written sends. A peer ends the
    /// control link, with all its transactions, if a commit finds such a part. [4.4.1]
    bool follows_aborts(peer_profile const& peer) const noexcept
    {
        return has_begun_commit() && !peer.commits_despite_partial_send;
    }
    bool is_irrevocable() const noexcept { return is_irrevocable_; }
    bool is_lost() const noexcept { return is_lost_; }

    // ---- sends and deliveries

    /// Why nothing more can be added to it; none while something can. To the peer, a send behind
    /// the discharge is in no transaction, or in one that has got the same id since.
    std::error_code closed() const noexcept;
    /// As closed(), and also if has_begun_commit().
    std::error_code closed_to_sends() const noexcept;
    outcome_action at_settlement(peer_profile const& peer, bool is_accept, bool can_defer,
                                 discharge_facts facts = {}) const noexcept;
    /// These two are for deferred outcomes.
    /// @param is_session_shared a transaction of another control link has sent on the delivery's
    ///     session, and has no answer to its discharge yet
    outcome_action before_discharge(peer_profile const& peer, bool is_accept,
                                    bool is_session_shared,
                                    discharge_facts facts = {}) const noexcept;
    outcome_action after_discharge(peer_profile const& peer, discharge_facts facts) const noexcept;

private:
    enum class call_stage : std::uint8_t {
        open,
        sealed,
        committing,
        rolling_back,
        overdue,
        failed,
        committed,
    };
    enum class link_stage : std::uint8_t {
        none,
        commit_held,
        commit_writing,
        commit_released,
        rollback_held,
        rollback_writing,
        rollback_released,
    };

    bool rolls_back() const noexcept { return link_ >= link_stage::rollback_held; }

    // The two advance separately: a call can be over before its rollback reaches the link.
    call_stage call_ = call_stage::open;
    link_stage link_ = link_stage::none;
    /// Set for good when the peer has ended the transaction without a discharge.
    bool is_lost_ = false;
    /// Set for good once an outcome is written that a rollback would leave locked.
    bool is_irrevocable_ = false;
};

/// False if discharge_state::at_settlement() defers no outcome for this peer.
constexpr bool defers_outcomes(peer_profile const& peer) noexcept
{
    return peer.mixes_transactions || peer.rolls_back_only_accepted
           || peer.counts_rollback_unlike_release;
}

}  // namespace sluice::client::detail
