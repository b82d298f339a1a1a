// A sender's sends in transactions. [4.4.1]
#pragma once

#include "client/driver/send_call.hpp"
#include "client/state/send_ledger.hpp"

namespace sluice::client::detail {

/// Tells each transaction_posts what becomes of its sends, and fails the sends that would miss
/// their transaction. discharge_state decides. Strand only, unless stated otherwise.
class transacted_sends {
public:
    transacted_sends(sender_core& link, send_ledger<send_call>& sends) noexcept
        : link_{link}, sends_{sends}
    {
    }

    /// Null if the transaction of `call` takes it. @pre it is transactional
    failure_ptr why_refused(send_call const& call) const;
    /// Why the transactions are over while the session is away, as a sentence.
    std::string why_lost() const;
    /// Does nothing for a send without a transaction. @pre it has extras
    void enlist(send_call& call);
    /// See listed_outcomes::effects.
    void doom(send_call const& call, outcome const& refusal);
    /// Any thread, if the engine never had the send. @pre it has posts()
    /// @returns as transaction_posts::end()
    failure_ptr on_result(send_call const& call, std::error_code code, failure_ptr const& why);
    /// Takes back the sends of a transaction that has ended, as far as they have not begun.
    void withdraw(transaction_posts const& of);
    /// Whether a send of that transaction has failed when it was partly written, and neither its
    /// abort nor the link's end is written yet.
    bool is_aborting(transaction_posts const& of);

private:
    sender_core& link_;
    send_ledger<send_call>& sends_;
};

}  // namespace sluice::client::detail
