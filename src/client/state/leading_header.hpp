// The empty header for peer_profile::needs_header_on_large_message.
#pragma once

#include <sluice/codec/codec.hpp>

#include <array>
#include <cstddef>
#include <cstdint>

namespace sluice::client::detail {

inline constexpr std::array empty_header_section{std::byte{0x00}, std::byte{0x53}, std::byte{0x70},
                                                 std::byte{0x45}};

/// Artemis stores a message as large from 100 KiB by default, and that limit can be lowered.
inline constexpr std::size_t large_message_min = 1'024;

/// Whether a message begins with a section other than the header or the properties. [3.2]
inline bool lacks_leading_section(bytes_view start) noexcept
{
    constexpr std::uint64_t header_code = 0x70;
    constexpr std::uint64_t properties_code = 0x73;
    constexpr std::uint64_t footer_code = 0x78;
    auto const first = peek_descriptor(start);
    return first > header_code && first < footer_code && first != properties_code;
}

}  // namespace sluice::client::detail
