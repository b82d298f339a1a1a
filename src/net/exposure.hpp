// Who can reach a server, and who must prove an identity to it.
#pragma once

#include <sluice/net/tls_options.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/ip/address.hpp>

#include <string>

namespace sluice::net {

bool is_loopback(boost::asio::ip::address const& a);
/// Whether other machines could reach a socket that listens on `host`. It blocks while it resolves
/// the name. False for a name that does not resolve, on which listening fails.
bool is_beyond_loopback(boost::asio::any_io_executor const& executor, std::string const& host);
bool requires_client_certificate(tls_server_options const& options);

}  // namespace sluice::net
