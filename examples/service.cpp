// A service with workers, confirmed results, retries, dead letters and graceful shutdown.
// usage: service [URL [INPUT [OUTPUT [OUTPUT_URL]]]]
// [all]
#include <sluice/client/client.hpp>
#include <sluice/client/structs.hpp>

#include <boost/asio/signal_set.hpp>
#include <boost/asio/thread_pool.hpp>

#include <print>

namespace client = sluice::client;
using namespace std::chrono_literals;

struct order {
    std::int64_t id = 0;
    std::uint16_t count = 0;
};
BOOST_DESCRIBE_STRUCT(order, (), (id, count))

struct invoice {
    std::int64_t order = 0;
    int cents = 0;
};
BOOST_DESCRIBE_STRUCT(invoice, (), (order, cents))

int main(int argc, char** argv)
try {
    std::stop_source stop;
    boost::asio::thread_pool signal_thread{1};
    boost::asio::signal_set signals{signal_thread, SIGINT, SIGTERM};
    signals.async_wait([&](auto&&...) { stop.request_stop(); });

    // The log reports each disconnect and reconnect at the level info.
    client::container container{{.log_threshold = client::log_level::info}};
    client::connection_options const options{.reconnect = {}};
    auto const connection = container.connect(argc > 1 ? argv[1] : "amqp://localhost", options);
    auto const output = argc > 4 ? container.connect(argv[4], options) : connection;
    auto const invoices = output.open_sender(client::queue_address(argc > 3 ? argv[3] : "out"));

    // Returning accepts the order. An exception retries it, for as long as an outage lasts.
    auto const handle = [&](client::delivery const& delivery) {
        order next;
        try {
            next = delivery.as<order>();
        } catch (boost::system::system_error const& invalid) {
            return delivery.reject(invalid.what());
        }
        if (invoices.error())  // The sender has ended for good, so no retry can succeed.
            stop.request_stop();
        invoices.send(invoice{next.id, next.count * 250}, {.total_timeout = 20s});
    };
    // Give the queue a dead-letter target, or most brokers delete a rejected order.
    auto const orders = connection.consume(client::queue_address(argc > 2 ? argv[2] : "in"), handle,
                                           {.concurrency = 8});

    orders.wait(stop.get_token(), 25s);  // It throws if the consumer has ended by itself.
    if (auto const why = invoices.error())
        throw std::runtime_error{why->text};
    connection.close();
    std::println("processed {} orders", orders.status().accepted);
} catch (std::exception const& e) {
    std::println(stderr, "{}", e.what());
    return 1;
}
// [all]
