// A connection of the node: SASL, open, sessions, and the links that it owns.
#pragma once

#include "io/buffer_watch.hpp"
#include "io/sasl_acceptor.hpp"
#include "node/connection_metadata.hpp"
#include "node/engine_stream.hpp"
#include "node/late_outcomes.hpp"
#include "node/node_link.hpp"

#include <map>
#include <memory>
#include <set>
#include <vector>

namespace sluice::node::detail {

class node_core;
class reply_link;

class peer final : public engine_stream {
public:
    peer(node_core& core, std::shared_ptr<io::io_thread> thread);
    ~peer() override;

    /// @param time_left for the peer's open
    void begin(std::unique_ptr<net::byte_stream> stream, io::clock_time time_left);

    node_core& core() const noexcept { return core_; }
    std::uint64_t id() const noexcept { return id_; }
    late_outcomes& late() noexcept { return late_; }
    std::string const& container_id() const noexcept { return container_id_; }
    /// Whom SASL has shown it to be; empty if nobody in particular.
    std::string const& user() const noexcept { return user_; }
    /// @pre the peer has opened
    std::shared_ptr<publisher const> const& identity() const noexcept { return identity_; }
    /// For the log: "user 'ada' at 127.0.0.1:50123".
    std::string description() const;
    bool may(net::access what, std::string_view address) const;
    bool may_any(net::access what) const;
    /// Why it may not, or an empty error.
    amqp_error denied(net::access what, std::string_view address) const;
    /// The node's users have changed: what is no longer allowed ends.
    void recheck();
    /// Something was queued for it: it writes as soon as the others of this moment are done.
    void touch();
    /// `l` is told once more octets are out.
    void call_when_written(node_link& l);
    /// Calls its on_events_done() once what has come in is known. @returns false if it is already
    bool call_after_events(node_link& l);
    /// Calls retry() on its links after the next events. It does not cause a turn.
    void retry_later() noexcept { retry_due_ = true; }
    bool has_unread(bytes const& txn_id) const;
    /// Keeps `made`, which is the owner's side of `l`, until the link is over.
    void add(engine::link& l, std::unique_ptr<node_link> made);
    /// The link is over for the node, whatever the engine still has to say of it.
    void end_link(engine::link& l, ending how);
    /// Ends the connection, telling why, at once or after what is in flight.
    void close(std::string_view condition, std::string text);
    void close(amqp_error why);
    /// It ran out of memory, and may have lost a frame.
    bool abandoned() const noexcept { return abandoned_; }
    /// A peer that has sent its close may read only ours, so that repeats the error.
    void on_message_lost(amqp_error const& why);
    /// Dooms the transaction that `state` names, if any.
    void doom(raw_value state, std::string const& why);
    /// The error for work in a transaction that is not open.
    amqp_error not_open(bytes const& txn_id) const;
    /// Takes memory that was freed without an event out of the node's totals.
    void update_accounts();
    void add_reply_link(std::string const& address, reply_link& l);
    void remove_reply_link(std::string const& address, reply_link const& l) noexcept;
    /// Sends a reply to a link of this connection, or to a queue. @returns why not
    amqp_error reply(std::string const& to, bytes octets);
    /// Why a reply to it would have nowhere to go, or an empty error.
    amqp_error cannot_reply(std::string const& to) const;
    std::size_t links() const noexcept { return links_.size(); }
    void before_discharge(class transaction& t, bytes const& id)
    {
        for (auto const& l : links_) l->before_discharge(t, id);
    }
    void after_discharge(transaction const& t, bool committed)
    {
        for (auto const& l : links_) l->after_discharge(t, committed);
    }
    /// For one more delivery without an answer; who is told no is called when there is again.
    bool has_room() noexcept;
    void count_unsettled(int change) noexcept { unsettled_ += static_cast<std::size_t>(change); }

    bool due = false;  // in the core's list of those to run
    /// Declared and not discharged, including those that timed out.
    std::set<bytes> transactions{};
    std::size_t replies = 0;  // of all its ports: the peer has not taken them yet
    std::size_t reply_octets = 0;

private:
    void on_event(engine::event const& e) override;
    void on_stray(engine::stray_frame const& frame) override;
    void on_written() override;
    void on_events_done() override;
    io::clock_time on_turn_end() override;
    void on_gone() override;
    void on_out_of_memory() override;

    void on_sasl(engine::event_kind kind);
    void on_open();
    /// Closes the connection if they are none.
    bool are_fields(raw_value properties, char const* whose);
    void on_session(engine::session& s);
    void end_session(engine::session& s, ending how);
    void watch_buffers();
    void on_link(engine::link& l);
    void report_failure(std::error_code code);
    void on_closed();
    void on_metadata_exceeded();

    node_core& core_;
    std::uint64_t id_;
    connection_metadata metadata_;
    late_outcomes late_;
    amqp_error unreported_;  // of a lost message, until the input at hand is handled
    bool abandoned_ = false;
    bool retry_due_ = false;
    bool closed_here_ = false;
    std::string address_;
    std::shared_ptr<publisher const> identity_;
    std::unique_ptr<io::sasl_acceptor> login_;  // until the peer's open
    std::string user_;
    std::string container_id_;
    std::vector<std::unique_ptr<node_link>> links_;
    std::map<std::string, reply_link*> reply_links_;  // by their targets' addresses
    std::vector<node_link*> waiting_;                 // for room
    std::vector<node_link*> after_events_;            // null: called already, or ended
    io::buffer_watch buffers_;
    std::size_t unsettled_ = 0;  // deliveries at its consumers
    bool starved_ = false;       // by too many of them
};

}  // namespace sluice::node::detail
