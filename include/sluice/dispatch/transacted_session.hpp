// A session whose received and sent messages count together, transaction after transaction.
#pragma once

#include <sluice/client/transaction.hpp>
#include <sluice/dispatch/dispatcher.hpp>
#include <sluice/export.hpp>

namespace sluice::dispatch {

/// A dispatcher and the transaction that is open at the moment.
///
///     dispatch::transacted_session work{session};
///     auto const orders = work.incoming().register_consumer(receiver);
///     work.incoming().start();
///     auto const order = orders.receive();
///     invoices.send(invoice_for(order), work.posting());
///     work.commit();
///
/// Thread-safe. An exception is boost::system::system_error.
class SLUICE_EXPORT transacted_session {
public:
    /// Declares the first transaction. `options.mode` is not looked at.
    /// @throws as client::session::begin_transaction()
    explicit transacted_session(client::session session, dispatcher_options options = {});

    dispatcher& incoming() noexcept { return dispatcher_; }
    dispatcher const& incoming() const noexcept { return dispatcher_; }

    /// Options of a send in the current transaction. While a transaction is being replaced, it
    /// waits for the new one, for at most dispatcher_options::timeout.
    /// @throws error::transaction_rolled_back while disconnected; error::invalid_state if no
    ///     transaction could be declared
    client::send_options posting(client::send_options options = {}) const;
    /// The current transaction; an invalid one if the last declare failed. It waits as posting().
    client::transaction transaction() const;

    /// Accepts the messages delivered in this transaction, also to consumers removed since, and
    /// commits it; delivery::accept() has no effect before that. The next transaction begins, and
    /// the prefetch stays.
    /// @throws error::transaction_rolled_back or error::transaction_in_doubt: then everything that
    ///     was held went back as by rollback(), and the next transaction is declared;
    ///     error::timed_out if it has not begun in time, or has ended the session
    void commit();
    void commit(any_duration timeout);
    /// As dispatcher::rollback(); then declares the next transaction.
    void rollback();
    void rollback(any_duration timeout);

private:
    dispatcher dispatcher_;
};

}  // namespace sluice::dispatch
