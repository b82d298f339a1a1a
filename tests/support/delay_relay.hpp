// A TCP relay on 127.0.0.1 that adds a round trip, without limiting the bandwidth.
#pragma once

#include "relay.hpp"

namespace sluice::test {

struct delay_relay : relay {
    delay_relay(std::uint16_t to, std::chrono::microseconds round_trip)
        : relay{{.port = to, .round_trip = round_trip}}
    {
    }
};

}  // namespace sluice::test
