// Decides whether a receiver's end is worth a warning about deleted messages.
#pragma once

#include "client/state/peer_profile.hpp"

#include <cstddef>
#include <string>

namespace sluice::client::detail {

struct unseen_messages {
    std::size_t count = 0;
    bool is_presettled = false;
    bool is_on_demand = false;
};

/// Only for Service Bus's receive-and-delete mode. Elsewhere, presettled receivers mostly read
/// feeds, and end in the middle of them as a matter of course.
/// @returns the text that follows the receiver's name; empty if there is nothing to report
inline std::string warning_for(unseen_messages unseen, peer_profile const& peer)
{
    if (unseen.count == 0 || !unseen.is_presettled
        || !(unseen.is_on_demand || peer.keeps_locks_of_ended_links))
        return {};
    return " ended with " + std::to_string(unseen.count)
           + (unseen.count == 1 ? " unseen message" : " unseen messages")
           + " that the service has already deleted. To lose none with receive_and_delete, receive "
             "until a call times out before you close";
}

}  // namespace sluice::client::detail
