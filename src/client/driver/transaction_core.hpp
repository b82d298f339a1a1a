// One transaction, from its declare to the answer to its discharge. [4.3]
#pragma once

#include "client/driver/transaction_posts.hpp"
#include "client/driver/transactions/transaction_controller.hpp"

#include <optional>

namespace sluice::client::detail {

encoded_message encode_control(control_message what, bytes_view id);

/// Passes a transaction's events to its session's transaction_ledger, and carries out the
/// decisions. At most one control message is pending, and that keeps this object alive.
/// Thread-safe.
class transaction_core : public std::enable_shared_from_this<transaction_core> {
public:
    transaction_core(transaction_controller::waiting_begin call, control_link link,
                     transaction_ledger::key key, std::shared_ptr<transaction_posts> posts);
    transaction_core(transaction_core const&) = delete;
    transaction_core& operator=(transaction_core const&) = delete;
    ~transaction_core();
    static transaction_core& of(transaction const& t) noexcept { return *t.core_; }

    bytes const& id() const noexcept { return id_; }
    client::sender const& link() const noexcept { return link_; }
    milliseconds timeout() const noexcept { return link_.core_->timeout(); }
    std::shared_ptr<transaction_posts> const& posts() const noexcept { return posts_; }
    /// Nobody has asked for its commit or rollback.
    bool is_open() const noexcept { return !posts_->state().is_requested(); }
    failure_ptr failure() const;
    /// Null unless its control link has ended, or the peer has ended it.
    failure_ptr why_lost() const;
    void start_discharge(bool fail, reply_ptr<> r);
    void abandon(std::shared_ptr<transaction_core> self);
    void send(control_message what);
    /// The pending message has timed out, or was cancelled. Runs on the strand.
    /// @returns whether to withdraw it. Otherwise it stays pending until the peer answers.
    bool give_up(std::error_code why, bool is_written);
    /// The control link takes no more messages, so the peer will end it. Runs on the strand.
    void lose() const { controller().lose(key_); }

private:
    transaction_controller& controller() const { return controller_of(*link_.core_->session()); }
    void on_answer(control_message to, failure_ptr why, outcome const& o);
    /// @param is_answered false if the message stays pending
    void carry_out(transaction_action const& action, failure_ptr const& cause,
                   bool is_answered = true);
    milliseconds next_begin_timeout();
    void report(failure_ptr const& why);
    void release_session(bool& condition);

    client::sender const link_;
    std::shared_ptr<discharge_queue> const discharges_;
    transaction_ledger::key const key_;
    std::shared_ptr<transaction_posts> const posts_;
    bytes id_;  // constant once the application has the transaction

    mutable std::mutex mutex_;  // guards the rest
    std::shared_ptr<session_core> user_;
    reply_ptr<transaction> beginning_;
    reply_ptr<> discharging_;
    std::shared_ptr<step_canceller> cancelling_;
    std::optional<clock_time> first_declare_;
    failure_ptr failure_;
    bool is_unowned_ = true;
    bool has_timed_out_ = false;
};

}  // namespace sluice::client::detail
