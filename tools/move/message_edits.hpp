// What `sluice move` reads from an encoded message, and the changes that it makes on request.
#pragma once

#include <sluice/codec/types.hpp>

#include <cstdint>
#include <string_view>

namespace sluice::tools {

/// A hash, never 0, of the sections that stay the same when a message is delivered again.
/// @param with_annotations the source does not change message annotations for a redelivery
std::uint64_t fingerprint_of(bytes_view content, bool with_annotations);

/// Whether it has the application property `name`. True if it cannot be decoded.
bool may_have_property(bytes_view content, std::string_view name);

/// Both leave the other sections byte for byte as they are.
/// @throws std::invalid_argument if the message cannot be decoded
void reset_delivery_count(bytes& content);
/// Does nothing if the message lacks the application property `name`.
void replace_property(bytes& content, std::string_view name, std::string_view text);

}  // namespace sluice::tools
