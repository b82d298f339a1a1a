// The work of `sluice channel send` on an open channel.
#pragma once

#include "tools/channel/channeling.hpp"

#include <sluice/channel/channel.hpp>

namespace sluice::tools {

/// Sends --body, or the lines of standard input in their order. @returns as run_channel_send()
int send_values(channels::detail::channel_core& to, channel_settings const& s);

}  // namespace sluice::tools
