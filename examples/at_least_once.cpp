// At-least-once delivery from producer to consumer: at_least_once [URL] [QUEUE]
// [all]
#include <sluice/client/client.hpp>

#include <iostream>
#include <set>

namespace client = sluice::client;
using namespace std::chrono_literals;

constexpr unsigned orders = 20;

void produce(client::connection const& connection, std::string const& queue)
{
    auto const sender = connection.open_sender(client::queue_address(queue));
    for (unsigned i = 0; i < orders; ++i) {
        sluice::message m{"one tea"};
        m.properties.message_id = "order-" + std::to_string(i);  // for deduplication
        sender.send(m, {.timeout = client::no_timeout});         // It outlasts any outage.
    }
}

void consume(client::connection const& connection, std::string const& queue)
{
    // The credit window is the prefetch.
    auto const receiver =
        connection.open_receiver(client::queue_address(queue), {.credit_window = 10});
    std::set<std::string> done;  // A real service stores this with the results of its work.
    while (done.size() < orders) {
        auto const delivery = receiver.receive(30s);
        auto const id = id_text(delivery.message().properties.message_id);
        if (done.insert(id).second)
            std::cout << "processed " << id << '\n';
        // Accept only after the work is done. If this fails, the broker redelivers the message.
        delivery.try_accept();
    }
}

int main(int argc, char** argv)
try {
    client::container container{"order-service"};  // A fixed container-id, unique per instance.
    auto const connection =
        container.connect(argc > 1 ? argv[1] : "amqp://localhost", {.reconnect = {}});
    std::string const queue = argc > 2 ? argv[2] : "orders";
    produce(connection, queue);
    consume(connection, queue);
    connection.close();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
// [all]
