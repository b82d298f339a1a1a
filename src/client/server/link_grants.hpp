// Checks a peer's attach against the grants of its user.
#pragma once

#include <sluice/engine/connection.hpp>
#include <sluice/net/sasl_users.hpp>

namespace sluice::client::detail {

/// A link without an address could reach any address, so it needs the grant for `*`. No grant is
/// needed for a coordinator, a new dynamic node, or a dynamic node of the same connection.
/// @returns why `user` may not have `asked`, or an empty error
amqp_error check_grants(net::sasl_user const& user, engine::connection& on,
                        engine::link const& asked);

}  // namespace sluice::client::detail
