// Carries out a receiver's stop, and keeps its attach in order with the ends of other receivers.
#pragma once

#include "client/state/link_end.hpp"
#include "client/state/link_order.hpp"
#include "client/state/open_patience.hpp"
#include "client/state/receiver_stop.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/options.hpp>

namespace sluice::client::detail {

class receiver_core;

/// Passes a receiver's events to its receiver_stop and to the container's link_order. Strand only,
/// unless stated otherwise.
class receiver_end {
public:
    receiver_end(receiver_core& link, receiver_options const& asked) : link_{link}, asked_{asked} {}

    /// Any thread: the application has asked for the end.
    void announce() noexcept;

    /// @returns false if the link has to wait. It is then told to attach, or to back off.
    bool may_attach();
    /// What the link has waited for is over.
    void resume();
    /// The connection has written frames, possibly this link's attach or detach.
    void on_write();
    void on_attached();
    /// A send waits behind it, and fails at `deadline`.
    void on_send_held(io::clock_time deadline);
    /// A commit waits for such a send.
    void on_commit_held();

    receiver_options const& asked() const noexcept { return asked_; }
    std::string const& asked_source() const noexcept { return asked_.source.address; }
    /// See is_plain_subscription().
    bool owns_source() const noexcept { return owns_source_; }
    bool is_stopping() const noexcept { return stop_.is_stopping(); }
    /// Whether the stop is a drain, whose end then counts as the echo.
    bool drains() const;
    bool has_begun() const noexcept { return stop_.state() != stop_state::running; }
    /// The link has carried out everything in `plan` but the stop.
    void after(end_plan const& plan);
    void on(stop_event event);
    /// A close or stop fails after `timeout`.
    void expect_end_within(milliseconds timeout) noexcept;
    /// Corrects announce() if the link stays for a delivery or a transaction of the application.
    void publish_stage();
    /// The engine's link is gone, or will not be made for now.
    void leave();

private:
    enum class standing : std::uint8_t { outside, waiting, admitted };

    order_id id() const noexcept;
    order_request request(bool is_exclusive) const;
    void hold_sends(bool holds);
    void await_write();
    bool has_written_detach();
    void limit_wait();
    bool ends_after_discharge() const noexcept;
    bool ends_after_settlement() const;
    order_stage await_settlement();
    milliseconds drain_limit() const noexcept;
    void on_timer();

    receiver_core& link_;
    receiver_options const& asked_;
    receiver_stop stop_;
    standing standing_ = standing::outside;
    bool is_patient_ = true;
    bool blocks_commit_ = false;
    bool awaits_write_ = false;
    open_patience patience_;
    std::uint64_t hold_ = 0;  // see connection_order::hold_sends()
    bool owns_source_ = false;
    io::clock_time end_due_ = io::clock_time::max();
    io::clock_time settlement_due_ = io::clock_time::max();
    std::uint64_t received_before_ = 0;        // by the connection, when the timer was set
    io::timer timer_{[this] { on_timer(); }};  // for the stop, or for the wait before the attach
};

}  // namespace sluice::client::detail
