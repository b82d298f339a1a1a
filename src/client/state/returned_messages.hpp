// Reads what decides a message's way back, and recognises the message when it comes again.
#pragma once

#include "client/state/source_profile.hpp"

#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>

namespace sluice::client::detail {

returned_message read_returned(bytes_view encoded_message, bool is_presettled) noexcept;

/// A hash, never 0, of the sections that a redelivery leaves unchanged. Exported for the `sluice`
/// command.
/// @param with_annotations also of the message annotations, which some brokers change
SLUICE_EXPORT std::uint64_t fingerprint_of(bytes_view encoded_message, bool with_annotations);

}  // namespace sluice::client::detail
