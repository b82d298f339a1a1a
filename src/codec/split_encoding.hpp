// Encodes a message without the content of its body, which is sent from where it is.
#pragma once

#include <sluice/codec/message.hpp>

namespace sluice {

/// The content of a body that is one data section, binary or string. Otherwise nothing.
bytes_view plain_content_of(message const& m) noexcept;

/// Appends what precedes a body's content of `size` bytes. The body has the type of `m`'s, or is a
/// data section if `m` has none.
/// @pre `m` has no footer, and its body is absent, or one data section, binary or string
void encode_before_content(message const& m, std::uint32_t size, bytes& to);

}  // namespace sluice
