// A session's link to the transaction coordinator, which is opened with the first begin. [4.2]
#pragma once

#include "client/driver/transaction_hooks.hpp"
#include "client/driver/transactions/discharge_queue.hpp"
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
class transaction_controller final : public transaction_hooks,
                                     public std::enable_shared_from_this<transaction_controller> {
public:
    using key = transaction_ledger::key;
    struct waiting_begin {
        std::shared_ptr<session_core> session;  ///< a user's handle, which keeps it open
        reply_ptr<transaction> reply;
        std::shared_ptr<step_canceller> cancelling;
    };

    explicit transaction_controller(connection_core& on) noexcept : on_{on} {}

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

    // ---- strand

    transaction_action on_declared(key of, bytes const& id);
    void lose(key which);

    // ---- strand, for connection_transactions

    /// @returns null unless it is alive on this session
    std::shared_ptr<transaction_posts> find(bytes_view id);
    control_link current_link();
    void on_id_reused(bytes const& id);
    void on_id_lost(bytes const& id);
    bool conflicts_with(transaction_posts const& next);
    bool has_sent_on(session_core const& session);

private:
    class wait_for_link;

    void on_detached(link_core const& link) override;
    void before_end() override;
    bool delays_end() override;
    void before_error_end(session_core& ending) override;
    void lose_all() override;
    void forget() noexcept override;
    std::shared_ptr<transaction_posts> find_for(send_call const& call) override
    {
        return all_.find_for(call);
    }
    void withdraw_commit(transaction_posts const& doomed) override { all_.withdraw_commit(doomed); }
    void review_receivers(transaction_posts const& of) override { all_.review_receivers(of); }

    void begin(waiting_begin call);
    void cancel_waiting(step_canceller const* which) noexcept;
    void open(std::shared_ptr<session_core> const& session,
              std::shared_ptr<step_canceller> cancelling);
    void on_opened(std::error_code code, failure_ptr const& why, control_link const& link);
    void declare(waiting_begin call, control_link const& link);

    connection_core& on_;
    connection_transactions const all_{on_};
    std::mutex mutex_;  // guards the rest
    control_link link_;
    bool is_link_lost_ = false;
    bool discharges_before_end_ = false;
    std::vector<waiting_begin> waiting_;  // for the link that the first of them opens
    transaction_ledger ledger_;
    std::map<key, std::shared_ptr<transaction_posts>> posts_;  // of each entry of the ledger
};

inline transaction_controller& controller_of(session_core const& session) noexcept
{
    return static_cast<transaction_controller&>(session.transactions());
}

}  // namespace sluice::client::detail
