// Renews the locks of the messages that a consumer or receiver holds.
#pragma once

#include <sluice/azure/link.hpp>

namespace sluice::azure::detail {

/// Whether this is a message that the service has locked.
/// @param start the encoded message, or its beginning
bool is_locked(bytes_view tag, bytes_view start);

/// Renews the locks of `link`'s unsettled messages while the result exists. A message whose lock is
/// lost becomes stale. @param timeout of a request
std::shared_ptr<void> keep_locks(client::connection const& on, client::receiver const& link,
                                 milliseconds timeout);

/// keep_locks() for each later consumer on `amqp`. @pre no other thread uses the connection
void keep_consumer_locks(client::connection const& amqp, milliseconds timeout);

}  // namespace sluice::azure::detail
