// Reading an address to listen on, and what lies under AMQP there.
#include "tools/node/listen_address.hpp"

#include "net/endpoint_text.hpp"

#include <stdexcept>

namespace sluice::tools {

listen_address parse_listen_address(std::string_view text, bool tls)
{
    std::string fault;
    auto where = net::detail::parse_endpoint(text, tls ? 5671 : 5672, fault);
    if (!where)
        throw std::invalid_argument{"--listen is not [SCHEME://]HOST:PORT: " + fault};
    where->tls = where->has_scheme ? where->tls : tls;
    auto const written = where->to_string();
    return listen_address{{where->host, where->port},
                          {.tls = where->tls, .websocket = where->websocket},
                          written.substr(0, written.find("://") + 3)};
}

}  // namespace sluice::tools
