// A consumer whose handlers are coroutines, on one thread, with graceful shutdown on SIGTERM.
// It sends a result for each order: coroutine_consumer [URL [INPUT [OUTPUT]]]
#include <sluice/client/client.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/signal_set.hpp>

#include <iostream>
#include <memory>
#include <optional>
#include <stdexcept>

namespace asio = boost::asio;
namespace client = sluice::client;
using namespace std::chrono_literals;

/// The service's own work. It returns nothing for an order that can never be processed.
std::optional<std::string> process(client::delivery const& order)
try {
    return order.message().body_text();
} catch (boost::system::system_error const&) {  // It is malformed.
    return std::nullopt;
}

asio::awaitable<void> serve(std::string url, std::string input, std::string output)
{
    auto const executor = co_await asio::this_coro::executor;
    client::container container{client::container_options{.io_executor = executor}};
    client::connection_options const recovering{.reconnect = {}};
    auto const connection = co_await container.async_connect(url, recovering);
    auto const results = co_await connection.async_open_sender(client::queue_address(output));
    auto const signals = std::make_shared<asio::signal_set>(executor, SIGINT, SIGTERM);

    // Returning accepts the order. An exception retries it.
    auto const handle = [results, signals](client::delivery order) -> asio::awaitable<void> {
        if (results.error())  // The sender has ended for good, so no retry can succeed.
            signals->cancel();
        auto const result = process(order);
        client::send_options const bounded{.total_timeout = 20s};
        if (result)
            co_await results.async_send(*result, bounded);
        else
            order.reject();
    };
    client::consumer_options const options{.concurrency = 8};
    auto const orders =
        co_await connection.async_consume(client::queue_address(input), handle, options);

    // Run until a signal comes or the consumer ends, for example because its queue was deleted.
    orders.async_wait(asio::bind_executor(executor, [signals](auto) { signals->cancel(); }));
    client::error_code error;
    co_await signals->async_wait(asio::redirect_error(asio::use_awaitable, error));
    auto const failure = orders.error() ? orders.error() : results.error();

    // After its timeout, for example in an outage, the stop cancels the handlers.
    co_await orders.async_stop(25s, asio::redirect_error(asio::use_awaitable, error));
    co_await connection.async_close();
    if (failure)
        throw std::runtime_error{failure->text};
    if (error)
        throw boost::system::system_error{error, "the consumer did not stop in time"};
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
