// Your own types as message bodies: JSON, AMQP maps and a codec of your own. It starts a node.
#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/node/node.hpp>

#include <print>

// [describe]
#include <sluice/client/structs.hpp>

enum class size { small, large };
BOOST_DESCRIBE_ENUM(size, small, large)

struct item {
    std::string name;
    size cup = size::small;
    int count = 0;
};
BOOST_DESCRIBE_STRUCT(item, (), (name, cup, count))

struct order {
    std::int64_t id = 0;
    std::vector<item> items;
    std::optional<std::string> note{};
};
BOOST_DESCRIBE_STRUCT(order, (), (id, items, note))
// [describe]

// [codec]
struct percent {
    std::uint8_t value = 0;
};

template <>
struct sluice::channels::codec<percent> {
    static constexpr std::string_view name = "percent";
    static constexpr std::string_view content_type = "application/x-percent";  // optional

    static void encode(percent const& p, sluice::bytes& out) { out.push_back(std::byte{p.value}); }
    static percent decode(sluice::bytes_view in)
    {
        if (in.size() != 1)
            throw std::invalid_argument{"a percentage has one byte"};
        return {std::to_integer<std::uint8_t>(in.front())};
    }
};
// [codec]

namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

// [reject]
void handle(client::delivery const& delivery)
{
    order received;
    try {
        received = delivery.as<order>();
    } catch (boost::system::system_error const& e) {
        delivery.reject(e.what());
        return;
    }
    std::println("order {} is done", received.id);
    delivery.accept();
}
// [reject]

void send_and_receive(client::sender const& sender, client::receiver const& receiver)
{
    // [send]
    order const teas{.id = 17, .items = {{"tea", size::large, 2}}};
    sender.send(teas);

    auto const delivery = receiver.receive(10s);
    auto const received = delivery.as<order>();
    std::println("{} x {}", received.items[0].count, received.items[0].name);
    delivery.accept();
    // [send]

    // [properties]
    auto m = client::to_message(teas);
    m.properties.message_id = "order-17";
    sender.send(m);
    // [properties]
    handle(receiver.receive(10s));

    // [map]
    sender.send(client::as_map(teas));
    // [map]
    handle(receiver.receive(10s));

    sender.send(R"({"id": 18, "items": [{"name": "tea", "cup": "small", "count": 1.5}]})");
    handle(receiver.receive(10s));
}

void request_and_reply(client::connection const& connection)
{
    // [request]
    auto const serving = connection.open_responder("first", [](sluice::message const& m) {
        return client::to_message(m.as<order>().items.at(0));
    });
    auto const service = connection.open_requester("first");
    auto const first = service.request(order{.items = {{"coffee"}}}).as<item>();
    // [request]
    std::println("first comes {}", first.name);
}

}  // namespace

int main()
try {
    sluice::node::node node;
    auto const port = node.listen("127.0.0.1", 0).value();
    client::container container;
    auto const connection = container.connect(std::format("amqp://127.0.0.1:{}", port));
    auto const sender = connection.open_sender("orders");
    auto const receiver = connection.open_receiver("orders");
    send_and_receive(sender, receiver);
    request_and_reply(connection);

    sender.send(percent{75});
    auto const progress = receiver.receive(10s);
    std::println("{}% are served", progress.as<percent>().value);
    progress.accept();
    connection.close();
} catch (std::exception const& e) {
    std::println(stderr, "structs: {}", e.what());
    return 1;
}
