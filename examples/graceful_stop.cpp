// A pipelined producer and a consumer that outlast an outage, and stop on SIGTERM even during one.
// usage: graceful_stop produce|consume URL
// The producer sends numbered orders to the queue `orders` until it is stopped.
#include <sluice/client/client.hpp>

#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include <iostream>

namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

// [run]
std::stop_source stopping;

void run(std::string const& url, auto work)
{
    std::stop_source deadline;
    boost::asio::thread_pool signal_thread{1};
    boost::asio::signal_set signals{signal_thread, SIGINT, SIGTERM};
    boost::asio::steady_timer grace{signal_thread};
    signals.async_wait([&](client::error_code cancelled, int) {
        if (cancelled)
            return;
        stopping.request_stop();
        grace.expires_after(3s);
        grace.async_wait([&](auto) { deadline.request_stop(); });  // Calls that still wait throw.
    });

    client::container container;
    auto const connection = container.connect(url, {.reconnect = {}}, deadline.get_token());
    work(connection, deadline.get_token());
    connection.async_close(client::until_stopped{deadline.get_token()});
}
// [run]

// [producer]
void produce(client::connection const& connection, std::stop_token const& deadline)
{
    client::send_pipeline const pipeline{
        connection.open_sender(client::queue_address("orders"), deadline),
        {.send = {.timeout = client::no_timeout}}};
    for (std::int64_t first = 0; !stopping.stop_requested(); first += 100) {
        try {
            for (auto n = first; n < first + 100; ++n) {
                sluice::message m{"tea"};
                m.properties.message_id = "order-" + std::to_string(n);
                m.application_properties["region"] = "north";
                pipeline.push(m, deadline);
            }
            pipeline.flush(deadline).or_throw();
        } catch (...) {
            std::cerr << "unconfirmed from order-" << first << '\n';
            throw;
        }
    }
}
// [producer]

// [consumer]
void handle(client::delivery const& order)
{
    auto const m = order.message();  // Keep it: `region` points into it.
    auto const* const region = m.application_properties.find("region");
    if (!region)
        return order.reject();
    std::cout << id_text(m.properties.message_id) << " for " << region->text().value_or("?")
              << ", delivery count " << m.header.delivery_count.value_or(0) << std::endl;
}

void consume(client::connection const& connection, std::stop_token const& deadline)
{
    auto const orders = connection.async_consume(client::queue_address("orders"), handle,
                                                 client::until_stopped{deadline});
    orders.wait(stopping.get_token(), 3s);  // It throws if the consumer has ended by itself.
}
// [consumer]

}  // namespace

int main(int argc, char** argv)
try {
    std::string const role = argc == 3 ? argv[1] : "";
    if (role != "produce" && role != "consume") {
        std::cerr << "usage: graceful_stop produce|consume URL\n";
        return 2;
    }
    run(argv[2], role == "produce" ? produce : consume);
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
