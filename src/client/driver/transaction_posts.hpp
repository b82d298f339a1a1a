// What a transaction's commit depends on: the sends and settlements in it.
#pragma once

#include "client/state/discharge_state.hpp"
#include "client/state/unconfirmed_accepts.hpp"

#include <sluice/client/error.hpp>
#include <sluice/client/outcome.hpp>

#include <algorithm>
#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <vector>

namespace sluice::client::detail {

/// Counts the sends of one transaction that have no outcome yet, and the failures that the
/// application has not seen. Shares its discharge_state between threads, and runs the callbacks
/// that wait for a change of it. Thread-safe.
class transaction_posts : public std::enable_shared_from_this<transaction_posts> {
public:
    using ending = transaction_result;

    explicit transaction_posts(void const* connection) noexcept : connection_{connection} {}
    /// On any other connection, its id means nothing or names another transaction.
    bool is_on(void const* connection) const noexcept { return connection == connection_; }

    void begin() noexcept;
    /// A send or settlement never reached the peer, so a commit must roll back.
    void doom(failure_ptr const& why) noexcept;
    /// As doom(), for a send whose failure the application will not see.
    void doom_for_send(failure_ptr const& why) noexcept;
    /// A send is over. @returns as note_failure() if it failed, else null
    failure_ptr end(std::error_code code, failure_ptr const& why);
    /// @returns a copy of `why`, to be released when the application sees the failure. A commit
    ///     that is called before that rolls back.
    failure_ptr note_failure(failure_ptr const& why);
    /// A commit is about to be requested.
    void on_commit() noexcept;

    /// Calls `then` once none is left, on the thread of the last answer.
    /// @returns false, and keeps nothing, if there is none now.
    bool when_none(std::function<void()> then);
    /// Whether what when_none() was given is still to be called.
    bool waits() const noexcept;
    std::size_t count() const noexcept;
    /// Why a commit must roll back; null if all is well.
    failure_ptr failed() const;

    /// Records the sessions on which it sends or settles. These five run on the connection's
    /// strand.
    void on_send(void const* session)
    {
        if (!has_sent_on(session))
            sending_sessions_.push_back(session);
    }
    bool has_sent_on(void const* session) const noexcept
    {
        return std::ranges::count(sending_sessions_, session) > 0;
    }
    void on_settlement(void const* session) noexcept
    {
        spans_sessions_ = settles_outside(session);
        session_ = session;
    }
    bool settles_outside(void const* session) const noexcept
    {
        return spans_sessions_ || (session_ && session_ != session);
    }
    bool has_settlements() const noexcept { return session_ != nullptr; }
    /// Records that one of its sends has failed when it was partly written. Strand only.
    void on_partial_send() noexcept { has_partial_send_ = true; }
    bool has_partial_send() const noexcept { return has_partial_send_; }
    /// Records that its commit has to wait for the abort of such a send. Strand only.
    void on_held_for_abort() noexcept { was_held_for_abort_ = true; }
    bool was_held_for_abort() const noexcept { return was_held_for_abort_; }
    /// Strand only.
    unconfirmed_accepts& accepts() noexcept { return accepts_; }

    discharge_state state() const noexcept { return state_.load(); }
    ending result() const noexcept { return state().result(); }

    /// These pass an event to the discharge_state.
    bool request_discharge(bool commits) noexcept;
    void hold(bool commits);
    void begin_writing() noexcept { change(&discharge_state::begin_writing); }
    void set_irrevocable() noexcept { change(&discharge_state::set_irrevocable); }
    void release();
    void on_lost() noexcept { change(&discharge_state::on_lost); }
    void on_concluded(bool committed);
    void on_overdue();

    /// Calls `then` on the thread that asks for the commit or rollback, or at once if one has
    /// asked already.
    void when_discharge_requested(std::function<void()> then);
    /// Calls `then` once, when its discharge goes out or never will. That may be at once.
    void when_closed(std::function<void()> then);
    /// Calls `then` after the discharge has completed or failed, which may be at once.
    void when_over(std::function<void()> then);

private:
    template <class Event, class... Arguments>
    void change(Event event, Arguments... arguments) noexcept
    {
        std::lock_guard const lock{mutex_};
        auto next = state();
        (next.*event)(arguments...);
        state_ = next;
    }
    void count_unseen_failure() noexcept;
    void tell_closed();
    void tell_over();

    void const* const connection_;
    mutable std::mutex mutex_;
    std::size_t count_ = 0;
    std::function<void()> then_;
    std::function<void()> when_closed_;
    failure_ptr failed_;
    std::list<failure_ptr> unseen_;
    std::vector<std::function<void()>> when_over_;
    std::vector<std::function<void()>> when_requested_;
    std::vector<void const*> sending_sessions_;
    unconfirmed_accepts accepts_;
    void const* session_ = nullptr;
    bool spans_sessions_ = false;
    bool has_partial_send_ = false;
    bool was_held_for_abort_ = false;
    std::atomic<discharge_state> state_{discharge_state{}};  // changed under the lock
};

}  // namespace sluice::client::detail
