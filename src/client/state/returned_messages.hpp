// Rules for messages that go back to the peer without the application's outcome.
#pragma once

#include "client/state/peer_profile.hpp"
#include "client/state/prefetch_policy.hpp"

#include <sluice/client/options.hpp>

#include <unordered_map>

namespace sluice::client::detail {

/// Whether a released message can reach another receiver, as far as the termini show.
bool is_shared_queue(receiver_options const& asked, terminus const& granted);

/// How the surplus of a receiver with these options may be released.
prefetch_policy::releasing releasing_for(receiver_options const& asked, terminus const& granted,
                                         peer_profile const& peer);

/// True for the first delivery of a message that has no group and is not from a stream.
bool is_releasable(bytes_view encoded_message, peer_profile const& peer) noexcept;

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
    std::unordered_map<std::size_t, std::uint64_t> next_numbers_;  // by the message's hash
    milliseconds began_{};
};

}  // namespace sluice::client::detail
