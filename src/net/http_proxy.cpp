// An HTTP proxy's address and credentials, read from proxy_options.
#include "net/http_proxy.hpp"

#include "net/http_request.hpp"
#include "net/scram_messages.hpp"

#include <boost/beast/core/string.hpp>

#include <span>

namespace sluice::net {

result<http_proxy> parse_proxy(proxy_options const& options, std::string& fault)
{
    auto const refuse = [&](std::string const& why) {
        fault = "proxy." + why;
        return unexpected{error::invalid_argument};
    };
    std::string_view authority = options.url;
    if (authority.empty())
        return refuse("url is empty, but other proxy options are set");
    if (auto const end = authority.find("://"); end != std::string_view::npos) {
        if (!boost::beast::iequals(authority.substr(0, end), "http"))
            return refuse("url must start with http://; HTTPS and SOCKS proxies are not supported");
        authority.remove_prefix(end + 3);
    }
    // ws:// has the syntax and the default port of http://.
    auto const parsed = parse_url("ws://" + std::string{authority});
    if (!parsed || parsed->websocket_path != "/" || authority.find('?') != std::string_view::npos)
        return refuse("url must have the form http://[user:password@]host[:port], with a port from "
                      "1 to 65535, no path, and percent-encoded credentials");

    http_proxy proxy{parsed->host, parsed->port, options.headers};
    auto const user = options.user.empty() ? parsed->user.value_or("") : options.user;
    auto const password =
        options.password.empty() ? parsed->password.value_or("") : options.password;
    if (user.empty() && !password.empty())
        return refuse("password is set without a user");
    if (user.find(':') != std::string::npos)
        return refuse("user cannot contain ':' [RFC 7617, 2]");
    if (!user.empty()) {
        if (has_http_header(proxy.headers, "Proxy-Authorization"))
            return refuse("headers has Proxy-Authorization, and a user is set; use only one");
        auto const credentials = user + ":" + password;
        proxy.headers.emplace_back("Proxy-Authorization",
                                   "Basic " + to_base64(std::as_bytes(std::span{credentials})));
    }
    if (auto const why = check_http_headers(proxy.headers); !why.empty())
        return refuse("headers: " + why);
    return proxy;
}

}  // namespace sluice::net
