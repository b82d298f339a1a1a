// Reading "HOST:PORT".
#include "tools/common/address.hpp"

#include "net/endpoint_text.hpp"

#include <format>
#include <stdexcept>

namespace sluice::tools {

address parse_address(std::string_view option, std::string_view text,
                      std::optional<std::uint16_t> port_default)
{
    std::string fault;
    auto const where = net::detail::parse_endpoint(text, port_default, fault);
    if (!where || where->has_scheme)
        throw std::invalid_argument{std::format("{} is not HOST:PORT: {}", option,
                                                text.contains("://") ? "omit the scheme" : fault)};
    return {where->host, where->port};
}

}  // namespace sluice::tools
