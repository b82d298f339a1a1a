// Decides how a responder settles a request that has expired.
#pragma once

#include "client/state/source_profile.hpp"

namespace sluice::client::detail {

enum class expired_outcome : std::uint8_t { release, fail, undeliverable_here, reject };

/// The broker expires the request itself where an outcome allows that. The request must not keep
/// coming back from a broker that ignores its expiry time.
/// @param is_locked by Azure Service Bus, which takes `undeliverable-here` for "defer"
inline expired_outcome plan_expired_request(source_profile const& source, returned_message const& m,
                                            bool is_locked) noexcept
{
    if (!source.redelivers(m))
        return expired_outcome::release;
    if (is_locked)
        return expired_outcome::fail;
    return source.takes_modified ? expired_outcome::undeliverable_here : expired_outcome::reject;
}

}  // namespace sluice::client::detail
