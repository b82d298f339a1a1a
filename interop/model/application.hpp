// An application of the public client, which the state-machine test drives step by step.
#pragma once

#include "attach_watch.hpp"
#include "broker.hpp"
#include "message_ledger.hpp"
#include "support/chaos_proxy.hpp"

#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace sluice::test::broker_model {

/// The options of one case. All are legal.
struct settings {
    std::optional<std::uint32_t> incoming_window{};
    std::uint32_t max_frame_size = 65536;
    std::uint32_t outgoing_frame_max = 65536;
    std::uint32_t first_id = 0;
    std::size_t buffered_bytes_max = 8u << 20;
    std::uint32_t credit_window = 100;
    bool reconnect = false;
    bool durable = false;  ///< of the messages
};

struct queues {
    std::string main;
    std::string bystander;  ///< for two links that no step disturbs
};

enum class send_mode { plain, presettled, cancelled, timed_out };
enum class stream_end { finish, abort, destroy };
enum class settlement { accept, release, modify, reject, drop, forward };
enum class credit_change { window, set, add, echo };

/// One session with a sender and a receiver on each queue. A step throws if it breaks the model or
/// does not complete. Completions run on the caller's thread, while a step waits.
class application {
public:
    application(broker const& peer, queues on, settings const& options);
    application(application const&) = delete;
    application& operator=(application const&) = delete;
    ~application();

    void send(std::size_t size, send_mode mode);
    /// Writes the first half of a message. Later sends wait behind it.
    void begin_stream(std::size_t size);
    void end_stream(stream_end how);
    /// Sends a message and accepts a held one in a transaction. @pre no stream is open
    void transact(std::size_t size, bool commit);

    /// Receives and holds a message, if one is due.
    void receive();
    /// Settles the oldest held delivery, after a receive() if none is held.
    void settle(settlement how);
    void change_credit(credit_change how, std::uint32_t amount);
    void drain(std::uint32_t added_credit);
    /// Replaces the receiver with a consumer until all that is due has been handled.
    /// @param failures how many of the first tries throw. @pre no stream is open
    void consume(std::size_t concurrency, std::uint32_t failures);

    void open_refused(bool receiver);
    void use_deleted_queue();
    /// @param half_open the broker learns of it only later. @pre `reconnect`
    void cut(bool half_open);
    /// @pre `reconnect` and `durable`
    void restart_broker();
    /// These three need all streams to have ended.
    void reopen_sender();
    void reopen_receiver(bool graceful);
    void reopen_connection();

    /// Receives all that is due, closes the connection and checks the auditor's findings.
    void finish();

private:
    struct held_delivery {
        client::delivery delivery;
        message_ledger::number number = 0;
    };
    struct open_stream {
        client::body_stream body;
        message_ledger::number number = 0;
        bytes rest;
    };

    void connect();
    void close();
    client::session begin_session() const;
    void open_receiver();
    void end_receiver(std::function<void()> const& how);
    void wait_until(std::string const& what, std::function<bool()> const& holds);
    bool may_reconnect_again();
    void await_recovery();
    void lose_connection(std::function<void()> const& cause);
    void start_send(message_ledger::number n, message const& m, send_mode mode);
    void on_send_result(message_ledger::number n, send_mode mode, std::error_code code,
                        client::outcome const& outcome);
    std::string describe(std::error_code code) const;
    void await_sends();
    void probe_sender();
    /// @returns whether a delivery was there
    bool try_hold();
    void forget_held();

    broker const& peer_;
    queues const queues_;
    settings const settings_;
    message_ledger ledger_{unique_name(), settings_.durable};
    boost::asio::io_context completions_;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{
        completions_.get_executor()};
    std::deque<boost::asio::cancellation_signal> signals_;
    std::mutex mutex_;  // of the next two
    std::uint64_t findings_seen_ = 0;
    std::vector<std::string> findings_;  // against Sluice
    std::optional<chaos_proxy> proxy_;
    std::shared_ptr<attach_watch> attaches_;  // only where may_reconnect_again() needs it
    bool recovering_ = false;
    client::container container_{quiet()};

    client::connection connection_;
    client::session session_;
    client::session receiver_session_;  // only on RabbitMQ 3
    client::sender to_;
    client::receiver from_;
    client::sender bystander_to_;
    client::receiver bystander_from_;
    std::uint32_t credit_window_ = 0;  // 0: manual credit
    std::size_t pending_sends_ = 0;
    bool draining_ = false;
    std::optional<open_stream> stream_;
    std::deque<held_delivery> held_;
};

}  // namespace sluice::test::broker_model
