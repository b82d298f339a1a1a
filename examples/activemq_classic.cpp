// ActiveMQ Classic: two connections, a queue and a topic.
//   activemq_classic amqp://user:password@host
#include <sluice/client/client.hpp>

#include <iostream>

namespace client = sluice::client;
using namespace std::chrono_literals;

int main(int argc, char** argv)
try {
    std::string const url = argc > 1 ? argv[1] : "amqp://localhost";
    // [main]
    client::container container;
    auto const producer = container.connect(url, {.container_id = "shop-producer"});
    auto const consumer = container.connect(url, {.container_id = "shop-consumer"});

    auto const orders = consumer.open_receiver("orders");
    auto const news = consumer.open_receiver(client::topic_address("news"));
    producer.open_sender("orders").send("one tea");
    producer.open_sender(client::topic_address("news")).send("tea is ready");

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
