// Asks RabbitMQ or the embedded broker about a queue.
#pragma once

#include <sluice/client/connection.hpp>
#include <sluice/rabbitmq/topology.hpp>

#include <cstdint>
#include <optional>
#include <string>

namespace sluice::tools {

bool is_sluice_node(client::remote_open const& broker) noexcept;

struct node_reply {
    std::int64_t status = 0;  ///< as in HTTP
    std::string description{};
    value body{};
};

/// Sends one request to the embedded broker's `$management`.
/// @throws boost::system::system_error if no reply arrives
node_reply ask_node(client::connection const& on, std::string const& operation,
                    std::string const& queue, client::milliseconds timeout = {});

/// The number at `key` of a map in a reply; 0 if there is none.
std::uint64_t number_in(value const& map, std::string_view key);

/// Nothing if the broker is not RabbitMQ 4, or `address` is not that of a queue.
/// @throws boost::system::system_error
std::optional<rabbitmq::queue_info> get_rabbitmq_queue(client::connection const& on,
                                                       std::string const& address,
                                                       client::milliseconds timeout);

/// RabbitMQ 4.2 reports no messages and no consumers for a quorum queue whose leader does not
/// answer within 250 ms. In that case this attaches a receiver without credit, and asks again: a
/// reply that counts the receiver is the leader's.
/// @returns `queue` with confirmed counts @throws std::runtime_error if they stay unknown
rabbitmq::queue_info confirm_counts(client::connection const& on, rabbitmq::queue_info queue,
                                    client::milliseconds timeout);

/// The following wait two seconds for each step. They return nothing if the broker is of another
/// kind, refuses or does not answer.
std::optional<rabbitmq::queue_info> find_rabbitmq_queue(client::connection const& on,
                                                        std::string const& address);
std::optional<node_reply> find_node_queue(client::connection const& on, std::string const& address);
/// The messages that no consumer holds, on either broker. Nothing for a stream, whose count lags.
std::optional<std::uint64_t> ready_messages(client::connection const& on,
                                            std::string const& address);

}  // namespace sluice::tools
