// Judges how a client's connection ended. One that crashed or hung is never a pass. No I/O.
#pragma once

#include "tools/probe/checks.hpp"

#include <sluice/engine/condition.hpp>

namespace sluice::tools::probe {

/// @param what "link", "session" or "connection"
outcome judge_ending(std::string_view what, amqp_error const& why, bool by_client);

/// A connection that was open but silent when the probe stopped.
struct client_silence {
    /// A shorter silence is never a failure.
    static constexpr double long_seconds = 10;

    double seconds = 0;
    sequence_diagram diagram{};
    std::size_t unsettled = 0;  ///< deliveries to the client
    bool mid_delivery = false;  ///< from the client
    bool resumed = false;       ///< it had credit, but sent only when it got more
    bool answered_close = false;
};

outcome judge_silence(client_silence const& silence);

}  // namespace sluice::tools::probe
