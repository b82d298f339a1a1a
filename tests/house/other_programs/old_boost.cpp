// The part of a C++17 program that uses a Boost.Asio of its own: a strand, a timer and a socket.
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/version.hpp>

/// @returns the version of Boost, or 0 if a handler did not run
extern "C" int use_own_asio()
{
    namespace asio = boost::asio;
    asio::io_context context;
    asio::ip::tcp::acceptor acceptor{context, {asio::ip::address_v4::loopback(), 0}};
    asio::ip::tcp::socket socket{asio::make_strand(context)};
    asio::steady_timer timer{context, std::chrono::milliseconds{1}};
    int handlers = 0;
    auto const count = [&](boost::system::error_code code) { handlers += code ? 0 : 1; };
    socket.async_connect(acceptor.local_endpoint(), count);
    timer.async_wait(count);
    context.run();
    return handlers == 2 ? BOOST_VERSION : 0;
}
