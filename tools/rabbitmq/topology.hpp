// What `sluice rabbitmq` does once its command line is read.
#pragma once

#include "tools/common/peer_options.hpp"

namespace sluice::tools {

enum class topology_action : std::uint8_t { declare, bind, unbind, purge, remove, stat };

struct topology_settings {
    peer_options peer;
    std::string type;  ///< of the queue or exchange; empty: the default
    bool auto_delete = false;
    bool internal = false;
    std::vector<std::string> arguments;  ///< NAME[:TYPE]=VALUE
    std::string source;                  ///< of a binding
    std::string key;
    bool if_empty = false;
    bool if_unused = false;
    bool json = false;
};

/// @returns 0 @throws std::exception if the request is invalid or the broker refuses it
int run_topology(topology_action action, topology_settings const& s);

}  // namespace sluice::tools
