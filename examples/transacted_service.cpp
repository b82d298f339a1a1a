// Turns each order into an invoice, once and in order. It outlasts outages of its broker and its
// database, and stops on SIGTERM even during one.
// usage: transacted_service URL PRICES
// It needs the queues `orders` and `invoices`. An order's text names an item. The file PRICES
// stands in for the database, with lines such as "tea 3".
// [all]
#include <sluice/client/client.hpp>
#include <sluice/dispatch/transacted_session.hpp>

#include <atomic>
#include <csignal>
#include <fstream>
#include <future>
#include <iostream>
#include <thread>

namespace client = sluice::client;
namespace dispatch = sluice::dispatch;
using namespace std::chrono_literals;

std::atomic<bool> stopping{false};

// Returns nothing for an order that can never succeed. Throws if a later try can.
std::optional<std::string> invoice_for(client::delivery const& order, std::string const& prices)
{
    std::optional<std::string> wanted;
    try {
        wanted = order.message().body_text();
    } catch (boost::system::system_error const&) {  // It is malformed.
        return std::nullopt;
    }
    std::ifstream database{prices};
    for (std::string item, price; database >> item >> price;)
        if (item == wanted)
            return item.append(" costs ").append(price);
    if (!database.eof())
        throw std::runtime_error{"cannot read " + prices};
    return std::nullopt;
}

void serve(client::connection const& connection, std::string const& prices)
{
    auto const session = connection.begin();  // Each dispatcher needs its own.
    auto const invoices = session.open_sender(client::queue_address("invoices"));
    auto const orders = session.open_receiver(client::queue_address("orders"));

    dispatch::transacted_session work{session};
    auto const bill = [&](client::delivery const& order) {
        auto const invoice = invoice_for(order, prices);
        if (!invoice)
            return order.reject();
        invoices.send(*invoice, work.posting());
        work.commit();  // This accepts the order.
    };
    work.incoming().register_consumer(orders, {}, bill);
    work.incoming().start();
    for (; !stopping; std::this_thread::sleep_for(50ms))
        for (auto const& why : {orders.error(), invoices.error()})
            if (why)
                throw std::runtime_error{why->text};
    work.incoming().close();
    connection.close();
}

int main(int argc, char** argv)
try {
    if (argc != 3)
        throw std::invalid_argument{"usage: transacted_service URL PRICES"};
    std::future<void> done;
    {
        client::container container;
        auto const connection = container.connect(argv[1], {.reconnect = {}});
        for (int const number : {SIGINT, SIGTERM})
            std::signal(number, [](int) { stopping = true; });
        done = std::async(std::launch::async, serve, connection, argv[2]);
        while (!stopping && done.wait_for(50ms) != std::future_status::ready) {}
        done.wait_for(3s);
    }  // The container's destructor fails calls that still wait for a silent broker.
    done.get();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
// [all]
