// The limits of the workaround in which a sender detaches to discard an aborted message.
#pragma once

#include "client/state/peer_profile.hpp"

#include <sluice/engine/workarounds.hpp>

namespace sluice::client::detail {

/// On Artemis an abort usually works, so programs rely on their sender outlasting it. They get no
/// `detached()` notice, which they could take for its end.
inline bool hides_detach_for_abort(remote_open const& peer) noexcept
{
    return engine::identify_peer(peer.product, peer.version) == engine::known_peer::artemis;
}

/// A detach deletes a dynamic target with its messages, which cannot be hidden.
inline bool may_detach_for_abort(terminus const& target, remote_open const& peer) noexcept
{
    return !target.dynamic || !hides_detach_for_abort(peer);
}

}  // namespace sluice::client::detail
