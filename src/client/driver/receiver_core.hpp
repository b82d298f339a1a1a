// A receiver on its strand: moves deliveries from the engine to the application.
#pragma once

#include "client/driver/link_core.hpp"
#include "client/driver/receiver_end.hpp"
#include "client/driver/receiving/empty_watch.hpp"
#include "client/driver/receiving/inbox.hpp"
#include "client/driver/receiving/link_news.hpp"
#include "client/driver/receiving/link_state_watch.hpp"
#include "client/driver/receiving/receiver_credit.hpp"
#include "client/driver/receiving/source_tracker.hpp"
#include "client/driver/receiving/streamed_reads.hpp"
#include "client/driver/receiving/unsettled_deliveries.hpp"
#include "client/retries/retry_log.hpp"

#include <sluice/client/receiver.hpp>

#include <optional>

namespace sluice::client::detail {

/// What a receive does if the source has no message.
enum class if_empty : bool { wait, complete };

class receiver_core final : public link_core {
public:
    receiver_core(std::shared_ptr<session_core> session, std::shared_ptr<session_core> user,
                  std::shared_ptr<connection_core> connection_user, receiver_options options);
    ~receiver_core() override;

    // ---- any thread

    void start_open(std::shared_ptr<receiver_core> user, reply_ptr<client::receiver> r);
    /// @param batch how many messages the caller will take if they are there
    void start_receive(milliseconds timeout, reply_ptr<client::delivery> r, std::size_t batch = 1,
                       if_empty then = if_empty::wait);
    /// The next delivery that has arrived, also if the inbox had no room for it. The caller must
    /// hold no lock that the strand takes.
    client::delivery poll();
    /// Looks only into the inbox.
    /// @param fills_batch the caller has a message already, and does not wait for another
    client::delivery try_receive(bool fills_batch = false);
    /// @param lane where it runs; null for the session's executor
    void set_handler(unique_handler<void(client::delivery)> handler,
                     std::shared_ptr<handler_lane> lane = nullptr);
    std::shared_ptr<gate> const& handlers() const noexcept { return gate_; }
    static std::shared_ptr<gate> handlers_of(client::receiver const& r) { return r.core_->gate_; }
    static receiver_core& of(client::receiver const& r) { return *r.core_; }
    /// Replaces the watcher, which runs on the strand and must not block.
    void watch(std::function<void(link_news)> watcher);
    void start_close(amqp_error why, reply_ptr<> r);
    /// Ends the link as the loss of its last handle does, and reports when that is done.
    void start_stop(milliseconds timeout, reply_ptr<> r);
    /// The last handle is gone.
    void abandon(std::shared_ptr<link_core> self);
    /// Takes `d` out of a fixed prefetch, within the limits of credit_ledger.
    void exempt(client::delivery const& d, exemption reason, std::size_t unseen_max);
    /// While true, adaptive prefetch releases no surplus.
    void keep_prefetch(bool keeps);
    /// As adaptive prefetch has measured it; 0 without that.
    milliseconds round_trip() const noexcept
    {
        return adaptive() ? adaptive()->round_trip() : milliseconds{0};
    }
    /// Adaptive prefetch grants no credit that would bring it above `count` messages.
    void limit_prefetch(std::size_t count) noexcept
    {
        if (adaptive())
            adaptive()->limit_stock(count);
    }
    /// From this time on, receiver_counters::stalled is true.
    void set_stalls_at(clock_time at) noexcept { stalls_at_.store(at, std::memory_order_relaxed); }
    /// A retry has failed, so those in the inbox wait for the end of the rest that follows.
    void postpone_retries() noexcept;
    retry_log& log() noexcept { return log_; }
    /// For how many messages a pending receive stands.
    void set_free_workers(std::uint32_t count);

    std::uint64_t possible_gaps() const noexcept { return source_.possible_gaps(); }
    receiver_counters counters() const noexcept;
    bool streamed() const noexcept { return options_.streamed; }
    std::string refers_to() const override { return link_label(options_); }
    receiver_credit& credit() noexcept { return credit_; }
    source_tracker& source() noexcept { return source_; }
    unsettled_deliveries& unsettled() noexcept { return unsettled_; }
    streamed_reads& reads() noexcept { return reads_; }
    link_state_watch& link_state() noexcept { return link_state_; }
    receiver_end& end() noexcept { return ending_; }
    std::string const& asked_source() const noexcept { return options_.source.address; }
    std::shared_ptr<receiver_core> self()
    {
        return std::static_pointer_cast<receiver_core>(shared_from_this());
    }

    // ---- the session's executor, or the handler's lane

    delivery_number next_for_handler() { return inbox_.oldest(); }
    /// Runs the handler until the slice is over, or `until` is older than the next delivery.
    /// @returns that delivery, or nothing if the handler has no more work
    std::optional<delivery_number> dispatch(handler_slice& slice,
                                            std::optional<delivery_number> until);

    // ---- strand

    engine::receiver* engine() const noexcept
    {
        return static_cast<engine::receiver*>(engine_link_);
    }
    /// See demand_policy. @pre it has no credit, and the application no handle
    void request_on_demand(std::uint32_t unsettled_max, milliseconds round_trip)
    {
        credit_.request_on_demand(demand_policy{unsettled_max, round_trip, is_presettled()});
    }
    /// Any thread. Whether an empty inbox says nothing, because no message has been requested.
    bool awaits_demand() const noexcept
    {
        return demand() && demand_policy::must_ask(adaptive()->shared_status());
    }
    /// A message has arrived or was settled.
    void on_traffic()
    {
        if (adaptive() && adaptive()->on_change()) [[unlikely]]
            flush_after_events();
    }
    /// This turn writes an outcome from a batch of quick handlers.
    void count_batched_outcome()
    {
        if (credit_.count_batched_outcome()) [[unlikely]]
            flush_after_events();
    }
    /// Queues a delivery whose last handle an exception has destroyed, behind those that wait.
    void hand_out_again(delivery_ref const& d);
    empty_watch& emptiness() noexcept { return emptiness_; }
    /// Whether the completion of a receive, which has emptied the inbox, may call receive_again().
    bool can_receive_again() const;
    /// Starts a receive without a timeout, and without a command.
    void receive_again(reply_ptr<client::delivery> r);
    /// Whether a receive with if_empty::complete waits.
    bool awaits_empty() const;
    /// Completes those receives without a delivery. @param why null if the source is empty
    void complete_empty(failure_ptr const& why);
    /// How many messages have arrived that the application has not taken.
    std::size_t queued() const { return inbox_.filled().count + backlog_.size(); }
    unsigned short_slice() const noexcept;
    void tell_watcher(link_news what);
    unread_messages unread() const override;
    void publish() noexcept override { credit_.publish(); }
    void on_events_done() override;

    // ---- strand, for its receiver_end

    bool is_presettled() const noexcept
    {
        return options_.snd_settle_mode == sender_settle_mode::settled;
    }
    demand_policy const* demand() const noexcept
    {
        return adaptive() ? adaptive()->demand() : nullptr;
    }
    void fill_inbox(bool beyond_limits = false);
    void hand_out_presettled_batch();
    void drop_stale_for_handler();
    /// Fails the receives that wait.
    void close_inbox(failure_ptr const& why);

private:
    struct receive_call : call<client::delivery> {
        milliseconds timeout{0};
        std::size_t batch = 1;  // see demand_policy::wait::gathers
        std::size_t count_max = 1;
        if_empty then = if_empty::wait;

        static bool ends_if_empty(receive_call const& c) { return c.then == if_empty::complete; }
    };

    attach_place prepare_attach() override;
    result<engine::link*> attach(engine::session& on) override;
    engine::link_options to_engine() override;
    attach_answer read_answer(engine::link const& l) const override;
    void check_unsubscribe() override;
    void on_step(link_step step) override;
    void on_attached();
    void on_event(engine::event const& e) override;
    void on_end(end_cause cause, end_facts facts, failure_ptr const& why, amqp_error error) override
    {
        ending_.carry_out(cause, facts, why, std::move(error));
    }

    adaptive_credit* adaptive() const noexcept { return credit_.adaptive(); }
    void adapt_credit();
    void release_surplus();
    void on_miss();
    void flush_after_events();

    void on_rare_event(engine::event const& e);
    void on_delivery(engine::incoming_delivery& d);
    void on_aborted(engine::incoming_delivery& d, bool unreported);
    void on_withdrawn(engine::incoming_delivery& d);
    void discard_withdrawn();
    delivery_ref admit(std::shared_ptr<receiver_core> const& link, arrival const& next);
    bool move_to_inbox(std::size_t wanted);
    void fetch_arrived(std::size_t wanted);
    bool try_fetch_here(std::size_t wanted);
    client::delivery hand_out(inbox::taken taken);
    void request_refill();
    void refill();
    void begin_receive(receive_call c);
    void wait_for_message(receive_call c, milliseconds timeout);
    std::size_t messages_awaited() noexcept;
    void give_up_receive(receive_call c, std::error_code why);
    std::string why_nothing_comes() const;
    void fail_receive(reply_ptr<client::delivery> r, failure_ptr const& why);
    void serve();
    void queue_handler();
    void flush_log_later();

    receiver_options options_;
    std::shared_ptr<gate> const gate_ = std::make_shared<gate>(completions()->handlers());
    std::atomic<bool> taken_back_{false};  // the peer has its unsettled messages again
    std::atomic<clock_time> stalls_at_{never_due};
    receiver_credit credit_{*this, options_};

    [[maybe_unused]] cache_gap before_inbox_;
    inbox inbox_{options_.inbox_max};
    session_handlers::entry handler_entry_;

    // strand
    [[maybe_unused]] cache_gap after_inbox_;
    arrivals backlog_;  // what the inbox has no room for
    source_tracker source_{*this, options_};
    unsettled_deliveries unsettled_{*this, options_};
    streamed_reads reads_{*this};
    retry_log log_{core().container().log(), refers_to(), [this] { flush_log_later(); }};
    link_state_watch link_state_;
    empty_watch emptiness_{*this};
    receiver_end ending_{*this, options_, inbox_, backlog_};
    std::function<void(link_news)> watcher_;
    std::size_t withdrawn_ = 0;  // by the peer, since the last discard_withdrawn()
    call_list<receive_call> receiving_{core().deadlines(), retraction::possible,
                                       std::bind_front(&receiver_core::give_up_receive, this)};
};

}  // namespace sluice::client::detail
