// A URL that names only where to listen or connect.
#pragma once

#include <sluice/net/url.hpp>

namespace sluice::net::detail {

/// Reads "[SCHEME://]HOST[:PORT]" as parse_url() does, but the port may be 0.
/// @param port_default applies if there is no scheme; unset: the port is then required
/// @returns nothing, and says in `fault` what is wrong without repeating `text`
std::optional<url> parse_endpoint(std::string_view text, std::optional<std::uint16_t> port_default,
                                  std::string& fault);

}  // namespace sluice::net::detail
