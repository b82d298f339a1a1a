// 1.5.0: a requester sends a correlation id that is set as it is. A gateway can pass one request's
// on to several concurrent requests, if their server replies with the message id.
#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>

#include <boost/asio/use_future.hpp>

#include <cstdlib>
#include <iostream>
#include <vector>

namespace client = sluice::client;
using boost::asio::use_future;
using namespace std::chrono_literals;

int main()
try {
    client::container container;
    auto const session = container.connect(std::getenv("NODE_URL")).begin();
    auto const customer = client::requester::open(session, "orders");
    auto const pending = customer.async_request(sluice::message{"order"}, use_future);
    auto const order = session.open_receiver("orders").receive(1min).message();

    auto const gateway = client::requester::open(session, "parts");
    std::vector<std::future<sluice::message>> replies;
    for (std::size_t i = 0; i < 3; ++i) {
        sluice::message part{std::to_string(i)};
        part.properties = order.properties;
        part.properties.message_id = nullptr;
        replies.push_back(gateway.async_request(part, use_future));
    }

    auto const server = session.open_receiver("parts");
    auto const back = session.open_sender(gateway.reply_address());
    for (std::size_t i = 0; i < replies.size(); ++i) {
        auto const request = server.receive(1min);
        auto part = request.message();
        request.accept();
        if (part.properties.correlation_id != order.properties.correlation_id)
            throw std::runtime_error{"the server cannot tell which order a part belongs to"};
        part.properties.correlation_id = part.properties.message_id;
        back.send(part).or_throw();
        if (replies[i].get().body_text() != std::to_string(i))
            throw std::runtime_error{"a request got another one's reply"};
    }
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
