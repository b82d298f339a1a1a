// Asks RabbitMQ 4 whether a queue is a stream. Its attach is the same for every queue type.
#pragma once

#include "client/threads/library_reply.hpp"

#include <string>

namespace sluice::client::detail {

/// Uses a temporary session and a link pair to `/management`. Completes with false on any failure.
void probe_for_stream(session_core const& beside, std::string const& address, milliseconds timeout,
                      std::shared_ptr<step_canceller> cancelling, reply_ptr<bool> r);

}  // namespace sluice::client::detail
