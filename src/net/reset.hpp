// Which errors of a write leave input to read.
#pragma once

#include <sluice/net/error.hpp>

#include <boost/asio/error.hpp>

namespace sluice::net {

/// The peer has closed its socket. What it sent before that can still be read.
inline bool is_reset(error_code const& ec) noexcept
{
    return ec == boost::asio::error::connection_reset || ec == boost::asio::error::broken_pipe
           || ec == boost::asio::error::connection_aborted;
}

}  // namespace sluice::net
