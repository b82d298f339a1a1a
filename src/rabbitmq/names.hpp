// Checks the names of queues and exchanges.
#pragma once

#include "codec/text_encoding.hpp"

#include <sluice/client/remote.hpp>

#include <string>
#include <string_view>

namespace sluice::rabbitmq {

/// @throws boost::system::system_error with error::invalid_argument, always
[[noreturn]] void refuse(std::string const& why);

/// @param part names `text` in the error, such as "the routing key"
/// @throws boost::system::system_error with error::invalid_argument
void check_key(std::string_view text, std::string const& part);
/// The same, and the name must not be empty.
void check_name(std::string_view text, std::string const& part);
void check_value(value const& v, std::string const& part);

/// @throws boost::system::system_error with error::precondition_failed unless is_supported(peer)
void require_supported(client::remote_open const& peer);

}  // namespace sluice::rabbitmq
