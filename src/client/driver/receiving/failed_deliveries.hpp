// Holds a receiver's failed deliveries back, so that a poison message does not spin.
#pragma once

#include "client/driver/call.hpp"
#include "client/driver/delivery_core.hpp"
#include "client/driver/receiving/undecided_work.hpp"
#include "client/retries/retry_queue.hpp"
#include "io/backoff.hpp"

namespace sluice::client::detail {

/// Carries out the steps of a retry_queue for receive() and on_message(). A delivery that cannot
/// be kept, that the application has merely dropped, or that keeps coming after its rejection, goes
/// back to the peer after a backoff of the whole link. Strand only.
class failed_deliveries {
public:
    failed_deliveries(receiver_core& link, receiver_options const& options);

    /// Takes a delivery that has lost its last handle without an outcome.
    void on_dropped(delivery_ref const& d);
    /// The application has rejected it. @pre the source delivers it again
    void on_rejected(delivery_core const& d);
    /// For requests, which must not wait behind repeats. Any thread.
    void delay_all_repeats() noexcept { delays_all_repeats_ = true; }
    /// Restores the count of a message that has failed before, or repeats its rejection.
    /// @returns whether the application is to get it
    bool screen(delivery_ref const& d) { return !known_ || recognise(d); }
    /// `d` has left the ledger. @pre is_watching()
    void on_gone(delivery_ref const& d, bool is_stale);
    /// Returns all that it holds back. @pre the link is ending
    void flush();

    bool is_watching() const noexcept
    {
        return known_ && (known_->queue.held().count() > 0 || known_->queue.is_in_run());
    }
    /// While it is true, the client requests no further message on account of the kept ones.
    bool is_at_limit() const noexcept { return known_ && known_->queue.is_full(); }
    /// Whether a delivery waits for the end of its pause, and may reach the application again.
    bool holds_any() const noexcept;

private:
    struct known_messages {
        retry_queue queue;
        std::vector<delivery_ref> kept{};  ///< by slot
        /// The keys of the kept deliveries that count against a fixed prefetch.
        std::set<std::uint64_t> in_prefetch{};
        failure_memory dropped{4'096};
        /// The redelivery is prompt. A later one is more likely a replay of the dead letter.
        failure_memory rejected{credit_ledger::retried_max, std::chrono::minutes{1}};
        undecided_work rejected_in_transactions{};
    };

    known_messages& known();
    message_identity identify(delivery_core const& d) const;
    bool recognise(delivery_ref const& d);
    void repeat_rejection(delivery_ref const& d, message_identity const& identity);
    bool backs_off(delivery_core const& d);
    void adopt(delivery_ref const& d, failure_history const& past);
    void keep(delivery_ref const& d);
    delivery_ref take_kept(message_slot slot);
    bool make_room();
    void return_later(delivery_ref const& d);
    void return_all();
    void end_pause(delivery_ref const& d);
    void review_at(clock_time due);
    void review();
    bool is_ending() const;
    way_back way_for_dropped(delivery_core const& d) const;
    way_back way_for_failed(bool is_stale) const;

    receiver_core& link_;
    receiver_options const& options_;
    std::unique_ptr<known_messages> known_;  // null until the first failure, drop or rejection
    timer review_{[this] { review(); }};
    clock_time review_due_{};

    /// The deliveries that wait for the link's backoff.
    std::vector<delivery_ref> returning_;
    timer return_{[this] { return_all(); }};
    io::backoff return_delays_;
    clock_time returned_at_{0};
    std::atomic<bool> delays_all_repeats_{false};
    bool has_reported_repeats_ = false;
};

}  // namespace sluice::client::detail
