// A sender on its strand: passes sends between the ledger and the engine.
#pragma once

#include "client/driver/link_core.hpp"
#include "client/driver/sending/resender.hpp"
#include "client/driver/sending/send_limits.hpp"
#include "client/driver/sending/send_stall.hpp"
#include "client/driver/sending/send_timeouts.hpp"
#include "client/driver/sending/transacted_sends.hpp"
#include "client/driver/sending/unseen_failures.hpp"
#include "client/state/listed_outcomes.hpp"
#include "client/state/long_send.hpp"
#include "client/state/send_ledger.hpp"
#include "codec/flatten.hpp"

#include <sluice/client/sender.hpp>

namespace sluice::client::detail {

class sender_core final : public link_core, private cancel_target {
public:
    using key = send_ledger<send_call>::key;
    using send = send_ledger<send_call>::entry;

    sender_core(std::shared_ptr<session_core> session, std::shared_ptr<session_core> user,
                std::shared_ptr<connection_core> connection_user, sender_options options);
    ~sender_core() override;

    // ---- any thread

    /// For a requester. A request that is sent again on another connection names the address that
    /// `replies` has then. Call it before start_open().
    void set_replies(std::weak_ptr<link_core> replies) noexcept { replies_ = std::move(replies); }
    std::shared_ptr<link_core> replies() const noexcept { return replies_.lock(); }
    void start_open(std::shared_ptr<sender_core> user, reply_ptr<client::sender> r);
    /// @pre arrange() has been applied to a message with a tail
    [[gnu::noinline]] void start_send(prepared_message&& m, leading_header header,
                                      send_options const& options, bool only_with_credit,
                                      reply_ptr<outcome>&& r);
    /// The short way for a send without a tail, and with options that need no extras.
    void start_plain_send(send_call&& call);
    /// For a send that the library makes for `caller`, with a reply of its own.
    void start_send_for(send_caller caller, send_call&& call);
    /// Sends to a coordinator; the timeout (0 for the link's) runs even without credit.
    void start_command(encoded_message m, reply_ptr<outcome> r,
                       std::unique_ptr<control_call> control, milliseconds timeout,
                       send_caller caller);
    body_stream start_stream(send_options const& options, std::size_t buffer_max);
    using link_core::abandon;
    using link_core::start_close;
    /// The connection has ended before the send reached the strand.
    void refuse(send_call call) noexcept;
    /// Logs the failure of a send whose result nobody receives.
    [[gnu::cold]] void note_unseen_failure(std::string_view cause);

    std::uint32_t credit() const noexcept { return credit_.load(std::memory_order_relaxed); }
    sender_counters counters() const noexcept;
    std::size_t outstanding() const noexcept { return limits_.outstanding(); }
    send_limits& limits() noexcept { return limits_; }
    sender_options const& options() const noexcept { return options_; }
    std::shared_ptr<notice_channel<send_result>> results();
    std::string refers_to() const override;

    // ---- strand

    engine::sender* engine() const noexcept { return static_cast<engine::sender*>(engine_link_); }
    void queue(send_call&& call);
    /// A message to the coordinator whose answer nobody needs.
    void queue_command(encoded_message m);
    bool has_unwritten() const noexcept
    {
        return engine() && !engine()->over() && engine()->queued() > 0;
    }
    /// Null once the send has its result.
    send_call const* pending(key id) noexcept;
    /// These three require a pending send. take_back() fails unless the engine has it, unwritten.
    void write_held(key id);
    bool take_back(key id);
    void fail_send(key id, failure_ptr why) { finish(*sends_.find(id), std::move(why)); }
    /// These three do nothing for a send that has ended.
    void cancel(key id, std::error_code why);
    void on_body_ready(key id);
    void on_body_finished(key id);
    /// The engine pulls from this streamed send while its writers wait.
    void serve_writers_after_turn(key id) noexcept
    {
        pulled_stream_ = id;
        mark_active();
    }
    /// Whether it resumes sends after a reattach. It then needs on_resumption_tick().
    bool is_resuming() const noexcept
    {
        return resender_.recovery().state() == send_mode::resuming && !ended() && !away();
    }
    void on_resumption_tick() { resender_.advance(true); }
    /// Ends each send that the peer cannot have seen with error::operation_aborted.
    void retract_unwritten();
    void publish() noexcept override;
    void on_events_done() override;
    transacted_sends& transacted() noexcept { return transacted_; }

    // ---- strand, for its parts

    /// Sends are held until the link is back, or until it is known why it has ended.
    bool is_interrupted() const
    {
        return away() || engine()->over() || !resender_.is_flowing()
               || (!replies_.expired() && resender_.waits_for_replies());
    }
    void hand_over(send& s);
    /// Reports the result of a pending send. The ledger frees it unless the engine refers to it.
    void finish(send& s, failure_ptr why, outcome o = {});
    void fail(send& s, std::error_code code, std::string const& what);
    void unwatch(send_call& call) const noexcept
    {
        if (call.weight != 0) [[unlikely]]
            core().traffic().on_send_done(std::exchange(call.weight, 0));
    }
    void suspend_sends();

private:
    attach_place prepare_attach() override;
    result<engine::link*> attach(engine::session& on) override;
    engine::link_options to_engine() override;
    attach_answer read_answer(engine::link const& l) const override;
    void on_step(link_step step) override;
    void on_event(engine::event const& e) override;
    void on_end(end_cause cause, end_facts facts, failure_ptr const& why,
                amqp_error error) override;
    recovering_sender* sender_recovery() noexcept override { return &resender_; }
    void on_cancel(key id, bool only_without_effect) override;

    std::shared_ptr<recovering_sender> shared_recovery()
    {
        return {shared_from_this(), &resender_};
    }
    void start(send_call&& call);
    void start(send_call&& call, send_caller caller);
    [[gnu::noinline]] void connect_extras(send_call& call);
    [[gnu::noinline]] bool try_send_here(send_call& call, bool blocks) noexcept;
    [[gnu::cold]] void refuse_as_full(send_call& call, send_limits::excess what);
    [[gnu::noinline]] void admit(send& s);
    [[gnu::cold]] void drop_unadmitted(send& s);
    failure_ptr why_refused(send_call const& call) const;
    bool has_subscriber_ahead() const;
    bool is_paused() const;
    void watch_length(key id);
    send_length length_of_send(key id);
    [[gnu::cold]] void fail_to_hand_over(send& s, std::error_code why);

    [[gnu::cold]] void on_credit_taken_back() noexcept;
    [[gnu::noinline]] SLUICE_FLATTEN void on_credit();

    bool try_complete_plainly(engine::event const& e, send& s);
    [[gnu::noinline]] void on_outcome(engine::event const& e, send& s);
    failure_ptr why_unknown(send_call const& call, outcome const& given) const;
    void apply_effects(send_call const& call, outcome const& given);
    [[gnu::noinline]] void on_aborted(engine::event const& e, send& s);
    void count_outcome(send_call const& call, tally::what kind, std::uint64_t size) noexcept;
    /// Gives the caller its result. On any thread if it is an error.
    void report(send_call& call, std::error_code code, failure_ptr why, outcome o);
    void release(send& s);
    void note_closed_send(send const& s, failure_ptr const& why);
    void report_unseen() { unseen_.report(*core().container().log(), refers_to()); }

    void fail_sends(failure_ptr const& why);
    void close_reports(failure_ptr const& why);
    void free_sends();

    sender_options options_;
    std::weak_ptr<link_core> replies_;
    send_limits limits_{*this, options_};
    std::atomic<std::uint32_t> credit_{0};
    stopwatch blocked_;  // runs while sends wait for credit
    notice_board<send_result> results_;
    unseen_failures unseen_;

    // strand
    send_ledger<send_call> sends_;
    send_timeouts timeouts_{*this, sends_};
    resender resender_{*this, sends_};
    transacted_sends transacted_{*this, sends_};
    listed_outcomes outcomes_{options_, core().is_server(), core().profile()};
    std::optional<key> pulled_stream_;  // see serve_writers_after_turn()
    timer unseen_due_{[this] { report_unseen(); }};
    send_stall stall_{*this};
    // A listener's peer may pause for as long as it likes, and a control message has a timeout.
    bool const warns_of_stalls_ =
        !core().is_server() && (may_come_back() || !options_.target.address.empty());
    std::uint32_t next_tag_ = 0;  // unique over the life of a link that may come back
};

}  // namespace sluice::client::detail
