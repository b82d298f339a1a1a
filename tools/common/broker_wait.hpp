// --wait-for-broker: waits until a broker that has not started yet accepts a connection.
#pragma once

#include <sluice/client/error.hpp>
#include <sluice/client/options.hpp>

#include <functional>
#include <string>

namespace sluice::tools {

/// Retries a connection of its own, and closes it. The command's connection therefore has the same
/// options with and without the wait. It reports the first failure on standard error.
/// @param is_late says whether --timeout has passed
/// @param describe gives the text for a failed attempt; it runs on another thread
/// @throws boost::system::system_error for a failure that no retry can change, such as a refused
///     login; std::runtime_error after --timeout, Ctrl-C or SIGTERM
void wait_for_broker(std::string const& container_id, std::string const& url,
                     client::connection_options options, std::function<bool()> const& is_late,
                     std::function<std::string(client::failure const&)> const& describe);

}  // namespace sluice::tools
