// Words for error messages.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace sluice {

/// "1 byte", "2 bytes"
inline std::string quantity(std::uint64_t number, std::string_view noun)
{
    return std::to_string(number).append(" ").append(noun).append(number == 1 ? "" : "s");
}

/// The standard's name of a performative or SASL frame, such as "flow". [2.7, 5.3.3]
inline std::string frame_name(std::uint64_t descriptor)
{
    constexpr std::array amqp{"open",        "begin",  "attach", "flow", "transfer",
                              "disposition", "detach", "end",    "close"};
    constexpr std::array sasl{"sasl-mechanisms", "sasl-init", "sasl-challenge", "sasl-response",
                              "sasl-outcome"};
    if (descriptor - 0x10 < amqp.size())
        return amqp[descriptor - 0x10];
    if (descriptor - 0x40 < sasl.size())
        return sasl[descriptor - 0x40];
    return "frame with descriptor " + std::to_string(descriptor);
}

}  // namespace sluice
