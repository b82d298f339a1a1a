// Decides whether a receiver's open waits for another receiver, and reports how far its end is.
#pragma once

#include "client/state/io_names.hpp"
#include "client/state/open_patience.hpp"
#include "client/state/receiver_stage.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/options.hpp>

namespace sluice::client::detail {

class link_core;
class transaction_posts;

/// What a receiver_place needs beyond its link_core. Strand only.
class ending_receiver {
public:
    /// Whether the application has given every delivery its outcome.
    virtual bool all_have_outcomes() = 0;
    /// The transactions in which it has settled, until they are over.
    virtual std::span<std::shared_ptr<transaction_posts> const> transactions() = 0;

protected:
    ~ending_receiver() = default;
};

/// One receiver in its container's link_order, which has the table of waits. It names what the
/// receiver needs and holds, limits its wait, and keeps later sends behind its attach.
/// Strand only, unless stated otherwise.
class receiver_place final : public order_member {
public:
    receiver_place(link_core& link, ending_receiver& receiver, receiver_options const& asked,
                   receiver_stop const& stop)
        : link_{link}, receiver_{receiver}, asked_{asked}, stop_{stop}
    {
    }

    // ---- before the attach

    /// @returns false if the link has ended or must wait; a later call attaches
    bool ask_to_attach();
    /// A send waits behind it, and fails at `deadline`.
    void on_send_held(clock_time deadline);
    /// A commit waits for such a send.
    void on_commit_held();

    // ---- from the attach on

    bool is_admitted() const noexcept { return standing_ == standing::admitted; }
    /// The connection has written frames, possibly this link's attach or detach.
    void on_write();
    void hold_source(terminus const& granted);
    /// Any thread: the application has asked for the end.
    void announce_end() noexcept;
    /// Corrects announce_end() if the link stays for a delivery or a transaction of the
    /// application.
    void publish_stage();
    bool has_settled_in(transaction_posts const& which) const;
    void leave();

private:
    enum class standing : std::uint8_t { outside, waiting, admitted };

    void wake() override;
    void displace() override;

    std::shared_ptr<receiver_place> self();
    order_id id() const noexcept;
    order_request request(bool is_exclusive);
    void limit_wait();
    void resume();
    void hold_sends(bool holds);
    void await_write();
    bool has_written_detach();
    end_obstacle find_obstacle();
    bool ends_after_discharge() const;
    bool ends_after_settlement() const;
    end_obstacle await_settlement();

    link_core& link_;
    ending_receiver& receiver_;
    receiver_options const& asked_;
    receiver_stop const& stop_;
    standing standing_ = standing::outside;
    bool is_patient_ = true;
    bool blocks_commit_ = false;
    bool awaits_write_ = false;
    open_patience patience_;
    std::uint64_t hold_ = 0;  // see connection_order::hold_sends()
    clock_time settlement_due_ = clock_time::max();
    io::timer patience_timer_{[this] {
        is_patient_ = false;
        resume();
    }};
    io::timer settlement_timer_{[this] { publish_stage(); }};
};

}  // namespace sluice::client::detail
