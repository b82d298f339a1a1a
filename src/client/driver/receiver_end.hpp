// Carries out a receiver's loss and end.
#pragma once

#include "client/driver/order/receiver_place.hpp"
#include "client/driver/receiving/inbox.hpp"
#include "client/driver/receiving/receiver_credit.hpp"
#include "client/driver/receiving/unsettled_deliveries.hpp"
#include "client/state/link_end.hpp"
#include "client/state/receiver_stop.hpp"
#include "client/state/source_profile.hpp"

#include <sluice/client/receiver.hpp>

namespace sluice::client::detail {

/// Every close, stop, drop and loss of a receiver passes through carry_out(), which runs the steps
/// that plan_end() chooses. A close that first stops the peer passes twice: to start the stop, and
/// from on(stop_event) to detach. It owns the receiver_place. Strand only, unless stated otherwise.
class receiver_end final : private ending_receiver {
public:
    receiver_end(receiver_core& link, receiver_options const& asked, inbox& ready,
                 arrivals& backlog);

    // ---- any thread

    receiver_place& place() noexcept { return place_; }
    receiver_options const& asked() const noexcept { return asked_; }
    /// For a receiver that holds the queue during reattach_beside(), because a queue may be purged
    /// or deleted when its last consumer leaves.
    /// @returns nothing if this link should release instead
    std::optional<receiver_options> stand_in_options() const;
    /// Whether it should detach instead of releasing, and its queue outlasts that without a
    /// stand-in.
    bool reattaches_alone() const;
    /// Detaches and attaches again, so that the peer takes back what is unsettled. Credit that is
    /// requested later waits for the new link.
    void reattach_beside(client::receiver stand_in);

    // ---- strand

    void on_attached();
    /// @returns whether an end has waited for this attach, and now goes on
    bool resume_after_attach();
    /// See link_core::on_end().
    void carry_out(end_cause cause, end_facts facts, failure_ptr const& why, amqp_error error);
    /// A message has arrived that the application will not get.
    void turn_away(engine::incoming_delivery& d);
    /// Detaches a stopped or dropped receiver if no delivery or transaction keeps it.
    void close_if_done();
    /// The engine's link is gone, or will not be made for now.
    void leave();

    void on(stop_event event);
    receiver_stop const& stop() const noexcept { return stop_; }
    /// A stop fails after `timeout`.
    void expect_end_within(milliseconds timeout) noexcept;
    /// A handler may not return before its stop has completed. Any thread.
    void on_stop_that_blocks_handler() noexcept { does_stop_block_handler_ = true; }

private:
    bool all_have_outcomes() override { return unsettled_.all_have_outcomes(); }
    std::span<std::shared_ptr<transaction_posts> const> transactions() override
    {
        return unsettled_.transacted().joined();
    }
    /// Updates link_core::is_stopping(). Call it after each change of `stop_`.
    void tell_link() noexcept;

    /// These three are end_facts.
    bool drains() const;
    bool is_durable() const;
    bool is_reserving() const;
    /// The steps before and after the plan's detach, if it has one. after() starts a stop.
    void wind_down(end_plan const& plan, failure_ptr const& why);
    void after(end_plan const& plan);

    bool may_handler_commit() const;
    void suspend_deliveries();
    void fail_calls(failure_ptr const& why);
    void free_deliveries();
    way_back way_at_end() const;
    void release_unseen(bool awaits_stop);
    void release_in_use();
    void prepare_late_end();
    void release_and_drop_unseen();
    handover_list<delivery_ref> drop_inbox();
    void warn_of_unseen();
    milliseconds drain_limit() const noexcept;
    void on_timer();
    void on_handler_poll();

    receiver_core& link_;
    receiver_options const& asked_;
    inbox& inbox_;
    receiver_credit& credit_;
    unsettled_deliveries& unsettled_;
    arrivals& backlog_;
    receiver_stop stop_;
    receiver_place place_;
    /// Whether the source ends with this receiver, as of the latest attach.
    bool owns_source_ = false;
    /// Becomes `late_link_end` if the detach has to wait for a delivery that is in use.
    return_cause end_cause_ = return_cause::link_end;
    /// How many messages it has kept from the application since its end began.
    std::size_t dropped_unseen_ = 0;
    /// The earliest deadline of a pending stop.
    io::clock_time end_due_ = io::clock_time::max();
    /// The body bytes that the connection had received when the timer was set.
    std::uint64_t received_before_ = 0;
    io::timer timer_{[this] { on_timer(); }};
    io::timer handler_poll_{[this] { on_handler_poll(); }};
    std::atomic<bool> does_stop_block_handler_{false};
    /// Kept from reattach_beside() until the next attach or the end.
    client::receiver stand_in_;
};

}  // namespace sluice::client::detail
