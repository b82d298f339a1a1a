// `sluice probe --listen`: accepts clients and reports on each connection.
#pragma once

#include "tools/common/address.hpp"
#include "tools/probe/report.hpp"

#include <cstdint>

namespace sluice::tools::probe {

struct client_probe {
    static constexpr std::size_t open_connections_max = 64;

    address listen{};
    std::uint64_t seed = 1;         ///< of the first connection; each later one adds 1
    std::uint64_t connections = 0;  ///< stop when so many have ended; 0: no limit
    double seconds = 0;             ///< 0: no limit
    bool zero_ids = false;
    check_names ignored{};
};

/// @throws std::runtime_error if it cannot listen
void test_clients(client_probe const& test, report& results, line_output& out);

}  // namespace sluice::tools::probe
