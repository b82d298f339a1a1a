// A small broker for simulations. It resumes links [2.6.13] and coordinates transactions [4].
#pragma once

#include <sluice/engine/connection.hpp>
#include <sluice/net/byte_stream.hpp>

#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace sluice::prop {

/// Serves one client, and only inside step(). Each link name is a queue. The body of a message
/// starts with its number.
class simulated_broker {
public:
    using numbers = std::multiset<std::size_t>;
    struct record {
        std::set<std::string> committed;  ///< transaction ids
        int resumed_by_client = 0;
        int resumed_by_broker = 0;
    };

    explicit simulated_broker(unsigned seed) : random_{seed} {}

    /// A delivery tag or transaction id as the key of a map.
    static std::string key_of(bytes_view id);

    void enqueue(std::string const& queue_name, std::size_t number, std::string const& body);
    /// Replaces the current connection.
    void accept(std::unique_ptr<net::byte_stream> stream);
    /// Rolls back open transactions and remembers unsettled deliveries.
    void disconnect();
    void step(engine::time_point now);

    numbers const& stored(std::string const& queue_name) { return queues_[queue_name].stored; }
    numbers const& consumed(std::string const& queue_name) { return queues_[queue_name].consumed; }
    record const& history() const noexcept { return history_; }

private:
    struct queue {
        std::map<std::size_t, bytes> encodings;
        std::set<std::size_t> ready;
        std::map<std::string, std::size_t> unsettled_out;  // by tag
        std::map<std::string, bool> unsettled_in;          // by tag: whether it has its outcome
        std::vector<std::string> to_resume;                // tags
        numbers stored;
        numbers consumed;
    };
    struct transaction {
        engine::link const* controller = nullptr;
        std::vector<std::pair<queue*, std::size_t>> posted{};
        std::vector<std::pair<queue*, std::size_t>> retired{};
    };

    bool read(engine::time_point now);
    void write(engine::time_point now);
    void on_event(engine::event const& e);
    void attach_receiver(engine::receiver& link);
    void attach_sender(engine::sender& link);
    void on_delivery(engine::incoming_delivery& d);
    delivery_state control(engine::incoming_delivery const& d);
    void apply_outcome(queue& from, std::string const& tag, raw_value state);
    void end_transaction(std::string id, bool commit);
    void accept_some(engine::receiver& link);
    void send_ready(engine::sender& link);

    std::mt19937 random_;
    std::unique_ptr<net::byte_stream> stream_;
    std::unique_ptr<engine::connection> engine_;
    bytes output_;
    std::vector<engine::link*> links_;
    std::map<std::string, queue> queues_;
    std::map<std::string, transaction> transactions_;
    unsigned last_id_ = 0;  // of tags and transactions
    record history_;
};

}  // namespace sluice::prop
