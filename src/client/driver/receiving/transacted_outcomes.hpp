// A receiver's outcomes in transactions. [4.4.2]
#pragma once

#include "client/driver/delivery_core.hpp"
#include "client/state/discharge_state.hpp"

#include <map>
#include <memory>
#include <set>
#include <vector>

namespace sluice::client::detail {

/// Tracks the transactions in which a receiver has settled, and keeps the outcomes that must wait
/// for a discharge. discharge_state and transacted_end.hpp decide. Strand only.
class transacted_outcomes {
public:
    explicit transacted_outcomes(receiver_core& link) noexcept : link_{link} {}

    /// Joins the transaction of `d`, or dooms it if the outcome cannot become part of it.
    /// @pre it has a transaction
    /// @returns false if it is doomed. The outcome must not be written: it could follow the
    /// rollback.
    bool try_enlist(delivery_core const& d);
    void write_or_defer(delivery_ref const& d);
    /// The discharge of `of` follows. See discharge_state::before_discharge().
    void before_discharge(transaction_posts& of, bool is_session_shared);
    /// Writes the outcomes that had to wait for the answer to a discharge.
    void after_discharge();
    /// Gives up the deferred outcomes, and dooms the transactions that would commit only in part.
    void on_link_ending();
    /// Its detach is the next frame, also if that cuts its stop short.
    void on_stopped();
    /// The peer's detach has been read. The link may end later, when its reason is known.
    void on_detached(std::error_code code);
    /// An error ends its session, and that end overtakes the outcomes that are not written yet.
    void on_outcomes_overtaken();
    /// An outcome that was deferred after the link's end would keep the link for ever.
    void on_link_gone() noexcept
    {
        deferred_.clear();
        unsettled_in_.clear();
    }

    /// The transactions in which it has settled, until they are over.
    std::vector<std::shared_ptr<transaction_posts>> const& joined() const noexcept
    {
        return transactions_;
    }
    /// How many outcomes wait for the discharge of their transaction, or for its result.
    std::size_t deferred() const noexcept { return deferred_.size(); }
    bool has_deferred_in(transaction_posts const& which) const noexcept;
    bool has_deferred_accept_in(transaction_posts const& which) const;

private:
    bool admits(transaction_posts& transaction, delivery_core const& d);
    void join(std::shared_ptr<transaction_posts> const& transaction);
    void on_over(transaction_posts const* which);
    void note_unsettled(delivery_core const& d);
    void return_rolled_back();
    void note_accept(std::shared_ptr<transaction_posts> const& in);
    void review_accepts(bool is_ended_by_peer);
    void doom_doubtful(bool is_ended_by_peer);
    void doom(transaction_posts& transaction, char const* why);
    void write_as(delivery_ref const& d, outcome_action action);
    void resume_deferred(delivery_ref const& d, outcome_action action);
    void write_held_accepts();
    void give_up_deferred(delivery_ref const& d);

    receiver_core& link_;
    std::vector<std::shared_ptr<transaction_posts>> transactions_;
    std::vector<std::shared_ptr<transaction_posts>> accepted_in_;  // also after this side's detach
    std::vector<delivery_ref> deferred_;
    /// In settle mode `second`: the ids of the deliveries that have an outcome in each transaction.
    std::map<std::shared_ptr<transaction_posts>, std::set<std::uint32_t>> unsettled_in_;
};

}  // namespace sluice::client::detail
