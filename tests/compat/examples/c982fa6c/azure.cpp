// Azure Service Bus and Event Hubs: azure CONNECTION_STRING
// It uses a queue "orders", a queue "chat" with sessions, and an event hub "hub".
#include <sluice/azure/azure.hpp>

#include <boost/asio/io_context.hpp>

#include <iostream>

namespace azure = sluice::azure;
using namespace std::chrono_literals;

namespace {

void queues(azure::connection const& connection)
{
    // [send]
    auto const sender = connection.open_sender("orders");
    sender.send(azure::data_message("order 1"));

    auto batch = sender.make_batch();
    for (auto const* const body : {"order 2", "order 3"}) {
        while (!batch.try_add(azure::data_message(body))) {  // The batch is full.
            sender.send(batch);
            batch = sender.make_batch();
        }
    }
    sender.send(batch);

    auto const tomorrow = std::chrono::system_clock::now() + 24h;
    auto const numbers = sender.schedule({azure::data_message("reminder")}, tomorrow);
    sender.cancel_scheduled(numbers);
    // [send]

    // [receive]
    auto const receiver = connection.open_receiver("orders");
    for (int i = 0; i < 3; ++i) {
        auto const order = receiver.receive(60s);
        if (auto const text = order.message.body_text()) {
            std::cout << *text << '\n';
            receiver.complete(order);
        } else {
            receiver.dead_letter(order, {.reason = "NotText"});
        }
    }
    // [receive]
}

void sessions(azure::connection const& connection)
{
    // [sessions]
    auto message = azure::data_message("hello");
    message.properties.group_id = "alice";  // the session id
    connection.open_sender("chat").send(message);

    auto const receiver = connection.open_receiver("chat", {.next_session = true});
    auto const received = receiver.receive(60s);
    std::cout << "session " << *receiver.session_id() << ": "
              << received.message.body_text().value_or("") << '\n';
    receiver.complete(received);
    // [sessions]
}

// [events]
boost::asio::awaitable<void> events(sluice::client::container& container, std::string text)
{
    azure::connection_options const options;
    auto const connection = co_await azure::async_connect(container, text, options);
    auto const partitions = co_await connection.async_partition_ids("hub");

    azure::partition_options const from{.start = azure::event_position::latest()};
    auto const receiver = co_await connection.async_open_partition("hub", partitions[0], from);
    auto const sender = co_await connection.async_open_sender("hub/Partitions/" + partitions[0]);
    co_await sender.async_send(azure::data_message("21.5"));

    auto const event = co_await receiver.async_receive(60s);
    std::cout << event.message.body_text().value_or("") << " at offset " << event.offset << '\n';
    co_await connection.async_close();
}
// [events]

}  // namespace

int main(int argc, char** argv)
try {
    if (argc != 2) {
        std::cerr
            << "usage: azure 'Endpoint=sb://...;SharedAccessKeyName=...;SharedAccessKey=...'\n";
        return 2;
    }
    std::string const connection_string = argv[1];
    {
        // [open]
        sluice::client::container container;
        auto const connection = azure::connect(container, connection_string);
        // [open]
        queues(connection);
        sessions(connection);
    }
    boost::asio::io_context io;
    sluice::client::container direct{
        sluice::client::container_options{.io_executor = io.get_executor()}};
    boost::asio::co_spawn(io, events(direct, connection_string), [&](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
        io.stop();
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << "azure: " << e.what() << '\n';
    return 1;
}
