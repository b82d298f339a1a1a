// Carries out the steps of a consumer's retry_queue on the handler threads.
#pragma once

#include "client/api/consumer_source.hpp"
#include "client/threads/library_reply.hpp"

#include <sluice/client/consumer.hpp>

#include <exception>
#include <mutex>

namespace sluice::client::detail {

/// A worker is a task that takes steps until there is none. Before it runs a handler, it queues
/// one more worker if that could run another. The last one leaves a receive or a timer pending.
/// Thread-safe. Handlers, settlements and calls that may complete at once run outside the mutex.
class consumer_workers {
public:
    /// Held by every task and pending call. It keeps this object alive, and the consumer has ended
    /// when the last copy is gone.
    using lease = std::shared_ptr<void>;

    consumer_workers(receiver_core& link, consumer_handler handler,
                     consumer_options const& options);

    void start(lease const& alive);
    void set_paused(bool paused);
    /// Starts no more handlers, and returns the messages that are not running.
    void stop();
    /// @pre the lease has expired
    void on_ended();
    /// Null unless it has run out of memory.
    failure_ptr failure() const;
    consumer_counters counters() const noexcept;
    /// Whether the caller is one of its handlers.
    bool runs_here() const noexcept;
    bool runs_coroutines() const noexcept { return is_coroutine_; }

private:
    using guard = std::unique_lock<std::mutex>;
    using slot = message_slot;
    struct taken_message {
        delivery handle{};
        std::string label{};  ///< once it has failed or had to wait
        exemption exempt = exemption::none;
        bool is_reported_as_long = false;  ///< its current try
        bool may_be_skipped = false;       ///< it has a `ttl`, and `skip_expired` is set
    };
    /// How long a worker has had its thread.
    struct slice {
        clock_time began = read_clock();
        std::size_t steps = 0;
        bool is_over = false;
    };

    // A function with a guard is called and returns with the lock held, but may release it.
    void wake(guard& lock, lease const& alive);
    void work(lease const& alive);
    std::optional<slot> next_try(guard& lock, lease const& alive, slice& used);
    bool must_yield(slice& used, clock_time now);
    retry_queue::step next_step(clock_time now);
    retry_queue::step admit(delivery d, clock_time now);
    void review_transactions(clock_time now);
    bool drop_lost(clock_time now);
    void drop(slot message, clock_time now);
    void let_others_pass(slot message);
    void request_redelivery(guard& lock);
    std::size_t prefetched() const noexcept;
    void report_limits(clock_time now);
    clock_time report_long_tries(clock_time now);
    void watch_tries(guard& lock, clock_time delay);
    void update_prefetch(clock_time now);
    void rest(guard& lock, lease const& alive, bool wants_message, clock_time now);
    void await_message(guard& lock, lease const& alive);
    void await_time(guard& lock, lease const& alive, clock_time due, clock_time now);
    void stop(guard& lock);
    void cancel_timers(guard& lock);
    void return_held(guard& lock);
    void on_out_of_memory(guard& lock);

    bool needs_handler(guard& lock, slot message);
    void run_function(guard& lock, slot message);
    void spawn_coroutine(guard& lock, lease const& alive, slot first);
    boost::asio::awaitable<void> run_coroutines(lease alive, slot first);
    void watch_transaction(slot message, delivery const& d);
    bool awaits_rollback() noexcept;
    void watch_rollback(delivery const& d, bool is_awaited);
    void send_back(guard& lock, slot message, return_cause cause);
    void reject(guard& lock, slot message, std::string const& cause);
    void log_rejection(delivery const& d, std::string const& cause);
    void log_failure(slot message, std::string const& cause, custody where,
                     failure_verdict verdict);
    /// These three take the lock.
    void on_interrupted(guard& lock, slot message);
    void on_result(guard& lock, slot message, delivery const& d, std::exception_ptr thrown);
    void on_failure(guard& lock, slot message, delivery const& d, std::string const& cause,
                    custody where);

    receiver_core& link_;
    consumer_handler handler_;
    bool const is_coroutine_;
    bool const shares_thread_;
    std::size_t const concurrency_;
    std::uint32_t const fixed_prefetch_;  // 0: adaptive
    bool const skips_expired_;
    bool const orders_groups_;
    consumer_source const source_;
    std::weak_ptr<void> lease_;

    mutable std::mutex mutex_;  // guards the members below
    retry_queue queue_;
    undecided_work undecided_;
    /// The transaction of the latest failed try, if all messages keep their order.
    std::shared_ptr<transaction_posts> failed_in_;
    std::vector<taken_message> messages_;  // by slot
    delivery received_;                    // comes before the messages of the inbox
    std::shared_ptr<step_canceller> timer_;
    clock_time timer_due_{};
    std::shared_ptr<step_canceller> try_watch_;  // the timer that looks for long tries
    bool is_paused_ = false;
    bool is_cut_off_ = false;  // the link of the held messages is down
    bool has_reported_threads_ = false;
    bool has_reported_bytes_ = false;
    bool worker_queued_ = false;
    bool receiving_ = false;
    bool source_ended_ = false;
    bool stopped_ = false;
    bool is_broken_ = false;  // a step was left half done, so queue_ may be inconsistent
    failure_ptr failure_;
    bool keeps_prefetch_ = false;
    std::size_t prefetch_max_ = SIZE_MAX;
    bool redelivery_is_withheld_ = false;
    std::uint64_t failed_tries_ = 0;
    std::optional<std::chrono::system_clock::time_point> last_success_;
    clock_time last_success_tick_ = clock_time::min();  // when last_success_ was read
    std::optional<clock_time> succeeded_at_;  // for the next_try() that follows under the same lock
};

}  // namespace sluice::client::detail
