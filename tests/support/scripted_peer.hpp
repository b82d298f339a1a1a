// The library's fake_peer on a real socket.
#pragma once

#include "support/client.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/frame.hpp>
#include <sluice/test/fake_peer.hpp>

#include <boost/asio/buffer.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <gtest/gtest.h>
#include <poll.h>

#include <stdexcept>
#include <string>

namespace sluice::test {

namespace asio = boost::asio;

template <class T>
inline constexpr std::uint64_t descriptor_of = composite_traits<T>::descriptor;

using frame = peer_frame;

/// A frame taken apart; the views lie in `from`.
template <class T>
struct got {
    frame from;
    T value;
    bytes_view payload;
    T const* operator->() const { return &value; }
};

/// Gives up with an exception after ten seconds, so that a test fails instead of hanging.
struct loopback_transport final : detail::peer_transport {
    std::uint16_t port() const noexcept override { return listening_port; }
    void accept() override
    {
        wait_for(acceptor.native_handle());
        acceptor.accept(socket);
        socket.set_option(asio::ip::tcp::no_delay{true});
    }
    void connect_to(std::uint16_t server) override
    {
        socket.connect({asio::ip::address_v4::loopback(), server});
        socket.set_option(asio::ip::tcp::no_delay{true});
    }
    void write(bytes_view data) override
    {
        asio::write(socket, asio::buffer(data.data(), data.size()));
    }
    std::size_t read_some(std::span<std::byte> into) override
    {
        wait_for(socket.native_handle());
        return socket.read_some(asio::buffer(into.data(), into.size()));
    }
    bool at_end() override
    {
        std::byte one{};
        return read_unless_ended({&one, 1}) == 0;
    }
    void close() override { socket.close(); }

    std::size_t read_unless_ended(std::span<std::byte> into)
    {
        boost::system::error_code ended;
        wait_for(socket.native_handle());
        return socket.read_some(asio::buffer(into.data(), into.size()), ended);
    }
    static void wait_for(decltype(pollfd::fd) descriptor)
    {
        pollfd p{.fd = descriptor, .events = POLLIN, .revents = 0};
        if (::poll(&p, 1, 10'000) != 1)
            throw std::runtime_error{"the other side says nothing for ten seconds"};
    }

    asio::io_context context;
    asio::ip::tcp::acceptor acceptor{context, {asio::ip::address_v4::loopback(), 0}};
    std::uint16_t listening_port = acceptor.local_endpoint().port();
    asio::ip::tcp::socket socket{context};
};

class scripted_peer : public fake_peer {
public:
    scripted_peer() : fake_peer{std::make_unique<loopback_transport>()} {}

    /// `credentials` such as "user:password@".
    std::string url(std::string const& credentials = "",
                    std::string const& query = "?sasl=none") const
    {
        return "amqp://" + credentials + "127.0.0.1:" + std::to_string(port()) + query;
    }

    template <class T>
    static bytes encoded(T const& performative, std::uint16_t channel = 0, bytes_view payload = {},
                         frame_type type = frame_type::amqp)
    {
        bytes out(frame_header_size);
        append(out, performative);
        out.insert(out.end(), payload.begin(), payload.end());
        write_frame_header(out.data(), static_cast<std::uint32_t>(out.size()), type, channel);
        return out;
    }

    template <class T>
    got<T> expect()
    {
        return as_got(fake_peer::expect<T>());
    }
    template <class T>
    got<T> skip_to()
    {
        return as_got(fake_peer::skip_to<T>());
    }
    got<attach> attach_link() { return as_got(fake_peer::attach_link()); }
    got<begin> begin_session(std::uint32_t next_outgoing_id = 0, std::uint32_t window = 2048)
    {
        return as_got(fake_peer::begin_session(window, next_outgoing_id));
    }
    void grant(std::uint32_t credit, std::uint32_t next_incoming_id, std::uint32_t window = 2048,
               std::uint32_t delivery_count = 0, handle h = {})
    {
        fake_peer::grant(credit, next_incoming_id, h, window, delivery_count);
    }

    /// RST instead of a clean end.
    void reset()
    {
        tcp().socket.set_option(asio::socket_base::linger{true, 0});
        shut();
    }
    /// All octets until the other side ends.
    bytes read_to_end()
    {
        bytes out;
        std::byte some[1024];
        while (auto const n = tcp().read_unless_ended(some)) out.insert(out.end(), some, some + n);
        return out;
    }
    /// Octets that are there already.
    std::size_t available() { return tcp().socket.available(); }

private:
    loopback_transport& tcp() { return static_cast<loopback_transport&>(transport()); }

    template <class T>
    static got<T> as_got(received_frame<T> r)
    {
        return {std::move(r.frame), r.value, r.payload};
    }
};

}  // namespace sluice::test
