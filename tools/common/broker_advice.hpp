// Warnings about broker behaviour that loses messages, and causes that brokers do not state.
#pragma once

#include "client/state/peer_profile.hpp"

#include <sluice/client/connection.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace sluice::tools {

/// Every rule for a broker comes from its switches.
using client::detail::profile_of;

/// The virtual host that `hostname` in an open frame selects. It is empty if the broker has none,
/// and unset if the broker is unknown.
std::optional<std::string_view> virtual_host_for(client::remote_open const& broker,
                                                 std::string_view hostname);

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
