// Qpid Broker-J: a virtual host, an existing queue and a topic exchange.
//   broker_j amqp://user:password@host VIRTUAL_HOST QUEUE
#include <sluice/client/client.hpp>
#include <sluice/client/source_filters.hpp>

#include <iostream>

namespace client = sluice::client;
using namespace std::chrono_literals;

int main(int argc, char** argv)
try {
    std::string const url = argc > 1 ? argv[1] : "amqp://localhost";
    std::string const virtual_host = argc > 2 ? argv[2] : "default";
    std::string const queue = argc > 3 ? argv[3] : "orders";
    // [main]
    client::container container;
    auto const connection = container.connect(url, {.hostname = virtual_host});

    connection.open_sender(queue).send("one tea");
    auto const orders = connection.open_receiver(queue);

    auto const filter = client::source_filters{.topic_binding = "news.#"}.encoded();
    auto const news = connection.open_receiver("amq.topic", {.source = {.filter = filter}});
    sluice::message m{"tea is ready"};
    m.properties.subject = "news.kitchen";  // the routing key
    connection.open_sender("amq.topic").send(m);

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
