// What a session and its links tell and ask the transactions.
#pragma once

#include <sluice/codec/types.hpp>

#include <memory>

namespace sluice::client::detail {

class connection_core;
class link_core;
class session_core;
class transaction_posts;
struct send_call;

/// Each session has one. Strand only.
class transaction_hooks {
public:
    // ---- for the transactions that were begun on this session

    /// `link` has been detached. If it is the control link, the peer has ended its transactions.
    virtual void on_detached(link_core const& link) = 0;
    /// Rolls back what the end of the session would not. It can write, and so lose the connection.
    virtual void before_end() = 0;
    /// Whether such a rollback still waits for credit or for the socket.
    virtual bool delays_end() = 0;
    /// Dooms the transactions of any session whose accepts the end of `ending` may overtake.
    virtual void before_error_end(session_core& ending) = 0;
    /// The control link or its session ends, while the connection stays.
    virtual void lose_all() = 0;
    /// The session has ended, or is lost.
    virtual void forget() noexcept = 0;

    // ---- for those of any session; see connection_transactions

    virtual std::shared_ptr<transaction_posts> find_for(send_call const& call) = 0;
    virtual void withdraw_commit(transaction_posts const& doomed) = 0;
    virtual void review_receivers(transaction_posts const& of) = 0;

protected:
    ~transaction_hooks() = default;
};

/// Makes a transaction_controller. Any thread.
std::shared_ptr<transaction_hooks> make_transaction_hooks(connection_core& on);

}  // namespace sluice::client::detail
