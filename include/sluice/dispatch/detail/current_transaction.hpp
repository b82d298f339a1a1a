// The transaction of a transacted session, from one declare to the next.
#pragma once

#include <sluice/export.hpp>

#include <cstdint>
#include <system_error>

namespace sluice::dispatch::detail {

/// A lost transaction is replaced. If it had work, its replacement is *doomed*: the application
/// takes the two for one, so the next commit has to roll back.
///
/// Pure state machine; every event is allowed in every state. Promise: result() is success only
/// after the peer has confirmed a commit, and in doubt only while or after one went unanswered.
class SLUICE_EXPORT current_transaction {
public:
    enum class state : std::uint8_t { declaring, unused, used, lost, discharging };
    enum class ending : std::uint8_t { commit, rollback, close };

    /// The application has asked for the transaction, and may send in it.
    /// @param by_listener during the listener call that is running
    void on_use(bool by_listener) noexcept;
    /// A consumer without a listener has taken a message.
    void on_receive() noexcept { has_outside_work_ = true; }
    void on_listener_end() noexcept;
    /// A listener's exception rolls it back. Code outside the listeners does not see that.
    void on_listener_failure() noexcept { lost_outside_work_ |= has_outside_work_; }
    /// Code outside the listeners commits or rolls back. If it has lost work, the commit is doomed.
    void on_outside_request() noexcept;
    /// @param has_messages some were delivered in it
    void on_lost(bool has_messages) noexcept;
    /// @returns whether to declare. After two failures in a row it waits for allow_declare().
    bool begin_declare() noexcept;
    void allow_declare() noexcept { failed_declares_ = 0; }
    void on_declared(bool succeeded) noexcept;
    /// Unless it closes, the next declare goes with the discharge.
    /// @returns false if the peer has no transaction to discharge
    bool begin_discharge(ending how) noexcept;
    /// The commit that has begun will reach the peer as a rollback.
    void on_commit_doomed() noexcept;
    void on_discharged(std::error_code why) noexcept;

    state at() const noexcept { return state_; }
    bool is_open() const noexcept { return state_ == state::unused || state_ == state::used; }
    bool is_doomed() const noexcept { return doomed_; }
    bool is_used_by_listener() const noexcept { return used_by_listener_; }
    /// By an earlier listener call, or by another thread.
    bool is_used_by_others() const noexcept { return used_by_others_; }
    /// Of the latest commit, as far as it is known now.
    std::error_code result() const noexcept { return result_; }

private:
    void enter(state next) noexcept;

    state state_ = state::unused;
    state after_discharge_ = state::lost;
    bool commits_ = false;
    bool doomed_ = false;
    bool used_by_listener_ = false;
    bool used_by_others_ = false;
    bool has_outside_work_ = false;
    bool lost_outside_work_ = false;  // since the last outside request
    unsigned failed_declares_ = 0;
    std::error_code result_{};
};

}  // namespace sluice::dispatch::detail
