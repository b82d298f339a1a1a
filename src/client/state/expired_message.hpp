// Decides what a consumer or responder does with a message whose TTL has run out here.
#pragma once

#include "client/state/source_profile.hpp"

#include <string_view>

namespace sluice::client::detail {

enum class expiry_action : std::uint8_t { handle, release, refuse };

/// Promise: no dead letter is deleted. After a release, the broker expires the message by its own
/// rules, or delivers it again, as from a dead-letter queue. A refusal is a rejection on some
/// brokers, so it serves only where a release has no effect.
inline expiry_action plan_expiry(peer_profile const& peer, source_profile const& source,
                                 std::string_view address) noexcept
{
    if (!peer.redelivers_expired || source.kind != source_kind::queue)
        return expiry_action::release;
    return address.find("DLQ") == std::string_view::npos ? expiry_action::refuse
                                                         : expiry_action::handle;
}

}  // namespace sluice::client::detail
