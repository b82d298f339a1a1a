// One WebSocket over a byte stream: Beast's operations on one side, readiness on the other.
#pragma once

#include "net/stream_socket.hpp"

#include <boost/beast/websocket/rfc6455.hpp>
#include <boost/beast/websocket/stream.hpp>

#include <array>
#include <span>
#include <vector>

namespace sluice::net {

/// One read or write handles as many messages as need no wait. Beast keeps the buffer of an
/// operation that waits, so such an operation gets a buffer of this class, and keeps this object alive.
class websocket_core final : public std::enable_shared_from_this<websocket_core> {
public:
    using socket = boost::beast::websocket::stream<stream_socket, false>;

    explicit websocket_core(std::unique_ptr<byte_stream> inner);

    socket& ws() noexcept { return ws_; }
    byte_stream& inner() noexcept { return ws_.next_layer().stream(); }

    std::size_t read_some(boost::asio::mutable_buffer into, error_code& ec);
    std::size_t write_some(boost::asio::const_buffer from, error_code& ec);
    void async_wait(readiness which, std::shared_ptr<stream_waiter> waiter);
    void shutdown_write() noexcept;
    void close() noexcept;
    void reset() noexcept;
    stream_security security() { return inner().security(); }
    std::string close_reason() const;

private:
    std::size_t next_message_size(std::string_view data) noexcept;
    std::size_t take_input(boost::asio::mutable_buffer into) noexcept;
    std::span<char> input() noexcept;
    void make_room();
    void start_read();
    void on_read(error_code ec, std::size_t n);
    std::string_view copy_of(std::string_view message);
    void start_write(std::string_view message, bool is_followed);
    void on_written(error_code ec);
    void start_close();
    void post_ready(readiness which);
    void wake(readiness which);

    socket ws_;
    std::array<std::shared_ptr<stream_waiter>, 2> waiters_;  // by readiness
    std::array<char, 4096> small_input_{};  // for the start of a message, which may never come
    std::vector<char> large_input_;         // for the rest of a message
    std::size_t taken_ = 0;                 // of input(), by whom it is for
    std::size_t filled_ = 0;                // of input()
    std::vector<char> output_;
    enum class phase : std::uint8_t { start, sasl, amqp } phase_ = phase::start;  // of the output
    std::size_t frame_left_ = 0;  // unwritten bytes of a protocol header or SASL frame
    error_code read_end_;
    error_code write_end_;
    bool reading_ = false;
    bool writing_ = false;
    bool awaits_rest_ = false;  // a write has met a reset, and input may be left
    bool ending_ = false;
    bool closed_ = false;
};

}  // namespace sluice::net
