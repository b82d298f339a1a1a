// A pipelined producer and a consumer that outlast an outage, and stop on SIGTERM even during one.
// usage: graceful_stop produce|consume URL
// The producer sends numbered orders to the queue `orders` until it is stopped.
#include <sluice/client/client.hpp>

#include <csignal>
#include <future>
#include <iostream>

namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

// [run]
std::atomic<bool> stopping{false};

void run(std::string const& url, auto work)
{
    for (int const number : {SIGINT, SIGTERM}) std::signal(number, [](int) { stopping = true; });
    client::container container;
    std::stop_source grace;
    auto done = std::async(std::launch::async, [&, deadline = grace.get_token()] {
        auto const connection =
            container.connect(url, {.reconnect = client::reconnect_options{}}, deadline);
        work(connection, deadline);
        connection.async_close(client::until_stopped{deadline});
    });
    while (!stopping && done.wait_for(50ms) != std::future_status::ready) {}
    done.wait_for(3s);
    grace.request_stop();  // Calls that still wait now throw.
    done.get();
}
// [run]

// [producer]
void produce(client::connection const& connection, std::stop_token const& deadline)
{
    client::send_pipeline const pipeline{
        connection.open_sender(client::queue_address("orders"), deadline),
        {.send = {.timeout = client::no_timeout}}};
    for (std::int64_t first = 0; !stopping; first += 100) {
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
    auto const orders = connection.async_consume(client::queue_address("orders"), handle, {},
                                                 client::until_stopped{deadline});
    while (!stopping && !orders.error()) std::this_thread::sleep_for(50ms);
    orders.stop(3s);
    orders.wait();  // throws if it ended by itself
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
