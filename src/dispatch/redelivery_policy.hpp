// Chooses between local redelivery and a return to the peer.
#pragma once

#include <sluice/client/delivery.hpp>
#include <sluice/client/receiver.hpp>
#include <sluice/dispatch/options.hpp>

namespace sluice::dispatch::detail {

/// redelivery::automatic keeps a message if its source would count the return against a delivery
/// limit, or is a log, which never redelivers.
bool is_kept_after_rollback(redelivery choice, client::delivery const& d);

/// A queue gets a failed message back, so that its delivery limit and dead-lettering apply.
bool is_kept_after_failure(redelivery choice, client::delivery const& d);

/// Whether a stale delivery may never come again, so that dropping it would lose the message.
bool is_last_copy(client::delivery const& d);

/// Whether the peer can answer a drain while it still has messages for the link.
bool needs_repeated_drains(client::receiver const& link);

/// Whether the peer miscounts credit that is renewed in steps of less than half of the prefetch.
bool needs_half_renewals(client::receiver const& link);

/// The size at which a prefetch begins that the application has not set.
std::uint32_t first_prefetch(client::receiver const& link);

}  // namespace sluice::dispatch::detail
