// The body of the blocking forms of close(), end() and stop().
#pragma once

#include "client/driver/container_core.hpp"

#include <sluice/client/detail/reply.hpp>

namespace sluice::client::detail {

/// Waits for the call that `start` begins, and then, even if it failed, for the running message
/// handlers of `owner`.
template <class Start>
void wait_for_close(container_core& container, void const* owner, Start start)
{
    require_blocking_allowed();
    try {
        wait_for<>(std::move(start));
    } catch (...) {
        container.handlers_running().wait_for(owner);
        throw;
    }
    container.handlers_running().wait_for(owner);
}

}  // namespace sluice::client::detail
