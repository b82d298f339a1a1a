// RabbitMQ 4: topology, a stream, direct reply-to and OAuth 2.0 tokens.
//   rabbitmq amqp://user:password@host [amqp://host TOKEN_FILE]
// [includes]
#include <sluice/client/client.hpp>
#include <sluice/rabbitmq/rabbitmq.hpp>

namespace client = sluice::client;
namespace rabbitmq = sluice::rabbitmq;
using namespace std::chrono_literals;
// [includes]

#include <fstream>
#include <iostream>

namespace {

void expect(sluice::message const& m, std::string const& text)
{
    if (m.body_text() != text)
        throw std::runtime_error{"expected '" + text + "', got " + to_string(m)};
    std::cout << text << '\n';
}

void route(std::string const& url)
{
    // [topology]
    client::container container;
    auto const connection = container.connect(url, {.reconnect = {}});
    auto const management = rabbitmq::management::open(connection);
    management.declare_exchange({.name = "shop", .type = "topic"});
    management.declare_queue({.name = "orders", .type = rabbitmq::queue_type::quorum});
    management.bind({.source = "shop", .to_queue = "orders", .key = "order.#"});

    // AMQP 0-9-1 consumers need text in a data section.
    auto const sender = connection.open_sender(rabbitmq::exchange_address("shop", "order.eu"),
                                               {.text_as_data = true});
    sender.send("one tea");

    auto const receiver = connection.open_receiver(rabbitmq::queue_address("orders"));
    auto const delivery = receiver.receive(30s);
    delivery.accept();
    // [topology]
    expect(delivery.message(), "one tea");
}

void dead_letter(client::connection const& connection, rabbitmq::management const& management)
{
    management.declare_queue({.name = "refused"});
    management.declare_queue({.name = "teas",
                              .type = rabbitmq::queue_type::quorum,
                              .arguments = {{"x-dead-letter-exchange", ""},
                                            {"x-dead-letter-routing-key", "refused"},
                                            {"x-message-ttl", 10min}}});
    connection.open_sender(rabbitmq::queue_address("teas")).send("blue tea");
    auto const teas = connection.open_receiver(rabbitmq::queue_address("teas"));
    auto const delivery = teas.receive(30s);
    // [dead letter]
    delivery.modify({.undeliverable_here = true,
                     .message_annotations = sluice::value_map{{"x-opt-reason", "no such tea"}}});
    // [dead letter]
    auto const refused = connection.open_receiver(rabbitmq::queue_address("refused"));
    auto const letter = refused.receive(30s);
    letter.accept();
    expect(sluice::message{letter.message().message_annotations.at("x-opt-reason")}, "no such tea");
}

void read_a_stream(client::connection const& connection, rabbitmq::management const& management)
{
    // [stream]
    management.declare_queue({.name = "events", .type = rabbitmq::queue_type::stream});
    auto const address = rabbitmq::queue_address("events");
    auto const sender = connection.open_sender(address);
    for (auto const* const region : {"us", "eu"}) {
        sluice::message event{region};
        event.application_properties["region"] = region;
        sender.send(event);
    }

    auto const receiver = connection.open_receiver(
        address, rabbitmq::read_stream(
                     {.offset = rabbitmq::stream_position::first, .sql = "region = 'eu'"}));
    auto const delivery = receiver.receive(30s);
    std::cout << "offset " << rabbitmq::offset_of(delivery.message()).value() << '\n';
    delivery.accept();
    // [stream]
    expect(delivery.message(), "eu");
}

void ask(client::connection const& connection, rabbitmq::management const& management)
{
    management.declare_queue({.name = "prices", .auto_delete = true});
    auto const serving =
        client::responder::open(connection.begin(), rabbitmq::queue_address("prices"),
                                [](sluice::message const&) { return sluice::message{"2.50"}; });
    // [request]
    auto const prices =
        connection.open_requester(rabbitmq::queue_address("prices"), rabbitmq::direct_reply_to());
    auto const reply = prices.request("tea");
    // [request]
    expect(reply, "2.50");
}

void log_in_with_tokens(std::string const& url, std::string const& token_file)
{
    client::container container;
    // [tokens]
    auto const fetch = [token_file] {  // Or ask your identity provider.
        rabbitmq::access_token token{.expires_in = 10min};
        std::ifstream{token_file} >> token.text;
        return token;
    };
    auto const connection =
        container.connect(url, {.token = [fetch] { return fetch().text; }, .reconnect = {}});
    rabbitmq::token_renewal const renewal{connection, fetch};
    // [tokens]
    connection.open_sender(rabbitmq::queue_address("orders")).send("one coffee");
}

}  // namespace

int main(int argc, char** argv)
try {
    std::string const url = argc > 1 ? argv[1] : "amqp://guest:guest@localhost";
    route(url);
    client::container container;
    auto const connection = container.connect(url);
    auto const management = rabbitmq::management::open(connection);
    dead_letter(connection, management);
    read_a_stream(connection, management);
    ask(connection, management);
    if (argc > 3)
        log_in_with_tokens(argv[2], argv[3]);
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
