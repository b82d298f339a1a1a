// One client's connection to `sluice probe --listen`: a legal broker that keeps changing its terms.
#pragma once

#include "tools/probe/client_verdict.hpp"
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
    /// Beyond this, messages that were sent on earlier credit are rejected.
    static constexpr std::size_t overflow_bytes_max = 8 * bytes_max;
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
                     queue_store& store, std::uint64_t seed, bool zero_ids);
    ~demanding_broker();
    demanding_broker(demanding_broker const&) = delete;
    demanding_broker& operator=(demanding_broker const&) = delete;

    /// Exchanges frames without blocking. @returns whether any were exchanged
    bool turn();
    audited_wire& wire() noexcept { return wire_; }
    /// What the auditor found, and how the client's links, sessions and connection ended.
    outcome judged() const;
    /// "frame=512 window=3 id=4294967295 count=0 credit=tight"
    std::string settings() const;
    /// Whether an id or delivery-count has started just below a wrap.
    bool has_high_ids() const noexcept { return has_high_ids_; }

    /// Three steps tell an idle client from one that hangs, when the probe stops. The first grants
    /// more credit. @returns false, and does nothing, unless the client is silent
    bool offer_credit();
    void close();
    void judge_silence();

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
    void on_begin(engine::session& s);
    void on_ended(std::string_view what, amqp_error const& why, bool by_peer);
    bool generous() const noexcept;
    std::uint32_t first_id();
    void forget(engine::link& l);
    void deliver(engine::sender& to, route& r);
    void grant(engine::receiver& from, route& r);
    void requeue(route const& r, bytes message);
    void release(bytes const& message) noexcept;

    dice dice_;
    bool starts_generous_;
    bool zero_ids_;
    bool has_high_ids_ = false;
    std::map<std::string_view, std::uint32_t> settings_;  // of the latest session and sender
    queue_store& store_;
    std::map<engine::link*, route> routes_;
    std::vector<engine::link*> order_;  // of attaching, so that a seed decides the same each time
    std::map<engine::outgoing_delivery const*, std::uint64_t> numbers_;
    std::uint64_t next_number_ = 0;
    std::uint64_t messages_ = 0;
    std::uint64_t received_ = 0;
    probe_clock::time_point last_frame_ = probe_clock::now();
    double longest_pause_seconds_ = 0;
    std::optional<client_silence> silence_;
    bool closing_ = false;
    outcome ending_;
    audited_wire wire_;
};

}  // namespace sluice::tools::probe
