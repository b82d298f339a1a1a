// ActiveMQ Artemis: a queue and a durable subscription.
//   artemis amqp://user:password@host
#include <sluice/client/client.hpp>
#include <sluice/client/source_filters.hpp>

#include <iostream>

namespace client = sluice::client;
using namespace std::chrono_literals;

int main(int argc, char** argv)
try {
    std::string const url = argc > 1 ? argv[1] : "amqp://localhost";
    // [main]
    client::container container{"shop"};  // The broker finds the subscription by this id.
    auto const connection = container.connect(url);

    connection.open_sender("orders").send("one tea");
    auto const orders = connection.open_receiver("orders");

    auto const news =
        connection.open_receiver("news", client::subscribe({.name = "audit", .durable = true}));
    connection.open_sender(client::topic_address("news")).send("tea is ready");

    for (auto const& receiver : {orders, news}) {
        auto const delivery = receiver.receive(30s);
        std::cout << delivery.message().body_text().value() << '\n';
        delivery.accept();
    }
    // [main]
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
