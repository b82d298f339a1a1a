// The few calls that the parts of a connection make on it.
#pragma once

#include "client/threads/gate.hpp"

#include <functional>
#include <memory>
#include <string>
#include <system_error>

namespace sluice::client::detail {

class connection_handle {
public:
    /// Any thread. The peer's URL or address, for messages.
    virtual std::string where() const = 0;
    /// Any thread. Keeps the connection alive, and its parts with it.
    virtual std::shared_ptr<connection_handle> hold() = 0;
    /// Any thread. Calls `f` on the strand, unless the connection has ended.
    virtual void run_in_turn(std::function<void()> f) = 0;
    /// Any thread. Calls the application's `f` where the connection's handlers run.
    virtual void run_as_handler(std::function<void()> f) = 0;
    /// Any thread. The application's other callbacks enter it, so that a close waits for them.
    virtual gate& handlers() = 0;
    /// Strand. Drops the transport at once. The engine's events then end or suspend everything.
    virtual void lose(std::error_code code, std::string text) = 0;

protected:
    ~connection_handle() = default;
};

}  // namespace sluice::client::detail
