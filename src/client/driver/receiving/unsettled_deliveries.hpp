// Settles a receiver's deliveries, also across the loss of its link. [2.6.12, 2.6.13]
#pragma once

#include "client/driver/call.hpp"
#include "client/driver/delivery_core.hpp"
#include "client/driver/receiving/failed_deliveries.hpp"
#include "client/driver/receiving/transacted_outcomes.hpp"
#include "client/state/delivery_ledger.hpp"
#include "client/state/unsettled_reader.hpp"

namespace sluice::client::detail {

/// Passes events between the delivery ledger and the engine. Strand only, unless stated otherwise.
class unsettled_deliveries {
public:
    unsettled_deliveries(receiver_core& link, receiver_options const& options);

    /// Any thread.
    void start_settle(delivery_ref d, bytes state, reply_ptr<> r);
    /// Any thread.
    std::uint64_t count() const noexcept { return count_.load(std::memory_order_relaxed); }

    void add(delivery_ref const& d);
    /// Empty if the application has not seen `d`, or is done with it.
    delivery_ref find(engine::incoming_delivery const& d);
    /// Empty if the delivery with this key is stale or settled.
    delivery_ref find(std::uint64_t key) { return ledger_.find(key); }
    /// Calls `f(delivery_ref const&)` in the order of the keys.
    template <class F>
    void for_each(F f)
    {
        ledger_.for_each(std::move(f));
    }
    /// The application has given an outcome, or dropped the delivery.
    void on_outcome(delivery_ref const& d);
    void settle(delivery_ref const& d);
    /// Returns a delivery for which the application has no handle.
    void give_back(delivery_ref const& d, way_back how);
    /// More of a streamed delivery has arrived.
    void on_part(delivery_ref const& d);
    void on_settled_by_peer(delivery_ref const& d, raw_value state);
    void on_aborted(delivery_ref const& d);
    /// The sender has taken `d` back. It is settled, and stale for the application.
    void on_withdrawn(delivery_ref const& d);
    bool all_have_outcomes() { return ledger_.all_have_outcomes(); }
    failed_deliveries& failed() noexcept { return failed_; }
    /// Makes the deliveries stale that are marked as unseen. The caller returns them.
    std::vector<delivery_ref> claim_unseen();
    /// The deliveries that wait for the application's outcome, oldest first.
    std::vector<delivery_ref> in_use();
    /// Makes such a delivery stale, and releases it.
    void take_back(delivery_ref const& d);
    /// The link is about to end. Writes the outcomes that are held back, and holds back no more.
    void flush_for_end();
    bool is_flushed() const noexcept { return ending_; }
    /// No more parts come for the streamed deliveries.
    void end_reads();

    transacted_outcomes& transacted() noexcept { return transacted_; }
    /// These three carry out its decisions.
    void write_outcome(delivery_ref const& d, raw_value state);
    void discard_body(delivery_ref const& d);
    void leave(delivery_ref const& d);

    /// The peer will not resume `d`.
    void forget(delivery_ref const& d);
    void forget_all();
    /// Stops waiting for settlements that a discharge has made pointless. Broker-J sends them only
    /// for committed accepts.
    void forget_discharged();
    void forget_away(bytes_view tag);
    void on_lost();
    /// The map for the next attach. What does not fit becomes stale.
    bytes unsettled_map(std::size_t room);
    /// Forgets what the peer's map leaves out. @returns how many the peer may resume
    std::uint32_t reconcile(unsettled_reader const& theirs);
    void on_resumed(engine::incoming_delivery& d);

private:
    struct settle_call : call<> {
        delivery_ref delivery{};
    };

    bool try_settle_plainly(delivery_core& d);
    void write_or_defer(delivery_ref const& d);
    void await_last_frame(delivery_ref const& d);
    void write_awaiting_outcome();
    void apply(delivery_ref const& d, delivery_event event);
    void announce_end();
    void begin_settle(settle_call c);
    void complete_settle(delivery_ref const& d, failure_ptr const& why);
    failure_ptr stale_failure() const;
    void suspend_if_unheard(delivery_ref const& d);
    delivery_ref find_away(bytes_view tag);
    void tell(engine::incoming_delivery& d, raw_value state);

    receiver_core& link_;
    delivery_ledger<delivery_ref> ledger_;
    std::atomic<std::uint64_t> count_{0};
    call_list<settle_call> settling_;
    transacted_outcomes transacted_{link_};
    delivery_ref awaiting_last_frame_;  // with its outcome
    bool ending_ = false;
    failed_deliveries failed_;
};

}  // namespace sluice::client::detail
