// Reads what decides a message's way back, and recognises the message when it comes again.
#pragma once

#include "client/state/failure_memory.hpp"
#include "client/state/source_profile.hpp"

#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>

#include <unordered_map>

namespace sluice::client::detail {

returned_message read_returned(bytes_view encoded_message, bool is_presettled) noexcept;

/// A hash, never 0, of the sections that a redelivery leaves unchanged. Exported for the `sluice`
/// command.
/// @param with_annotations also of the message annotations, which some brokers change
SLUICE_EXPORT std::uint64_t fingerprint_of(bytes_view encoded_message, bool with_annotations);

/// Tells a consumer's successor that the message has failed before, without counting a delivery.
inline constexpr char const* handover_annotation = "x-opt-sluice-tried";

/// Reads the signs of an earlier delivery, as far as this peer sets them itself.
/// @param may_count_unseen the source may count a return without showing that
message_identity identity_of(bytes_view encoded_message, message_view const& sections,
                             peer_profile const& peer, bool may_count_unseen);

/// Recognises a message that the application drops again after its redelivery.
class dropped_messages {
public:
    /// At this size it learns nothing more, until it starts afresh after `memory`.
    static constexpr std::size_t size_max = 4'096;
    static constexpr milliseconds memory{60'000};

    /// Deliveries are numbered in the order of their arrival.
    struct drop {
        bytes_view encoded_message{};
        std::uint64_t number = 0;
        std::uint64_t next_number = 0;  ///< of the first delivery that has not arrived
        milliseconds now{};
    };
    /// @returns true if an equal message was dropped before this one arrived
    bool is_repeated(drop const& d);

private:
    std::unordered_map<std::uint64_t, std::uint64_t> next_numbers_;  // by fingerprint
    milliseconds began_{};
};

}  // namespace sluice::client::detail
