// The work of `sluice channel recv` on an open channel.
#pragma once

#include "tools/channel/channeling.hpp"

#include <sluice/channel/channel.hpp>

#include <stop_token>

namespace sluice::tools {

/// Prints values, and acknowledges each when its line has arrived in the output.
/// @returns as run_channel_recv()
int print_values(channels::detail::channel_core& from, channel_settings const& s,
                 std::stop_token const& stop);

}  // namespace sluice::tools
