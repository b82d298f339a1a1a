// Connects `sluice channel` to the back end that its URL names.
#pragma once

#include "tools/common/peer_options.hpp"

#include <sluice/channel/store.hpp>

namespace sluice::tools {

/// @throws std::invalid_argument for an option that the back end cannot apply
channels::store connect_store(client::container& container, peer_options const& peer);

}  // namespace sluice::tools
