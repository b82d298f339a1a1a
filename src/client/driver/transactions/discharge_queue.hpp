// Decides when a commit or rollback is written. [4.3]
#pragma once

#include "client/driver/sender_core.hpp"
#include "client/driver/transactions/connection_transactions.hpp"
#include "client/state/discharge_state.hpp"
#include "client/state/transaction_ledger.hpp"

#include <map>

namespace sluice::client::detail {

/// The discharges of one control link, from their arrival on the strand to their result. It gathers
/// the facts for discharge_state::next_step(), and holds a discharge until:
///  1. every send that preceded a commit has its outcome;
///  2. on a peer that mixes transactions, no other discharge awaits its answer;
///  3. its outcomes on other sessions are written, which it could otherwise overtake.
/// A commit fails instead if a part of the transaction has failed. Strand only, except send().
class discharge_queue : public std::enable_shared_from_this<discharge_queue> {
public:
    /// @param link kept alive by whoever calls this object
    explicit discharge_queue(sender_core& link) noexcept : link_{link} {}

    /// @param r keeps `of` alive
    /// @param discharges none for a message that need not wait
    /// @param timeout 0 for the link's
    /// @param caller of the begin, commit or rollback that `r` continues
    void send(encoded_message m, reply_ptr<outcome> r, transaction_core& of,
              control_message discharges, milliseconds timeout, send_caller caller);
    /// Whether the engine has the discharge of `of`.
    bool has_released(transaction_posts const& of);
    /// Fails the commit of `doomed` if the engine has it, but has not written it.
    void withdraw_commit(transaction_posts const& doomed);

private:
    class entry;

    template <class F>
    void for_each_pending(F f);
    discharge_step next_step(entry const& discharge) const;
    bool hold(entry& discharge);
    void review();
    bool try_release(transaction_posts& of, discharge_step step);
    void fail(entry const& discharge);
    void remove(sender_core::key id) noexcept;

    sender_core& link_;
    connection_transactions const all_{link_.core()};
    std::map<sender_core::key, entry*> discharges_;  // each is owned by its send
    timer retry_{[this] { review(); }};              // runs while one waits for 2 or 3
};

}  // namespace sluice::client::detail
