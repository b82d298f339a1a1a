// Sends that the library makes itself, such as requests and replies.
#pragma once

#include "client/driver/sender_core.hpp"

namespace sluice::client::detail {

/// Moves `m` into `call`, checked and adapted as `link` does for a send with default options.
/// @returns why it cannot be sent, or null
failure_ptr load_message(sender_core const& link, prepared_message&& m, send_call& call);

}  // namespace sluice::client::detail
