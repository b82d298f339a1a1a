// The rules of transactions that span a connection's sessions.
#pragma once

#include "client/driver/connection_core.hpp"
#include "client/driver/transaction_posts.hpp"

namespace sluice::client::detail {

/// A transaction's id is valid on every session of its connection [4.2]. Only this class searches
/// them. It has no state of its own, and locks one transaction_controller at a time. Strand only.
class connection_transactions {
public:
    explicit connection_transactions(connection_core& on) noexcept : on_{on} {}

    /// The open transaction of a send, which may have only transaction::state(); or null.
    std::shared_ptr<transaction_posts> find_for(send_call const& call) const;
    /// The peer has given `id` to a new transaction, so an open one with that id is lost.
    /// @returns whether another session still awaits the answer to a rollback of that id
    bool claim_id(transaction_controller const& owner, bytes const& id) const;
    /// No session may use the id any more.
    void on_lost(transaction_posts const& lost, bytes const& id) const;

    /// See discharge_facts::is_other_pending.
    bool is_other_pending(transaction_posts const& next) const;
    /// Writes the outcomes that were deferred until the discharge of `of`.
    /// @param owner the session on which it was begun
    void before_discharge(session_core const& owner, transaction_posts& of) const;
    /// Whether the peer would commit `of` without one of its accepts.
    bool would_miss_accept(session_core const& owner, transaction_posts const& of) const;
    /// Writes the outcomes that have waited for a discharge beyond its timeout.
    void on_late_answer() const;
    void withdraw_sends(transaction_posts const& of) const;
    /// See transacted_sends::is_aborting(). The commit's own session counts too, because its
    /// control link may already have the earlier turn.
    bool is_aborting(transaction_posts const& of) const;
    /// Takes back the commit of `doomed` if the engine has not written it.
    void withdraw_commit(transaction_posts const& doomed) const;
    /// A commit has begun or ceased to wait for its sends, which concerns the dropped receivers
    /// that end after it.
    void review_receivers(transaction_posts const& of) const;

private:
    bool is_shared(session_core const& session, session_core const& owner) const;
    template <class F>
    void for_each_receiver(F f) const;

    connection_core& on_;
};

}  // namespace sluice::client::detail
