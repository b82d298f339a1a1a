// Starts a coroutine handler so that a close can wait for it and cancel it.
#pragma once

#include "client/threads/completion_queue.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>

namespace sluice::client::detail {

/// @param work catches the exceptions of the application's code
/// @param kept lives as long as the coroutine
/// @pre the caller runs on the executor of `on`
inline void spawn_handler(std::shared_ptr<gate> const& behind, completion_queue const& on,
                          boost::asio::awaitable<void> work, std::shared_ptr<void> kept)
{
    auto const held = gate::hold(behind, on.get_executor());
    auto finished = [behind, kept = std::move(kept),
                     running = held.running](std::exception_ptr const& own_fault) {
        if (own_fault && !behind->is_interrupted())  // Otherwise it was cancelled before its start.
            std::rethrow_exception(own_fault);
    };
    boost::asio::co_spawn(
        held.executor, std::move(work),
        boost::asio::bind_cancellation_slot(held.cancellation, std::move(finished)));
}

}  // namespace sluice::client::detail
