// A receiver that is dropped during an outage leaves its link name to its successor.
#include "broker.hpp"
#include "support/relay.hpp"

#include <boost/asio/use_future.hpp>

namespace sluice::test::broker_model::successors {
namespace {

TEST(OverlappingReceivers, OneThatIsDroppedInAnOutageDoesNotStealItsSuccessorsLink)
{
    auto const queue = client::queue_address(unique_name());
    relay line{{.port = broker_port()}};
    client::container container{quiet()};
    auto const connection = container.connect(url_at(line.port()), real_rabbitmq::recovering());
    auto const earlier = connection.begin();  // Sessions come back in this order.
    auto const later = connection.begin();
    client::receiver_options named;
    named.name = unique_name();
    auto const to = later.open_sender(queue);
    to.send("old").or_throw();
    {
        auto const from = later.open_receiver(queue, named);
        auto const d = from.receive(20s);
        auto const changes = connection.state_changes();
        line.set_shut(true);
        line.reset_all();
        while (changes.next(20s).value().state != client::connection_state::recovering) {}
        std::ignore = d.try_accept();  // It is stale if the broker resumes no deliveries.
    }
    auto opening = earlier.async_open_receiver(queue, named, boost::asio::use_future);
    connection.async_sleep(1ms, boost::asio::use_future).get();
    line.set_shut(false);
    auto const successor = opening.get();
    to.send("new").or_throw();
    while (real_rabbitmq::accept_text(successor) != "new") {}
    connection.begin().end();
    EXPECT_FALSE(successor.error());
}

}  // namespace
}  // namespace sluice::test::broker_model::successors
