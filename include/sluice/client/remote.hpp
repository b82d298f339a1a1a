// What the peer stated in its open and attach frames.
#pragma once

#include <sluice/client/options.hpp>
#include <sluice/codec/value.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace sluice::client {

/// The extensions that the peer announced on a connection or link.
struct remote_extensions {
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    value_map properties{};

    bool offers(std::string_view capability) const
    {
        // NOLINTNEXTLINE(readability-use-anyofallof): <algorithm> is slow to compile
        for (auto const& offered : offered_capabilities)
            if (offered == capability)
                return true;
        return false;
    }
};

/// A copy of the peer's latest open. Its strings are the peer's, unescaped. [2.7.1]
struct remote_open : remote_extensions {
    std::string container_id{};
    std::string product{};  ///< the property "product", such as "RabbitMQ", or empty
    std::string version{};  ///< the property "version", or empty
    std::uint32_t max_frame_size = 0;
    std::uint16_t channel_max = 0;
    milliseconds idle_timeout{0};  ///< 0: none
};

/// A copy of the peer's latest attach. Its strings are the peer's, unescaped. [2.7.3]
struct remote_attach : remote_extensions {
    terminus source{};
    terminus target{};
    sender_settle_mode snd_settle_mode = sender_settle_mode::mixed;
    receiver_settle_mode rcv_settle_mode = receiver_settle_mode::first;
    std::uint64_t max_message_size = 0;  ///< bytes; 0: no limit
};

}  // namespace sluice::client
