// Follows the losses of a connection that reconnects.
#pragma once

#include "tools/common/closing.hpp"

#include <sluice/client/connection.hpp>

#include <cstdint>

namespace sluice::tools {

/// Not thread-safe.
class outage_watch {
public:
    struct status {
        bool is_reconnecting = false;
        bool is_unrecovered = false;  ///< the latest loss had no reconnect, also after a close
        std::uint64_t losses = 0;
        std::uint64_t cuts = 0;  ///< the losses that the broker may not have noticed
    };

    explicit outage_watch(client::connection const& on) : changes_{on.state_changes()} {}

    status poll()
    {
        while (auto const change = changes_.try_next()) {
            status_.is_reconnecting = change->state == client::connection_state::recovering;
            if (change->state != client::connection_state::closed)
                status_.is_unrecovered = status_.is_reconnecting;
            status_.losses += status_.is_reconnecting ? 1u : 0u;
            status_.cuts += status_.is_reconnecting && !is_by_peer(change->why) ? 1u : 0u;
        }
        return status_;
    }

private:
    client::notifications<client::state_change> changes_;
    status status_;
};

}  // namespace sluice::tools
