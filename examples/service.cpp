// A service with workers, confirmed results, retries, dead letters and graceful shutdown.
// usage: service [URL [INPUT [OUTPUT [OUTPUT_URL]]]]
// [all]
#include <sluice/client/client.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

#include <atomic>
#include <iostream>
#include <optional>

namespace asio = boost::asio;
namespace client = sluice::client;
using namespace std::chrono_literals;

/// The service's own work. It returns nothing for an order that can never be processed.
std::optional<client::encoded_message> process(client::delivery const& order)
try {
    if (order.message().body_text() == "poison")
        return std::nullopt;
    return order.for_next_hop();
} catch (boost::system::system_error const&) {  // It is malformed.
    return std::nullopt;
}

int main(int argc, char** argv)
try {
    asio::io_context main_thread;
    asio::signal_set signals{main_thread, SIGINT, SIGTERM};
    std::atomic<std::size_t> processed{0};

    // The log reports each disconnect and reconnect at the level info.
    client::container container{{.log_threshold = client::log_level::info}};
    client::connection_options const options{.reconnect = client::reconnect_options{}};
    auto const connection = container.connect(argc > 1 ? argv[1] : "amqp://localhost", options);
    auto const output = argc > 4 ? container.connect(argv[4], options) : connection;
    auto const results =
        output.open_sender(client::queue_address(argc > 3 ? argv[3] : "out"), {.durable = true});

    // Returning accepts the order. An exception retries it, for as long as an outage lasts.
    auto const handle = [&](client::delivery const& order) {
        auto const result = process(order);
        if (!result)
            return order.reject({.condition = "app:invalid-order", .description = "invalid order"});
        if (results.error())  // The sender has ended for good, so no retry can succeed.
            main_thread.stop();
        results.send(*result, {.total_timeout = 20s});
        ++processed;
    };
    // Give the queue a dead-letter target (on RabbitMQ, `dead-letter-exchange`). Without one, most
    // brokers delete an order that is rejected, or that restarts have brought to its delivery
    // limit. On Broker-J, also set `maximumDeliveryAttempts`, or a rejected order keeps returning.
    auto const orders = connection.consume(client::queue_address(argc > 2 ? argv[2] : "in"), handle,
                                           {.concurrency = 8});

    // Run until a signal comes or the consumer ends, for example because its queue was deleted.
    auto const quit = [&](client::error_code, auto const&) { main_thread.stop(); };
    signals.async_wait(quit);
    auto const ended = orders.ended();
    ended.async_next(asio::bind_executor(main_thread, quit));
    main_thread.run();

    orders.stop(25s);  // Every handler has returned, so `results` and `processed` may go.
    orders.wait();     // Throws the cause if it ended by itself.
    if (auto const why = results.error())
        throw std::runtime_error{why->text};
    connection.close();
    std::cout << "processed " << processed << " orders\n";
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
// [all]
