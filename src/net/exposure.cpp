// Loopback addresses, and TLS settings that refuse clients without a certificate.
#include "net/exposure.hpp"

#include <boost/asio/ip/tcp.hpp>
#include <openssl/ssl.h>

#include <algorithm>

namespace sluice::net {

bool is_loopback(boost::asio::ip::address const& a)
{
    namespace ip = boost::asio::ip;
    return a.is_loopback()
           || (a.is_v6() && a.to_v6().is_v4_mapped()
               && ip::make_address_v4(ip::v4_mapped, a.to_v6()).is_loopback());
}

bool is_beyond_loopback(boost::asio::any_io_executor const& executor, std::string const& host)
{
    using resolver = boost::asio::ip::tcp::resolver;
    boost::system::error_code unresolved;
    auto const found = resolver{executor}.resolve(
        host, "0", resolver::numeric_service | resolver::passive, unresolved);
    return std::any_of(found.begin(), found.end(),
                       [](auto const& one) { return !is_loopback(one.endpoint().address()); });
}

bool requires_client_certificate(tls_server_options const& options)
{
    constexpr int required = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    return options.context ? (SSL_CTX_get_verify_mode(options.context.get()) & required) == required
                           : !options.client_ca_file.empty() && options.client_required;
}

}  // namespace sluice::net
