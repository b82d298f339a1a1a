// Chooses between local redelivery and a return to the peer.
#pragma once

#include <sluice/client/delivery.hpp>
#include <sluice/client/detail/credit_renewal.hpp>
#include <sluice/client/detail/prefetch_size.hpp>
#include <sluice/client/receiver.hpp>
#include <sluice/dispatch/options.hpp>

namespace sluice::dispatch::detail {

/// A log never redelivers, so the dispatcher returns no message to it.
bool is_from_log(client::delivery const& d);

/// Whether the dispatcher keeps the message after a rollback or a failure.
/// @param is_waiting it has not been delivered since then
bool is_kept(redelivery choice, client::delivery const& d, bool is_waiting);

/// Whether a stale delivery may never come again, so that dropping it would lose the message.
bool is_last_copy(client::delivery const& d);

/// Whether the peer can answer a drain while it still has messages for the link.
bool needs_repeated_drains(client::receiver const& link);

client::detail::credit_renewal renewal_for(client::receiver const& link);

/// @param asked what the application has set
client::detail::prefetch_size prefetch_for(client::receiver const& link,
                                           std::optional<std::uint32_t> asked);

}  // namespace sluice::dispatch::detail
