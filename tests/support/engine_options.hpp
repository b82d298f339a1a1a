// What the engine's rigs add to a test's options.
#pragma once

#include <sluice/engine/options.hpp>

namespace sluice::test {

inline engine::connection_options with_id(engine::connection_options options)
{
    if (options.container_id.empty())
        options.container_id = "sluice";
    return options;
}

}  // namespace sluice::test
