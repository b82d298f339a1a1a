// 1.1.0: a program that turns Asio's coroutines off can use the blocking calls and callbacks.
#define BOOST_ASIO_DISABLE_CO_AWAIT

#include <sluice/channel/channel.hpp>
#include <sluice/channel/select.hpp>
#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <cstdlib>
#include <future>
#include <string>

int main()
{
    namespace client = sluice::client;
    std::promise<bool> received;
    client::container container;
    auto const connection = container.connect(std::getenv("NODE_URL"));
    auto const session = connection.begin();
    auto const sender = session.open_sender("q");
    auto const receiver = session.open_receiver("q");
    receiver.async_receive([&](client::error_code code, client::delivery d) {
        if (!code)
            d.accept();
        received.set_value(!code);
    });
    if (!sender.async_send(sluice::message{"hello"}, boost::asio::use_future).get().accepted()
        || !received.get_future().get())
        return 1;

    auto const words = sluice::channel<std::string>::open(connection, "words", {.capacity = 1});
    words.send("hello");
    return words.recv() == "hello" ? 0 : 1;
}
