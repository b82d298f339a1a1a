// Carries out a receiver's stop.
#pragma once

#include "client/driver/order/receiver_place.hpp"
#include "client/state/link_end.hpp"
#include "client/state/receiver_stop.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/options.hpp>

namespace sluice::client::detail {

/// Passes a receiver's events to its receiver_stop, and owns its receiver_place. Strand only.
class receiver_end {
public:
    receiver_end(link_core& link, ending_receiver& receiver, receiver_options const& asked)
        : link_{link}, receiver_{receiver}, asked_{asked}
    {
    }

    /// Any thread.
    receiver_place& place() noexcept { return place_; }
    void on_attached();
    receiver_options const& asked() const noexcept { return asked_; }
    std::string const& asked_source() const noexcept { return asked_.source.address; }
    /// See is_plain_subscription().
    bool owns_source() const noexcept { return owns_source_; }
    bool is_stopping() const noexcept { return stop_.is_stopping(); }
    bool is_confirmed() const noexcept { return stop_.is_confirmed(); }
    /// See end_facts::awaits_commit.
    bool must_await_commit() const { return receiver_.has_accept_behind_commit(); }
    /// Whether its end has begun, and waits for that reason.
    bool awaits_commit() const noexcept { return awaits_commit_; }
    void on_transaction_over();
    /// Whether the stop is a drain, whose end then counts as the echo.
    bool drains() const;
    bool has_begun() const noexcept { return stop_.state() != stop_state::running; }
    bool has_stopped() const noexcept { return stop_.has_stopped(); }
    /// The link has carried out everything in `plan` but the stop.
    void after(end_plan const& plan);
    void on(stop_event event);
    /// A close or stop fails after `timeout`.
    void expect_end_within(milliseconds timeout) noexcept;
    /// The engine's link is gone, or will not be made for now.
    void leave();

private:
    milliseconds drain_limit() const noexcept;
    void on_timer();

    link_core& link_;
    ending_receiver& receiver_;
    receiver_options const& asked_;
    receiver_stop stop_;
    receiver_place place_{link_, receiver_, asked_, stop_};
    bool owns_source_ = false;
    bool awaits_commit_ = false;
    io::clock_time end_due_ = io::clock_time::max();
    std::uint64_t received_before_ = 0;  // by the connection, when the timer was set
    io::timer timer_{[this] { on_timer(); }};
};

}  // namespace sluice::client::detail
