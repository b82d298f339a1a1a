// A small broker for simulations. It resumes links [2.6.13] and coordinates transactions [4].
#pragma once

#include "broker_coordinator.hpp"
#include "broker_message.hpp"
#include "broker_socket.hpp"

#include <deque>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace sluice::prop {

/// Serves its clients only inside step(). An address is a queue unless a link calls it a topic. The
/// body of a message starts with its number.
class simulated_broker {
public:
    using numbers = std::multiset<std::size_t>;
    /// Every attach for this address is refused.
    static constexpr char const* forbidden_address = "forbidden";

    explicit simulated_broker(unsigned seed, broker_manners manners = {})
        : random_{seed}, manners_{std::move(manners)}
    {
    }

    /// A delivery tag or transaction id as the key of a map.
    static std::string key_of(bytes_view id);

    void enqueue(std::string const& queue_name, std::size_t number, std::string const& body);
    /// The body is a data section of `size` bytes: the number, and then dots.
    void enqueue(std::string const& queue_name, std::size_t number, std::size_t size);
    /// Connections are numbered from 0.
    void accept(std::unique_ptr<net::byte_stream> stream);
    /// Rolls back open transactions and remembers unsettled deliveries.
    void disconnect();
    /// Drops the connection, empties every queue, and has other manners from now on.
    void fail_over(std::size_t connection, broker_manners manners);
    /// Puts a message that the broker has had into a queue again.
    void requeue(std::string const& queue_name, std::size_t number)
    {
        queues_[queue_name].ready.insert(number);
    }
    void step(engine::time_point now);

    /// A client's message of that number gets this encoded outcome, and is not stored.
    void refuse_message(std::size_t number, bytes outcome)
    {
        refusals_[number] = std::move(outcome);
    }
    /// The connection is not served until then.
    void stall(std::size_t connection, engine::time_point until);
    void close_connection(std::size_t connection, amqp_error const& why);
    broker_coordinator& transactions_of(std::size_t connection);
    /// Closes that of one open transaction.
    void close_control_link(std::size_t connection);

    // These do nothing unless the connection has an attached link of that name.
    void detach(std::size_t connection, std::string const& link, amqp_error const& why);
    void end_session_of(std::size_t connection, std::string const& link, amqp_error const& why);
    /// Takes a sender's credit back, and grants none until then.
    void withhold_credit(std::size_t connection, std::string const& link, engine::time_point until);
    /// The receiver's next message is aborted, and then sent again.
    void abort_next_delivery(std::size_t connection, std::string const& link);

    /// It confirms the unsubscribe of that link, but keeps the subscription, as Artemis can.
    void keep_subscription(std::string const& link) { queues_[link].is_undeletable = true; }

    bool has_subscription(std::string const& link) const;
    /// When a drain of that link has last met an empty queue.
    std::optional<engine::time_point> found_empty(std::string const& link) const;
    std::size_t open_transactions() const;
    numbers const& stored(std::string const& queue_name) { return queues_[queue_name].stored; }
    numbers const& consumed(std::string const& queue_name) { return queues_[queue_name].consumed; }
    /// Messages that no receiver has.
    std::size_t ready(std::string const& queue_name) { return queues_[queue_name].ready.size(); }
    broker_history const& history() const noexcept { return history_; }

private:
    using queue = broker_queue;
    struct attachment {
        engine::link* link = nullptr;
        std::string address{};
        std::string queue_name{};
        bool is_durable = false;
        std::vector<std::string> tags{};
        std::uint32_t credit = 0;
        std::optional<engine::time_point> withholds_until{};
        std::map<engine::incoming_delivery const*, bytes> outcomes{};  // other than `accepted`
        bool aborts_next = false;
        bool is_stalled = false;
        bool is_busy = false;  // with a message, until `due`
        std::chrono::microseconds due{};
        engine::time_point finished_in{-1};  // the step of its last message
    };
    struct client {
        broker_coordinator transactions;
        std::unique_ptr<broker_socket> socket{};
        std::unique_ptr<engine::connection> engine{};
        std::vector<attachment> links{};
        std::multimap<engine::session const*, taken_message> locked{};  // until the session ends
        engine::time_point stalled_until{};
        bool has_timed_out = false;  // Its output may never drain.
    };

    void serve(client& c);
    void disconnect(client& c);
    void before_ending(client& c, broker_socket::ending what) const;
    void handle_events(client& c);
    void on_event(client& c, engine::event const& e);
    void on_attach(client& c, engine::link& link);
    void answer_lookup(engine::link& link) const;
    void on_detach(client& c, engine::link const& link, bool locks = false);
    void on_session_end(client& c, engine::session const& session);
    static attachment* find(client& c, engine::link const& link);
    attachment* find(std::size_t connection, std::string const& name);
    queue& queue_of(client& c, engine::link const& link);
    void attach_receiver(client& c, engine::receiver& link);
    void attach_sender(client& c, engine::sender& link);
    void on_delivery(client& c, engine::incoming_delivery& d);
    void apply_outcome(client& c, engine::link const& on, queue& from, std::string const& tag,
                       raw_value state, bool is_settled = true) const;
    static void settle_discharged(client& c, attachment const& at);
    void apply_early_outcome(client& c, attachment const& at);
    bool finishes_message(attachment& at);
    void accept_some(attachment& at);
    void send_ready(client& c);
    bool send_next(attachment& at);
    void overrun_window(client& c, attachment const& at);
    void answer_drain(attachment const& at);

    std::mt19937 random_;
    broker_manners manners_;
    engine::time_point now_{};
    engine::time_point previous_step_{};
    std::map<std::size_t, stored_message> messages_;
    std::map<std::string, queue> queues_;
    std::map<std::size_t, bytes> refusals_;
    std::map<std::string, engine::time_point> found_empty_;  // by link
    std::deque<aborting_source> aborted_;
    broker_history history_;
    std::deque<client> clients_;
};

}  // namespace sluice::prop
