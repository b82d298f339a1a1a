// Connection settings from Qpid's connect.json; see docs/guides/connecting.md.
#pragma once

#include <sluice/client/options.hpp>
#include <sluice/export.hpp>

#include <string>
#include <string_view>

namespace sluice::client {

/// The arguments for container::connect().
struct connect_config {
    std::string url{};  ///< scheme, host and port; never credentials
    connection_options options{};
    std::string file{};  ///< the file that was read, or empty
};

/// Reads the file named by `MESSAGING_CONNECT_FILE`, or else the first `connect.json` in the
/// current directory, `$HOME/.config/messaging`, `/usr/local/etc/messaging` and `/etc/messaging`.
/// Without a file, returns the defaults: `amqps://localhost:5671`.
///
/// Thread-safe, unless another thread changes the environment.
/// @throws boost::system::system_error with error::invalid_argument if the file is unreadable or
///     invalid. The text names the file and the key or line, and quotes no credentials.
SLUICE_EXPORT connect_config read_connect_config();

/// As above, from the given file or pipe, which must exist.
SLUICE_EXPORT connect_config read_connect_config(std::string const& file);

/// As above, from the content of such a file.
SLUICE_EXPORT connect_config parse_connect_config(std::string_view text);

}  // namespace sluice::client
