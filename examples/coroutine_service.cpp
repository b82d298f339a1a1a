// A complete service on one thread, with reconnect logging and graceful shutdown on SIGTERM.
// It forwards each message of one queue to another: coroutine_service [URL] [FROM] [TO]
#include <sluice/client/client.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

#include <iostream>

namespace asio = boost::asio;
namespace client = sluice::client;
using namespace std::chrono_literals;

asio::awaitable<void> forward(client::receiver from, client::sender to)
try {
    client::send_options const bounded{.total_timeout = 20s};
    while (true) {
        auto const delivery = co_await from.async_receive();
        co_await to.async_send(delivery.for_next_hop(), bounded);
        delivery.try_accept();
    }
} catch (boost::system::system_error const& e) {
    if (e.code() != sluice::error::closed_locally)  // The receiver was stopped.
        throw;
}

asio::awaitable<void> serve(std::string url, std::string input, std::string output)
{
    auto const executor = co_await asio::this_coro::executor;
    // The log reports each disconnect and reconnect at the level info.
    client::container container{client::container_options{.log_threshold = client::log_level::info,
                                                          .io_executor = executor}};
    client::connection_options const recovering{.reconnect = client::reconnect_options{}};
    auto const connection = co_await container.async_connect(url, recovering);
    auto const to = co_await connection.async_open_sender(client::queue_address(output));
    auto const from = co_await connection.async_open_receiver(client::queue_address(input));

    asio::signal_set signals{executor, SIGINT, SIGTERM};
    signals.async_wait([from](client::error_code, int) { from.async_stop(25s, asio::detached); });
    co_await forward(from, to);
    co_await connection.async_close();
}

int main(int argc, char** argv)
try {
    asio::io_context io;
    asio::co_spawn(io,
                   serve(argc > 1 ? argv[1] : "amqp://localhost", argc > 2 ? argv[2] : "in",
                         argc > 3 ? argv[3] : "out"),
                   [](std::exception_ptr const& failed) {
                       if (failed)
                           std::rethrow_exception(failed);
                   });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
