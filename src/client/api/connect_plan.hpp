// Combines the URL and the options of a connect call, and checks them.
#pragma once

#include <sluice/client/options.hpp>
#include <sluice/net/url.hpp>

#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace sluice::client::detail {

struct connect_plan {
    /// The URL and its failover URLs, without credentials. Never empty, even after an error.
    std::vector<net::url> urls{};
    std::error_code code{};  ///< error::invalid_url or error::invalid_argument
    std::string fault{};     ///< the text for `code`
};

/// Moves the URL's credentials and options into `options`. No text in the result has a secret.
connect_plan plan_connect(std::string_view url, connection_options& options);

}  // namespace sluice::client::detail
