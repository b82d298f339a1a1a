// Sluice's side of the tests in this folder, where the command cannot play it.
// usage: library_peer request URL QUEUE [REPLY_QUEUE [CAPABILITY]]   prints the reply to "tea"
//        library_peer respond URL QUEUE                              until standard input ends
//        library_peer subscribe URL TOPIC BACKUP_URL                 prints each message
//        library_peer forward URL SOURCE TARGET COUNT [CAPABILITY]   the capability is the target's
#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/client/source_filters.hpp>

#include <iostream>
#include <stdexcept>
#include <string>
#include <tuple>
#include <vector>

namespace {

namespace client = sluice::client;
using words = std::vector<std::string>;

void request(client::container& container, words const& arguments)
{
    auto const connection = container.connect(arguments.at(1));
    client::requester_options options;
    options.sender.text_as_data = arguments.at(2).starts_with("/queues/");
    if (arguments.size() > 3)
        options.reply_to = arguments[3];
    if (arguments.size() > 4)
        options.receiver.source.capabilities = {arguments[4]};
    auto const service =
        client::requester::open(connection.begin(), client::queue_address(arguments[2]), options);
    std::cout << service.request(sluice::message{"tea"}).body_text().value() << '\n';
    connection.close();
}

void respond(client::container& container, words const& arguments)
{
    auto const connection = container.connect(arguments.at(1));
    auto const serving = client::responder::open(
        connection.begin(), client::queue_address(arguments.at(2)),
        [](sluice::message const& m) { return sluice::message{"re: " + m.body_text().value()}; });
    std::cin.get();
    serving.stop();
    connection.close();
}

void forward(client::container& container, words const& arguments)
{
    auto const connection = container.connect(arguments.at(1));
    client::sender_options options;
    if (arguments.size() > 5)
        options.target.capabilities = {arguments[5]};
    auto const to = connection.open_sender(arguments.at(3), options);
    auto const from = connection.open_receiver(arguments[2]);
    for (auto left = std::stoi(arguments.at(4)); left > 0; --left) {
        auto const d = from.receive(std::chrono::seconds{20});
        to.send(d.for_next_hop());
        d.accept();
    }
    connection.close();
}

[[noreturn]] void subscribe(client::container& container, words const& arguments)
{
    client::connection_options options;
    options.container_id = "subscriber";
    options.reconnect = client::reconnect_options{.urls = {arguments.at(3)}};
    auto const connection = container.connect(arguments[1], options);
    auto const news = connection.open_receiver(
        arguments[2], client::subscribe({.name = "audit", .durable = true}));
    std::cout << "subscribed" << std::endl;
    for (;;) {
        auto const d = news.receive();
        std::cout << d.message().body_text().value() << std::endl;
        std::ignore = d.try_accept();
    }
}

}  // namespace

int main(int argc, char** argv)
try {
    words const arguments(argv + 1, argv + argc);
    client::container container;
    if (arguments.at(0) == "request")
        request(container, arguments);
    else if (arguments[0] == "respond")
        respond(container, arguments);
    else if (arguments[0] == "forward")
        forward(container, arguments);
    else if (arguments[0] == "subscribe")
        subscribe(container, arguments);
    else
        throw std::invalid_argument{"unknown mode " + arguments[0]};
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
