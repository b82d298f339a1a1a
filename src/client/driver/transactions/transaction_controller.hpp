// A session's link to the transaction coordinator, which is opened with the first begin. [4.2]
#pragma once

#include "client/driver/transactions/discharge_queue.hpp"
#include "client/state/discharge_state.hpp"
#include "client/state/transaction_ledger.hpp"
#include "client/threads/library_reply.hpp"

#include <sluice/client/transaction.hpp>

namespace sluice::client::detail {

/// Empty before a session's first begin.
struct control_link {
    client::sender sender{};
    std::shared_ptr<discharge_queue> discharges{};
};

/// Owns the control link and the session's transaction_ledger. Thread-safe, unless stated
/// otherwise.
class transaction_controller : public std::enable_shared_from_this<transaction_controller> {
public:
    using key = transaction_ledger::key;
    struct waiting_begin {
        std::shared_ptr<session_core> session;  ///< a user's handle, which keeps it open
        reply_ptr<transaction> reply;
        std::shared_ptr<step_canceller> cancelling;
    };

    void begin(std::shared_ptr<session_core> const& session, reply_ptr<transaction> r);
    /// Passes an event of one transaction to the ledger.
    template <class Event>
    transaction_action decide(key of, Event event)
    {
        std::lock_guard const lock{mutex_};
        auto const action = event(ledger_);
        if (!ledger_.contains(of))
            posts_.erase(of);
        return action;
    }
    /// @returns null unless it is alive on this session
    std::shared_ptr<transaction_posts> find(bytes_view id);

    // ---- strand

    transaction_action on_declared(connection_core& on, key of, bytes const& id);
    /// `link` has been detached. If it is the control link, the peer has ended its transactions.
    void on_detached(link_core const& link);
    /// The control link or its session ends, while the connection stays.
    void lose_all(connection_core& on);
    void lose(connection_core& on, key which);
    /// Rolls back what the end of the session would not. It can write, and so lose the connection.
    void before_end(connection_core& on);
    /// Whether such a rollback still waits for credit or for the socket.
    bool delays_end();
    /// The session has ended, or is lost.
    void forget() noexcept;
    /// The open transaction of a send, which may have only transaction::state(); or null.
    static std::shared_ptr<transaction_posts> find_for(connection_core& on, send_call const& call);
    /// Takes back the commit of `doomed` if the engine has not written it.
    static void withdraw_commit(connection_core& on, transaction_posts const& doomed);
    /// What the held discharge of `of` does next.
    static discharge_step next_step(connection_core& on, transaction_posts const& of);
    /// Writes the outcomes that were deferred until the discharge of `of`, one of its own.
    void prepare_discharge(connection_core& on, transaction_posts& of);
    /// Writes the outcomes that have waited for a discharge beyond its timeout.
    static void on_late_answer(connection_core& on);

private:
    class wait_for_link;

    void begin(waiting_begin call);
    void cancel_waiting(step_canceller const* which) noexcept;
    void open(std::shared_ptr<session_core> const& session,
              std::shared_ptr<step_canceller> cancelling);
    void on_opened(std::error_code code, failure_ptr const& why, control_link const& link);
    void declare(waiting_begin call, control_link const& link);
    void on_id_reused(connection_core& on, bytes const& id);
    bool conflicts_with(transaction_posts const& next);
    bool has_sent_on(session_core const& session);

    std::mutex mutex_;  // guards all members
    control_link link_;
    bool is_link_lost_ = false;
    bool discharges_before_end_ = false;
    std::vector<waiting_begin> waiting_;  // for the link that the first of them opens
    transaction_ledger ledger_;
    std::map<key, std::shared_ptr<transaction_posts>> posts_;  // of each entry of the ledger
};

}  // namespace sluice::client::detail
