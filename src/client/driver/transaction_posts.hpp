// What a transaction's commit depends on: the sends and settlements in it.
#pragma once

#include <sluice/client/error.hpp>
#include <sluice/client/outcome.hpp>

#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <vector>

namespace sluice::client::detail {

/// Counts the sends of one transaction that have no outcome yet, and the failures that the
/// application has not seen. Thread-safe.
class transaction_posts : public std::enable_shared_from_this<transaction_posts> {
public:
    explicit transaction_posts(void const* connection) noexcept : connection_{connection} {}
    /// On any other connection, its id means nothing or names another transaction.
    bool is_on(void const* connection) const noexcept { return connection == connection_; }

    void begin() noexcept;
    /// A send or settlement never reached the peer, so a commit must roll back.
    void doom(failure_ptr const& why) noexcept;
    /// A send is over. @returns as note_failure() if it failed, else null
    failure_ptr end(std::error_code code, failure_ptr const& why, outcome const& o);
    /// @returns a copy of `why`, to be released when the application sees the failure. A commit
    ///     that is called before that rolls back.
    failure_ptr note_failure(failure_ptr const& why);
    /// The application has called commit().
    void on_commit() noexcept;

    /// Calls `then` once none is left, on the thread of the last answer.
    /// @returns false, and keeps nothing, if there is none now.
    bool when_none(std::function<void()> then);
    /// Whether what when_none() was given is still to be called.
    bool waits() const noexcept;
    std::size_t count() const noexcept;
    /// Its discharge goes out: to the peer, a send behind it is in no transaction, or in one that
    /// has got the same id since. [4.3]
    void close(bool fail);
    /// The peer has ended it without a discharge, and may give its id to a new transaction.
    void on_lost() noexcept;
    bool is_lost() const noexcept { return is_lost_; }
    /// Calls `then` once, when its discharge goes out or never will. That may be at once.
    void when_closed(std::function<void()> then);
    /// Why nothing more can be sent in it; none while something can.
    std::error_code closed() const noexcept;
    /// Why a commit must roll back; null if all is well.
    failure_ptr failed() const;

    /// Records the sessions whose deliveries it settles. These two run on the connection's strand.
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
    /// Its deferred settlements are written. These four run on the strand.
    void set_discharging() noexcept { discharging_ = true; }
    bool is_discharging() const noexcept { return discharging_; }
    /// One of them would stay locked after a rollback, so the commit has to follow.
    void set_irrevocable() noexcept { is_irrevocable_ = true; }
    bool is_irrevocable() const noexcept { return is_irrevocable_; }

    /// Calls `then` on the thread that asks for the commit or rollback, or at once if one has
    /// asked already.
    void when_discharge_requested(std::function<void()> then);
    void on_discharge_requested() noexcept;
    bool is_discharge_requested() const noexcept { return is_requested_; }

    /// Calls `then` after the discharge has completed or failed, which may be at once.
    void when_over(std::function<void()> then);
    void on_over();
    bool is_over() const noexcept { return over_; }
    /// It is over because its discharge has timed out, and the peer may yet answer.
    bool exchange_overdue(bool is) noexcept { return is_overdue_.exchange(is); }
    bool is_overdue() const noexcept { return is_overdue_; }

    /// `failed` from the request for a rollback on, and after a commit that is refused or in doubt.
    enum class ending : std::uint8_t { undecided, committed, failed };
    void set_result(ending how) noexcept { result_ = how; }
    ending result() const noexcept { return result_; }

private:
    void tell_closed();

    void const* const connection_;
    mutable std::mutex mutex_;
    std::size_t count_ = 0;
    std::function<void()> then_;
    std::function<void()> when_closed_;
    failure_ptr failed_;
    std::list<failure_ptr> unseen_;
    std::vector<std::function<void()>> when_over_;
    std::vector<std::function<void()>> when_requested_;
    void const* session_ = nullptr;
    bool spans_sessions_ = false;
    bool committing_ = false;
    std::atomic<bool> is_requested_{false};
    std::atomic<bool> is_lost_{false};
    std::atomic<bool> is_overdue_{false};
    std::atomic<bool> over_{false};
    bool discharging_ = false;
    bool is_irrevocable_ = false;
    std::atomic<ending> result_{ending::undecided};
    enum class fate : std::uint8_t { open, committed, rolled_back };
    std::atomic<fate> fate_{fate::open};
};

}  // namespace sluice::client::detail
