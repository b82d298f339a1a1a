// Compiled with BOOST_ASIO_DISABLE_CO_AWAIT: uses a blocking call, a callback and a future.
#include <sluice/channel/channel.hpp>
#include <sluice/channel/select.hpp>
#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/use_future.hpp>

#include <future>

int main()
{
    namespace client = sluice::client;
    sluice::node::node broker;
    if (!broker.listen("127.0.0.1", 0))
        return 2;
    std::promise<bool> received;
    client::container container;
    auto const connection = container.connect(broker.url());
    auto const sender = connection.open_sender("q");
    auto const receiver = connection.open_receiver("q");
    receiver.async_receive([&](client::error_code code, client::delivery const& d) {
        if (!code)
            d.accept();
        received.set_value(!code);
    });
    auto const outcome = sender.async_send(sluice::message{"hello"}, boost::asio::use_future).get();
    return outcome.accepted() && received.get_future().get() ? 0 : 1;
}
