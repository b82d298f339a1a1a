// Large buffers that the WebSockets of one thread share, so that an idle one holds none.
#pragma once

#include <cstdint>
#include <vector>

namespace sluice::net {

enum class buffer_use : std::uint8_t { input, message, output };

/// @returns the buffer that this thread kept for `use`, or an empty one
std::vector<char> take_spare(buffer_use use) noexcept;
/// Leaves `buffer` without storage. The thread keeps one for each use, of up to 256 KiB.
void keep_spare(buffer_use use, std::vector<char>& buffer) noexcept;

}  // namespace sluice::net
