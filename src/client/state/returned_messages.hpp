// Reads what decides a message's way back, and recognises the message when it comes again.
#pragma once

#include "client/state/source_profile.hpp"

#include <sluice/export.hpp>

#include <unordered_map>

namespace sluice::client::detail {

returned_message read_returned(bytes_view encoded_message, bool is_presettled) noexcept;

/// A hash, never 0, of the sections that a redelivery leaves unchanged. Exported for the `sluice`
/// command.
/// @param with_annotations also of the message annotations, which some brokers change
SLUICE_EXPORT std::uint64_t fingerprint_of(bytes_view encoded_message, bool with_annotations);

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
