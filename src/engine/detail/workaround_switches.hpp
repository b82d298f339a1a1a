// Sets the switches of workarounds_for() in a connection and its links.
#pragma once

#include <sluice/engine/connection.hpp>

namespace sluice::engine::detail {

struct workaround_switches {
    static void enable(connection& c);
    /// Does nothing unless enable() was called for the link's connection.
    static void apply(link& l);
};

}  // namespace sluice::engine::detail
