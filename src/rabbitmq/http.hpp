// The messages of RabbitMQ's management protocol, which is HTTP over AMQP. Functions that build a
// request throw boost::system::system_error with error::invalid_argument.
#pragma once

#include <sluice/codec/message.hpp>
#include <sluice/rabbitmq/topology.hpp>

namespace sluice::rabbitmq::http {

message declare(queue const& q);
message declare(exchange const& e);
message declare(binding const& b);
message get(queue const& q);
message purge(queue const& q);
message remove(queue const& q);
message remove(exchange const& e);
message set_token(std::string const& token);

/// A binding is removed in two steps, because its path includes the broker's hash of its arguments.
message list(binding const& b);
/// @returns nothing if the reply to list() does not include `b`
std::optional<message> remove(binding const& b, value const& listed);
/// Ignores what the broker changes when it stores them: order, integer widths, the type of strings
/// and sequences, and fractions of a second.
bool same_arguments(value_map const& a, value_map const& b);

/// No error for a status of 2xx.
std::error_code status_of(message const& reply);
std::string reason_of(message const& reply);
queue_info queue_info_of(value const& body);

}  // namespace sluice::rabbitmq::http
