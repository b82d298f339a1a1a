// A dispatcher with default options loses nothing on RabbitMQ 4. Runs under interop/with-broker.
#include "support/numbered.hpp"

#include <sluice/client/client.hpp>

#include <gtest/gtest.h>

#include <cstdlib>
#include <future>
#include <string>

namespace sluice::test::dispatcher_on_rabbitmq {
namespace {

// NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
client::connection connect_to_broker(client::container& container)
{
    static auto const status =
        std::system(R"("$BROKERS/rabbitmq4/rabbitmq4" declare --dir "$BROKER_DIR" -- )"
                    "quorum:dispatcher-quorum stream:dispatcher-stream");
    auto const* const port = std::getenv("BROKER_PORT");
    if (!port || status != 0)
        throw std::runtime_error{"cannot declare the queues; run this under interop/with-broker"};
    return container.connect(std::string{"amqp://guest:guest@127.0.0.1:"} + port);
}
// NOLINTEND(concurrency-mt-unsafe)

constexpr char quorum[] = "/queues/dispatcher-quorum";
constexpr char stream[] = "/queues/dispatcher-stream";

struct RabbitMq4Dispatcher : testing::Test {
    /// Attaches first, because a stream's receiver starts at the end. Then sends 1 to `last`.
    client::receiver filled(std::string const& address, int last) const
    {
        client::receiver_options manual;
        manual.credit_window = 0;
        auto receiver = session.open_receiver(address, manual);
        auto const sender = connection.open_sender(address);
        for (int n = 1; n <= last; ++n) sender.send(std::to_string(n)).or_throw();
        return receiver;
    }

    client::container container;
    client::connection connection = connect_to_broker(container);
    client::session session = connection.begin();
};

TEST_F(RabbitMq4Dispatcher, RecoversMoreOftenThanTheDeliveryLimitAllows)
{
    dispatch::dispatcher d{session, {.mode = dispatch::acknowledge::by_user}};
    auto const c = d.register_consumer(filled(quorum, 50));
    d.start();
    for (int round = 0; round != 25; ++round) {
        ASSERT_EQ(take(c, 1), numbers{1}) << "round " << round;
        d.recover();
    }
    EXPECT_EQ(take(c, 50), from_to(1, 50));
    d.acknowledge();
    d.close();
    session.end();
}

TEST_F(RabbitMq4Dispatcher, ShortRunsLeaveTheOtherMessagesInAQuorumQueue)
{
    filled(quorum, 50).close();
    for (int n = 1; n <= 50; ++n) {
        dispatch::dispatcher d{connection.begin()};
        auto const c = d.register_consumer(d.session().open_receiver(quorum));
        d.start();
        ASSERT_EQ(take(c, 1), numbers{n});
        d.close();
        d.session().end();
    }
}

TEST_F(RabbitMq4Dispatcher, SkipsNothingOfAStreamWhenItsConsumerIsRegisteredAgain)
{
    dispatch::dispatcher d{session};
    auto const c = d.register_consumer(filled(stream, 150));
    d.start();
    for (int first = 1; first < 150; first += 30) {
        ASSERT_EQ(take(c, 30), from_to(first, first + 29));
        d.register_consumer(d.unregister_consumer(c));
    }
}

TEST_F(RabbitMq4Dispatcher, RecoversOnAStream)
{
    dispatch::dispatcher d{session, {.mode = dispatch::acknowledge::by_user}};
    auto const c = d.register_consumer(filled(stream, 150));  // more than the prefetch
    d.start();
    EXPECT_EQ(take(c, 1), numbers{1});
    d.recover();
    EXPECT_EQ(take(c, 150), from_to(1, 150));
}

TEST_F(RabbitMq4Dispatcher, RetriesAfterAListenerThrows)
{
    for (auto const* const address : {quorum, stream}) {
        auto calls = 0;
        std::promise<unsigned> failures;
        dispatch::dispatcher d{session};
        d.register_consumer(filled(address, 1), {}, [&](client::delivery const& m) {
            if (++calls < 3)
                throw std::runtime_error{"not yet"};
            failures.set_value(m.view().header.prior_deliveries());
        });
        d.start();
        auto result = failures.get_future();
        ASSERT_EQ(result.wait_for(patience), std::future_status::ready) << address;
        EXPECT_EQ(result.get(), 0U) << address;
    }
}

}  // namespace
}  // namespace sluice::test::dispatcher_on_rabbitmq
