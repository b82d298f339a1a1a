// Coroutines: a producer and a consumer that run concurrently on one session.
//   send_receive_awaitable [amqp://user:password@host:port] [address] [count]
#include <sluice/client/client.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/multiple_exceptions.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <iostream>

namespace asio = boost::asio;
namespace client = sluice::client;
using namespace asio::experimental::awaitable_operators;
using namespace std::chrono_literals;

// [coroutines]
asio::awaitable<void> produce(client::sender sender, int count)
{
    for (int i = 0; i < count; ++i) {
        sluice::message const m{"message " + std::to_string(i)};
        co_await sender.async_send(m);  // throws unless accepted
    }
    std::cout << count << " sent\n";
}

asio::awaitable<void> consume(client::receiver receiver, int count)
{
    for (int i = 0; i < count; ++i) {
        auto const delivery = co_await receiver.async_receive(10s);
        if (i == 0)
            std::cout << "first: " << delivery.message().body_text().value_or("") << '\n';
        delivery.try_accept();  // Settling does not wait, so it needs no co_await.
    }
    std::cout << count << " received\n";
}
// [coroutines]

asio::awaitable<void> run(client::container& container, std::string url, std::string name,
                          int count)
{
    auto const connection = co_await container.async_connect(url);
    auto const queue = client::queue_address(name);
    auto const receiver = co_await connection.async_open_receiver(queue);

    // With as_tuple, a failure is an error code, and the returned handle has its cause.
    auto const [failed, sender] =
        co_await connection.async_open_sender(queue, asio::as_tuple(asio::use_awaitable));
    if (failed)
        throw std::runtime_error{sender.error()->text};

    try {  // Both run concurrently. If one fails, the other is cancelled.
        co_await (produce(sender, count) && consume(receiver, count));
    } catch (asio::multiple_exceptions const& e) {
        std::rethrow_exception(e.first_exception());
    }
    co_await connection.async_close();
}

int main(int argc, char** argv)
try {
    client::container container;  // Its threads do the I/O.
    asio::io_context io;          // It runs the coroutines.
    asio::co_spawn(io,
                   run(container, argc > 1 ? argv[1] : "amqp://localhost", argc > 2 ? argv[2] : "q",
                       argc > 3 ? std::stoi(argv[3]) : 100),
                   [](std::exception_ptr const& failure) {
                       if (failure)
                           std::rethrow_exception(failure);
                   });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
