// 1.3.0: with `reconnect`, a link ends when the peer closes it without an error.
#include <sluice/client/client.hpp>

#include <chrono>
#include <iostream>

int main()
{
    namespace client = sluice::client;
    client::container container;
    client::server_handlers handlers;
    handlers.on_link = [](client::link_request const& request) {
        auto const sender = request.accept_sender();
        for (int i = 0; i < 3; ++i) sender.send("row");
        sender.close();
    };
    auto const listener = container.listen("127.0.0.1", 0, {}, handlers);

    client::connection_options options;
    options.reconnect.emplace();
    auto const receiver =
        container.connect("amqp://" + listener.address(), options).open_receiver("rows");
    int received = 0;
    try {
        for (; received < 4; ++received) receiver.receive(std::chrono::minutes{1}).accept();
    } catch (boost::system::system_error const& e) {
        if (received == 3 && e.code() == sluice::error::link_detached_by_peer)
            return 0;
        std::cerr << e.what() << '\n';
    }
    std::cerr << "received " << received << " messages\n";
    return 1;
}
