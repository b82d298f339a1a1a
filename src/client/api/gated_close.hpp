// The steps that every close, end and stop has in common.
#pragma once

#include "client/driver/connection_core.hpp"

#include <functional>
#include <string>

namespace sluice::client::detail {

struct close_plan {
    std::shared_ptr<gate> handlers;
    std::shared_ptr<completion_queue> completions;
    /// Null for a listener.
    std::shared_ptr<connection_core> connection{};
    std::string what;  ///< for the log, such as "receiver from 'q'"
    milliseconds timeout;
    /// Whether running handlers may finish and settle before `end` is called.
    bool waits_first = true;
    /// Whether a handler that outlasts `timeout` fails the call, even if `end` has succeeded.
    bool fails_if_outlasted = false;
    /// Closes the object on the wire.
    std::function<void(reply_ptr<>)> end;
};

/// Closes the gate, waits for running handlers, calls `end`, and waits for the handlers that this
/// has woken or queued. `r` then completes with the result of `end`. Any thread.
void close_through_gate(container_core& container, io_thread& io, close_plan plan, reply_ptr<> r);

}  // namespace sluice::client::detail
