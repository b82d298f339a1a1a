// Calls connection_options::connector.
#pragma once

#include <sluice/client/options.hpp>
#include <sluice/net/url.hpp>

namespace sluice::client::detail {

/// Calls `done` once and within `timeout`, even if `connect` throws or never calls back.
std::shared_ptr<net::tcp_connect> connect_with(connector const& connect,
                                               boost::asio::any_io_executor const& on,
                                               net::url const& where, milliseconds timeout,
                                               std::function<void(net::connect_result)> done);

}  // namespace sluice::client::detail
