// Starts a coroutine handler so that a close can wait for it and cancel it.
#pragma once

#include "client/threads/completion_queue.hpp"

#include <boost/asio/co_spawn.hpp>

namespace sluice::client::detail {

/// Completes the coroutine of a handler. With bind_cancellation_slot() instead, co_spawn() would
/// pass a cancellation through the executor, where it could outlive the slot's contents.
struct handler_end {
    using cancellation_slot_type = boost::asio::cancellation_slot;
    cancellation_slot_type get_cancellation_slot() const noexcept { return cancellation; }

    void operator()(std::exception_ptr const& own_fault) const
    {
        if (own_fault && !behind->is_interrupted())  // Otherwise it was cancelled before its start.
            std::rethrow_exception(own_fault);
    }

    std::shared_ptr<gate> behind;
    std::shared_ptr<void> kept;
    std::shared_ptr<void> running;
    cancellation_slot_type cancellation;
};

/// @param work catches the exceptions of the application's code
/// @param kept lives as long as the coroutine
/// @pre the caller runs on the executor of `on`
inline void spawn_handler(std::shared_ptr<gate> const& behind, completion_queue const& on,
                          boost::asio::awaitable<void> work, std::shared_ptr<void> kept)
{
    auto const held = gate::hold(behind, on.get_executor());
    boost::asio::co_spawn(held.executor, std::move(work),
                          handler_end{behind, std::move(kept), held.running, held.cancellation});
}

}  // namespace sluice::client::detail
