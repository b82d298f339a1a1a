// Padding against false sharing.
#pragma once

#include <cstddef>

namespace sluice::io {

inline constexpr std::size_t cache_line = 64;  // bytes

/// Stands between members that different threads write for each message.
struct cache_gap {
    std::byte unused[cache_line];
};

}  // namespace sluice::io
