// What the library's own TCP stream can do beyond a byte_stream.
#pragma once

#include <sluice/net/byte_stream.hpp>

#include <span>

namespace sluice::net {

/// Writing never waits and touches only the socket, so any thread may write, one at a time.
class plain_stream : public byte_stream {
public:
    /// As write_some(), for several buffers in one system call.
    virtual std::size_t gather_write(std::span<boost::asio::const_buffer const> from,
                                     error_code& ec) = 0;
    /// As async_wait(readiness::read), with fewer system calls for small messages. It may take
    /// bytes from the socket, so read_some() must not be called until the waiter has been.
    virtual void async_wait_for_input(std::shared_ptr<stream_waiter> waiter) = 0;
};

}  // namespace sluice::net
