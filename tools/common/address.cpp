// Reading "HOST:PORT".
#include "tools/common/address.hpp"

#include "net/endpoint_text.hpp"

namespace sluice::tools {

std::optional<address> parse_address(std::string_view text,
                                     std::optional<std::uint16_t> port_default, std::string& fault)
{
    auto const where = net::detail::parse_endpoint(text, port_default, fault);
    if (where && !where->has_scheme)
        return address{where->host, where->port};
    fault = "is not HOST:PORT: " + (text.find("://") != text.npos ? "omit the scheme" : fault);
    return std::nullopt;
}

}  // namespace sluice::tools
