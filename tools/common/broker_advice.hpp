// Warnings about broker behaviour that loses messages, and causes that brokers do not state.
#pragma once

#include <sluice/client/connection.hpp>

#include <string>

namespace sluice::tools {

/// Each function returns one sentence, or an empty string if it does not apply.

/// Attaching to `address` creates a queue that does not survive a restart.
std::string transient_queue_warning(client::remote_open const& broker, std::string const& address);

/// Returning messages to `address` counts towards a limit after which they are dropped.
std::string delivery_limit_warning(client::connection const& on, std::string const& address);

/// Why the broker released a message that was sent to `address`.
std::string cause_of_release(client::remote_open const& broker, std::string const& address);

/// A message of `size` bytes is too large for `to`.
std::string oversize_text(client::sender const& to, std::uint64_t size);

}  // namespace sluice::tools
