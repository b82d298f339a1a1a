// Decides which header section a message is sent with, without copying the message. [3.2.1]
#pragma once

#include <sluice/client/options.hpp>
#include <sluice/codec/types.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

namespace sluice::client::detail {

enum class durability : std::uint8_t {
    as_written,
    unless_refused,  ///< durable, unless the message's header says `durable = false`
    always,
};

/// What sender_options::durable means for one send.
/// @param is_transient it is presettled, a request or a reply
inline durability durability_of(sender_options const& link, bool is_transient,
                                std::uint32_t message_format) noexcept
{
    if (link.durable)
        return *link.durable ? durability::always : durability::as_written;
    auto const is_exempt = is_transient || link.snd_settle_mode == sender_settle_mode::settled
                           || message_format != 0 || !link.encoded_target.empty();
    return is_exempt ? durability::as_written : durability::unless_refused;
}

/// The message goes out as added(), followed by its own bytes without the first `skipped`.
struct leading_header {
    enum class kind : std::uint8_t { none, empty, durable };
    kind adds = kind::none;
    std::uint8_t skipped = 0;  ///< the size of a header without fields, which added() replaces

    bytes_view added() const noexcept;
};

enum class message_start : std::uint8_t {
    read,
    unreadable,  ///< malformed, or cut off inside the header; nothing has been changed
};

/// Sets `durable` in the header with which `start` begins, or else sets `out` to add a header.
///
/// Promise: the message on the wire decodes to the same message, except for `header.durable`.
/// A second call changes nothing.
/// @param start the message, or its first bytes
inline message_start make_durable(std::span<std::byte> start, durability wanted,
                                  leading_header& out) noexcept;
/// Its part for encodings other than the shortest. @pre `wanted` is not `as_written`
message_start make_any_durable(std::span<std::byte> start, durability wanted,
                               leading_header& out) noexcept;

/// Artemis stores a message as large from 100 KiB by default, and that limit can be lowered.
inline constexpr std::size_t large_message_min = 1'024;

/// Whether a message begins with a section other than the header or the properties. It then gets
/// an empty header if peer_profile::needs_header_on_large_message. [3.2]
bool lacks_leading_section(bytes_view start) noexcept;

inline message_start make_durable(std::span<std::byte> start, durability wanted,
                                  leading_header& out) noexcept
{
    if (wanted == durability::as_written)
        return message_start::read;
    auto const at = [&](std::size_t i) { return std::to_integer<unsigned>(start[i]); };
    if (start.size() >= 7 && at(0) == 0x00 && at(1) == 0x53) [[likely]] {
        if (at(2) > 0x70 && at(2) <= 0x78) {  // a later section
            out = {.adds = leading_header::kind::durable};
            return message_start::read;
        }
        // A header as a list8 whose first field is true.
        if (at(2) == 0x70 && at(3) == 0xc0 && at(4) >= 2 && at(5) >= 1 && at(6) == 0x41)
            return message_start::read;
    }
    return make_any_durable(start, wanted, out);
}

inline bytes_view leading_header::added() const noexcept
{
    using b = std::byte;
    static constexpr std::array empty_list{b{0x00}, b{0x53}, b{0x70}, b{0x45}};
    static constexpr std::array list_of_true{b{0x00}, b{0x53}, b{0x70}, b{0xc0},
                                             b{0x02}, b{0x01}, b{0x41}};
    if (adds == kind::none)
        return {};
    return adds == kind::durable ? bytes_view{list_of_true} : bytes_view{empty_list};
}

}  // namespace sluice::client::detail
