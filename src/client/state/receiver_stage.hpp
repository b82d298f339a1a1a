// Decides what a receiver's end means for the opens that follow it.
#pragma once

#include "client/state/link_order.hpp"
#include "client/state/receiver_stop.hpp"

namespace sluice::client::detail {

/// What keeps a receiver attached whose stop has not begun.
enum class end_obstacle : std::uint8_t {
    application,  ///< it has a handle, a delivery or an open transaction
    peer,         ///< the answer to a reattach or, in mode second, a settlement
    overdue_peer,
    discharge,
    held_commit,  ///< which waits for its sends
};

/// Promises:
///  1. Nothing waits for a receiver that waits for the application.
///  2. It is `detaching` only once later frames of its connection follow its detach.
///  3. It is `silent` exactly when the peer has missed a deadline.
constexpr order_stage stage_of(stop_state stop, end_obstacle obstacle,
                               bool has_written_detach) noexcept
{
    if (stop == stop_state::silent)
        return order_stage::silent;
    if (stop == stop_state::stopped && has_written_detach)
        return order_stage::detaching;
    if (stop != stop_state::running)
        return order_stage::stopping;
    switch (obstacle) {
    case end_obstacle::application: return order_stage::open;
    case end_obstacle::overdue_peer: return order_stage::silent;
    case end_obstacle::held_commit: return order_stage::committing;
    case end_obstacle::peer:
    case end_obstacle::discharge: break;
    }
    return order_stage::stopping;
}

}  // namespace sluice::client::detail
