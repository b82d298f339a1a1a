// The memory available to this process, from which default limits are derived.
#pragma once

#include "net/platform/platform.hpp"

#include <cstddef>

namespace sluice::io {

/// The smallest of physical memory, the address space and data limits, and the limits of the
/// process's control groups, in bytes. Control groups are read once.
inline std::size_t process_memory_limit()
{
    return static_cast<std::size_t>(platform::memory_limit());
}

}  // namespace sluice::io
