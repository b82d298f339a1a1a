// One client's connection to `sluice probe --listen`: a legal broker that keeps changing its terms.
#pragma once

#include "tools/probe/script.hpp"
#include "tools/probe/wire.hpp"

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

namespace sluice::tools::probe {

/// In-memory queues that all connections share.
struct queue_store {
    /// Beyond this, senders get no credit.
    static constexpr std::size_t bytes_max = 64U << 20;
    static constexpr std::size_t bytes_per_message = 128;
    static constexpr std::size_t queues_max = 10'000;

    std::map<std::string, std::deque<bytes>> queues;
    std::size_t bytes_held = 0;
    std::uint64_t temporary_count = 0;
};

class demanding_broker {
public:
    static constexpr std::uint64_t message_size_max = 16U << 20;

    demanding_broker(boost::asio::io_context& io, std::unique_ptr<net::byte_stream> stream,
                     queue_store& store, std::uint64_t seed);
    ~demanding_broker();
    demanding_broker(demanding_broker const&) = delete;
    demanding_broker& operator=(demanding_broker const&) = delete;

    /// Exchanges frames without blocking. @returns whether any were exchanged
    bool turn();
    audited_wire& wire() noexcept { return wire_; }
    /// What the auditor found, and whether the client refused legal frames.
    outcome judged() const;
    std::uint64_t messages() const noexcept { return messages_; }

private:
    struct route {
        std::string address;
        bool owns_queue = false;
        std::map<std::uint64_t, bytes> unsettled{};  // sent to the client, by number
        probe_clock::time_point paused_until{};      // of a drain
    };

    engine::connection_options some_options();
    void on_event(engine::event const& e);
    void on_attach(engine::link& l);
    void on_message(engine::receiver& from, engine::incoming_delivery& d);
    void on_outcome(engine::event const& e);
    void on_ended(std::string_view what, amqp_error const& why);
    void forget(engine::link& l);
    void deliver(engine::sender& to, route& r);
    void grant(engine::receiver& from, route& r);
    void requeue(route const& r, bytes message);
    void release(bytes const& message) noexcept;

    dice dice_;
    queue_store& store_;
    std::map<engine::link*, route> routes_;
    std::vector<engine::link*> order_;  // of attaching, so that a seed decides the same each time
    std::map<engine::outgoing_delivery const*, std::uint64_t> numbers_;
    std::uint64_t next_number_ = 0;
    std::uint64_t messages_ = 0;
    std::optional<fault> refusal_;
    audited_wire wire_;
};

}  // namespace sluice::tools::probe
