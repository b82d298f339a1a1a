// Warnings about broker behaviour that loses messages, and causes that brokers do not state.
#pragma once

#include "tools/common/delivery_time_trial.hpp"

#include <sluice/client/connection.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace sluice::tools {

/// RabbitMQ delivers the `CC` header of AMQP 0-9-1 as this annotation, and routes by it again.
inline constexpr std::string_view cc_annotation = "x-cc";

/// Whether `address` is a queue, and cc_annotation would send copies to other queues.
bool copies_to_other_queues(client::remote_open const& broker, std::string const& address);

/// Artemis decompresses a Core producer's message for an AMQP receiver, but leaves this property.
inline constexpr std::string_view compression_property = "_AMQ_LARGE_COMPRESSED";

/// Whether its consumers would try to decompress a message that has compression_property.
bool has_core_consumers(client::remote_open const& broker);

/// Whether `address` has the form ADDRESS::QUEUE, and the broker reads it that way.
bool is_qualified_queue(client::remote_open const& broker, std::string const& address);

/// Whether it can be a node of a cluster that forwards messages to the nodes with consumers.
bool may_forward_to_consumers(client::remote_open const& broker);

/// Whether it may send more than was requested if it gets credit while messages are in flight.
bool miscounts_credit_in_flight(client::remote_open const& broker);

bool is_rabbitmq(client::remote_open const& broker);

/// The virtual host that `hostname` in an open frame selects. It is empty if the broker has none,
/// and unset if the broker is unknown.
std::optional<std::string_view> virtual_host_for(client::remote_open const& broker,
                                                 std::string_view hostname);

/// Whether its queues may reject a message because that has a delivery time.
bool may_refuse_delivery_time(client::remote_open const& broker);

/// What the end of a send tells about that.
delivery_time_trial::result trial_result(client::error_code code, client::outcome const& o);

/// Whether it is known to deliver a message only when all of it has arrived.
bool stores_whole_messages(client::remote_open const& broker);

/// Each of the following returns one sentence, or an empty string if it does not apply.

/// Returning messages to `address` counts towards a limit after which they are dropped.
std::string delivery_limit_warning(client::connection const& on, std::string const& address);

/// The outcome `modified` can delete a message.
std::string modify_warning(client::remote_open const& broker);

/// Consumers of the broker's native protocol may be unable to read what is sent to it.
std::string native_consumer_warning(client::remote_open const& broker);

/// Why the broker released a message that was sent to `address`.
std::string cause_of_release(client::remote_open const& broker, std::string const& address);

/// A message of `size` bytes is too large for `to`.
std::string oversize_text(client::sender const& to, std::uint64_t size);

}  // namespace sluice::tools
