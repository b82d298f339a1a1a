// What a broker makes of a new address, with default options.
#include "topic_rig.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <boost/asio/use_future.hpp>

#include <tuple>
#include <vector>

namespace sluice::test::topics::addresses {
namespace {

/// The test broker makes the addresses that start with "test." queues by itself.
struct ArtemisAddress : topic_rig {
    std::string manage(std::string const& operation, std::string const& arguments,
                       std::string const& resource = "broker") const
    {
        message request{arguments};
        request.application_properties["_AMQ_ResourceName"] = resource;
        request.application_properties["_AMQ_OperationName"] = operation;
        auto reply = client::requester::open(connection.default_session(), "activemq.management")
                         .request(request);
        std::string result{reply.body_text().value_or("")};
        EXPECT_EQ(reply.application_properties["_AMQ_OperationSucceeded"], value{true}) << result;
        return result;
    }

    std::string const address = "new." + name;
};

TEST_F(ArtemisAddress, ANewOneKeepsItsMessagesForALaterReceiver)
{
    send_numbers(connection.open_sender(address), 0, 3);
    expect_numbers(connection.open_receiver(address), 0, 3);
}

TEST_F(ArtemisAddress, ANewOneIsAQueueAlsoIfAReceiverComesFirst)
{
    connection.open_receiver(address).close();
    send_numbers(connection.open_sender(address), 0, 3);
    expect_numbers(connection.open_receiver(client::queue_address(address)), 0, 3);
}

TEST_F(ArtemisAddress, ATopicStaysOneForPlainSendersAndReceivers)
{
    auto const first = connection.open_receiver(client::topic_address(address));
    auto const second = connection.open_receiver(address);
    send_numbers(connection.open_sender(address), 0, 4);
    expect_numbers(first, 0, 4);
    expect_numbers(second, 0, 4);
    EXPECT_THAT(failure_of([&] { connection.open_receiver(client::queue_address(address)); }),
                HasSubstr("not configured for queue"));
}

TEST_F(ArtemisAddress, AQueueRefusesPublishersAndSubscribersWithTheRemedy)
{
    auto const from = connection.open_receiver(address);
    for (int round = 0; round < 2; ++round) {  // The first refusal has not added a topic.
        EXPECT_THAT(failure_of([&] { publisher(address); }), HasSubstr("delete the address"));
        EXPECT_THAT(failure_of([&] { connection.open_receiver(client::topic_address(address)); }),
                    HasSubstr("delete the address"));
    }
    send_numbers(connection.open_sender(address), 0, 1);
    expect_numbers(from, 0, 1);
}

TEST_F(ArtemisAddress, APublisherCreatesATopicAlsoIfItMayNotSubscribe)
{
    manage("addSecuritySettings", "[\"" + address + R"(","amq","amq","amq","amq","nobody",
                                   "amq","amq","amq","amq","amq"])");
    auto const to = publisher(address);
    auto const from = connect_as(name).open_receiver(
        address, client::subscribe({.name = "audit", .durable = true}));
    send_numbers(to, 0, 3);
    expect_numbers(from, 0, 3);
}

// The broker keeps the queue of a subscriber who may not consume from it, or may not delete it.
TEST_F(ArtemisAddress, APublisherWithFewRightsCollectsNoMessages)
{
    for (auto const& [topic, roles] :
         {std::pair{address + ".a", R"("amq","nobody","amq","amq","amq","amq")"},
          std::pair{address + ".b", R"("amq","amq","amq","amq","amq","nobody")"}}) {
        manage("addSecuritySettings",
               "[\"" + topic + "\"," + roles + R"(,"amq","amq","amq","amq"])");
        auto const to = publisher(topic);
        send_numbers(to, 0, 3);
        EXPECT_EQ(manage("getMessageCount", "[]", "address." + topic), "[0]") << roles;
    }
}

TEST_F(ArtemisAddress, AnUnsubscribeWithoutTheRightToDeleteFails)
{
    manage("addSecuritySettings", "[\"" + address + R"(","amq","amq","amq","nobody","amq",
                                   "amq","amq","amq","amq","amq"])");
    auto const from = connect_as(name).open_receiver(
        address, client::subscribe({.name = "audit", .durable = true}));
    EXPECT_THAT(failure_of([&] { from.unsubscribe(); }), HasSubstr("may still collect"));
}

TEST_F(ArtemisAddress, ANewOneIsAQueueForAUserWhoMayNotBrowse)
{
    // The roles to send, consume, create and delete queues of both kinds, manage, browse, and
    // create and delete addresses.
    manage("addSecuritySettings", "[\"" + address + R"(","amq","amq","amq","amq","amq",
                                   "amq","amq","nobody","amq","amq"])");
    send_numbers(connection.open_sender(address), 0, 3);
    client::receiver_options browsing;
    browsing.source.distribution_mode = "copy";
    EXPECT_THAT(failure_of([&] { connection.open_receiver(address, browsing); }),
                HasSubstr("unauthorized-access"));
    expect_numbers(connection.open_receiver(address), 0, 3);
}

TEST_F(ArtemisAddress, OneThatVanishesInAnOutageIsAQueueAgain)
{
    client::connection_options options;
    options.reconnect = client::reconnect_options{.initial_delay = 1500ms, .jitter = 0};
    auto const cut = container.connect(url_at(line.port()), options);
    auto const to = cut.open_sender(address);
    line.reset_all();
    manage("deleteAddress", "[\"" + address + "\",true]");
    ASSERT_TRUE(eventually([&] { return cut.reconnects() > 0; }));
    send_numbers(to, 0, 3);
    expect_numbers(connection.open_receiver(address), 0, 3);
}

TEST_F(ArtemisAddress, AsManySendersOpenAtOnceAsTheSessionHasHandles)
{
    auto const session = connection.begin({.handle_max = 7});
    std::vector<std::future<client::sender>> opening(8);
    for (std::size_t i = 0; i < opening.size(); ++i)
        opening[i] =
            session.async_open_sender(address + std::to_string(i), boost::asio::use_future);
    std::vector<client::sender> senders;
    for (auto& each : opening) send_numbers(senders.emplace_back(each.get()), 0, 1);
    session.end();
    for (std::size_t i = 0; i < opening.size(); ++i)
        expect_numbers(connection.open_receiver(address + std::to_string(i)), 0, 1);
}

TEST_F(ArtemisAddress, AnEndRightBehindAnOpenIsAnswered)
{
    for (int round = 0; round < 50; ++round) {
        auto const session = connection.begin();
        auto opening = session.async_open_sender(address, boost::asio::use_future);
        if (round % 2 == 0)
            opening.wait();
        session.end();
    }
}

TEST_F(ArtemisAddress, ADurableSourceOnATopicNeedsAFixedContainerIdAndLeavesNothing)
{
    std::ignore = publisher(address);
    client::receiver_options options;
    options.name = "audit";
    options.source.durable = terminus_durability::configuration;
    EXPECT_THAT(failure_of([&] { connection.open_receiver(address, options); }),
                HasSubstr("container_options::id"));
    connection.close();
    connection = container.connect(url, {.container_id = container.id()});
    auto const to = publisher(address);
    send_numbers(to, 0, 1);
    auto const from = connection.open_receiver(address, options);
    send_numbers(to, 1, 2);
    expect_numbers(from, 1, 2);
}

TEST_F(ArtemisAddress, ALargeMessageFollowsAnAbortedOne)
{
    auto const to = connection.open_sender(address);
    auto const from = connection.open_receiver(address);
    std::string const large(400'000, 'x');
    for (int round = 0; round < 10; ++round) {
        to.stream().write_data(std::as_bytes(std::span{large}));
        to.send(large, {.total_timeout = 20s});
        ASSERT_EQ(take(from), large);
    }
}

using RabbitMq4Address = topic_rig;
using RabbitMq3Address = topic_rig;

TEST_F(RabbitMq4Address, ABareNameDeclaresADurableQueue)
{
    auto const management = rabbitmq::management::open(connection);
    std::ignore = connection.open_sender(name + ".to");
    std::ignore = connection.open_receiver(client::queue_address(name + ".from"));
    // A declaration fails if the queue exists with another durability.
    for (auto const* const end : {".to", ".from"})
        EXPECT_NO_THROW(management.declare_queue({.name = name + end}));
}

TEST_F(RabbitMq4Address, ATemporaryQueueNeedsNoCapability)
{
    client::receiver_options options;
    options.source.dynamic = true;
    auto const from = connection.open_receiver("", options);
    send_numbers(connection.open_sender(from.address()), 0, 1);
    expect_numbers(from, 0, 1);
}

TEST_F(RabbitMq3Address, ABareNameDeclaresADurableQueue)
{
    send_numbers(connection.open_sender(name), 0, 1);
    client::receiver_options durable;
    durable.source.durable = terminus_durability::unsettled_state;
    expect_numbers(connection.open_receiver(name, durable), 0, 1);
}

}  // namespace
}  // namespace sluice::test::topics::addresses
