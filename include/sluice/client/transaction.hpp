// Transactions: sends and answers that count together or not at all. [4]
#pragma once

#include <sluice/client/delivery.hpp>
#include <sluice/client/sender.hpp>
#include <sluice/export.hpp>

namespace sluice::client {

class session;

namespace detail {
class transaction_core;
}

/// A handle on a transaction; copies refer to the same one. Made by session::begin_transaction().
/// Thread-safe. When the last handle goes before commit() was called, it is rolled back.
///
///     auto tx = session.begin_transaction();
///     orders.send(message, tx.posting());
///     tx.accept(delivery);
///     tx.commit();
///
/// What is sent and answered in it has its effect at the peer with commit(), all at once. Sends in
/// a transaction complete with the provisional outcome. [4.4]
///
/// The end of the session or connection, and the peer's time-out, roll it back: commit() then fails
/// with error::transaction_rolled_back, or with error::transaction_in_doubt when it was on its way
/// already and no answer came.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT transaction {
public:
    transaction() noexcept = default;
    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// The peer's name for it. [4.5.7]
    bytes const& id() const noexcept;
    /// Neither committed nor rolled back, as far as is known.
    bool active() const noexcept;

    /// Options of a send that belongs to it: `options` with the state set. [4.4.1] For a send at
    /// once: behind the end of the transaction, or of its connection, it fails and does not go out.
    /// @throws boost::system::system_error with error::transaction_rolled_back if it was lost
    send_options posting(send_options options = {}) const;
    /// An encoded transactional-state with this outcome, for delivery::answer(). [4.4.2]
    bytes state(bytes_view encoded_outcome) const;
    /// Answers a delivery in it. Errors as delivery::accept(), delivery::reject() and so on.
    void accept(delivery const& d) const;
    void release(delivery const& d) const;
    void reject(delivery const& d, amqp_error why = {}) const;
    template <detail::string_like Text>
    void reject(delivery const& d, Text const& why) const
    {
        reject(d, detail::described_as(why));
    }
    void modify(delivery const& d, modification how = {}) const;

    /// Completes when the peer has committed. It first waits for the outcomes of the transaction's
    /// sends. It rolls back if one of them fails or times out, or has failed without the
    /// application having seen that: its completion handler has not started, or no flush has
    /// reported it. Errors: error::transaction_rolled_back (the peer's condition is in error()),
    /// error::transaction_in_doubt, error::invalid_state if it is over.
    /// The session's timeout and cancellation roll the transaction back until the commit is sent.
    /// After that they end only the wait, and the result is in doubt. Neither affects the session's
    /// other transactions.
    template <detail::token Token = default_token>
    auto async_commit(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_discharge(false, std::move(r)); });
    }
    void commit() const;
    /// Blocking. A stop request has the effect of cancelling async_commit().
    template <detail::stop_token Stop>
    void commit(Stop stop) const
    {
        async_commit(detail::stopped_by(std::move(stop)));
    }
    /// Takes back sends that have not begun, and completes when the peer has undone it, or
    /// the control link has ended. The session's timeout and cancellation end only the wait, with
    /// error::timed_out or error::operation_aborted; the transaction still rolls back.
    template <detail::token Token = default_token>
    auto async_rollback(Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this](auto r) { self.start_discharge(true, std::move(r)); });
    }
    void rollback() const;
    /// Blocking. A stop request has the effect of cancelling async_rollback().
    template <detail::stop_token Stop>
    void rollback(Stop stop) const
    {
        async_rollback(detail::stopped_by(std::move(stop)));
    }

    /// Why it was rolled back or is in doubt; null before.
    failure_ptr error() const;
    executor get_executor() const;

private:
    friend class detail::transaction_core;
    explicit transaction(std::shared_ptr<detail::transaction_core> core) noexcept
        : core_{std::move(core)}
    {
    }
    void start_discharge(bool fail, detail::reply_ptr<> r) const;

    std::shared_ptr<detail::transaction_core> core_;
};

}  // namespace sluice::client
