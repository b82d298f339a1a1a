// A link that brings messages in: to one queue, or to wherever each message says.
#pragma once

#include "node/address_space.hpp"
#include "node/node_link.hpp"
#include "node/producer_credit.hpp"
#include "node/suspended.hpp"

#include <list>
#include <map>
#include <optional>
#include <set>

namespace sluice::node::detail {

class producer final : public node_link, public destination_writer {
public:
    struct settings {
        bool can_reject = true;  ///< the sender knows the outcome `rejected`
        bool can_release = true;
        address_kind kind = address_kind::unspecified;
        terminus end{};
    };
    /// @param to null: each message names its queue (the anonymous terminus)
    producer(peer& p, engine::receiver& r, std::shared_ptr<destination> to, settings how);
    ~producer() override;

    /// Tags of an earlier link of this name that were accepted and not settled: they are here
    /// already.
    void resume(std::set<bytes> accepted) noexcept { accepted_ = std::move(accepted); }

    /// Whether its destination grants its credit. Otherwise the engine renews it.
    bool is_withheld() const noexcept { return to_ && to_->withholds(); }
    /// For waiting messages, which can outlive their link. It points to null from then on.
    std::shared_ptr<producer*> reference();
    /// A message of this link enters or leaves a waiting line. @returns the number of its wait
    std::uint64_t begin_wait(std::size_t size) noexcept;
    void end_wait(std::size_t size) noexcept;
    /// Whether the message of this wait still has no outcome; see hold_outcome().
    bool holds_outcome(std::uint64_t wait) const noexcept { return held_.contains(wait); }
    /// Gives it that outcome, if so. @param why it was dropped, or empty
    void release_outcome(std::uint64_t wait, amqp_error const& why);
    /// Accepts the messages whose outcome is due by then, although they still wait.
    void release_outcomes(clock_time until);

    // node_link
    void on_event(engine::event const& e) override;
    void retry() override;
    bool has_unread(bytes const& txn_id) const override;
    void on_stopping() override;
    void before_discharge(transaction& in, bytes const& id) override;
    void on_ended(ending how) override;
    bool allowed() const override;

    // destination_writer
    std::uint32_t promised() const override;
    std::size_t message_size() const noexcept override;
    bool can_post_to(transaction const& txn) const noexcept override;
    void grant(std::uint32_t more) override;
    void take_back(bool overdue) override;
    void on_removed() override;

private:
    bool keeps_reading() const noexcept;
    void take(engine::incoming_delivery& d);
    void take_remaining();
    bool hold_outcome(engine::incoming_delivery& d) noexcept;
    void stop_sender() noexcept;
    void limit_window() noexcept;
    /// Accepts the delivery if `why` is empty, and refuses it otherwise.
    void answer(engine::incoming_delivery& d, amqp_error const& why);
    void accept(engine::incoming_delivery& d);
    amqp_error store(engine::incoming_delivery& d, transaction* in);
    void give_up(engine::incoming_delivery& d, amqp_error why);
    void refuse(engine::incoming_delivery& d, amqp_error why, bytes_view txn_id);

    engine::receiver& receiver_;
    std::shared_ptr<destination> to_;
    settings how_;
    std::optional<producer_credit> adaptive_;
    std::optional<sequence_number> final_limit_;  // of its credit, once the node is stopping
    bytes presettled_in_;                         // the transaction of the latest settled transfer
    std::size_t message_size_ = 0;                // a maximum that decays
    std::optional<sequence_number> taken_back_at_;  // the delivery-count at the last take_back()
    std::shared_ptr<producer*> reference_;
    std::uint32_t waiting_ = 0;  // its messages in waiting lines
    std::size_t waiting_bytes_ = 0;
    std::uint64_t waits_ = 0;  // in all
    struct held_outcome {
        engine::incoming_delivery* delivery;
        clock_time due;
    };
    std::map<std::uint64_t, held_outcome> held_;  // by the number of the wait
    // Deliveries behind those. They stay in the engine, which in time closes the session's window.
    std::list<engine::incoming_delivery*> unread_;
    bool added_ = false;
    std::set<bytes> accepted_;  // in mode second: not settled by the sender yet
};

}  // namespace sluice::node::detail
