// Messages that are still on their way when their receiver ends count as no failed delivery.
#include "broker_j_rest.hpp"
#include "topic_rig.hpp"

#include <sluice/client/send_pipeline.hpp>

#include <functional>

namespace sluice::test::topics::crossing_messages {
namespace {

struct AnyBrokerCrossing : topic_rig {
    static constexpr int count = 100;
    /// Opens a receiver, and returns while its first messages are on their way.
    using opener = std::function<client::receiver(client::session const&)>;

    void expect_no_failures(char const* ending, std::function<void(opener const&)> const& program)
    {
        SCOPED_TRACE(ending);
        client::send_pipeline const to{connection.open_sender(address)};
        for (int i = 0; i < count; ++i) to.push(message{std::to_string(i)});
        to.flush().or_throw();
        for (auto pause = 0us; pause < 1ms; pause += 100us)
            program([&](client::session const& on) {
                auto from = on.open_receiver(address, options);
                std::this_thread::sleep_for(pause);
                return from;
            });
        auto const from = connection.open_receiver(address, options);
        unsigned failures = 0;
        for (int i = 0; i < count; ++i) {
            auto const d = from.receive(20s);
            failures += d.view().header.prior_deliveries();
            d.accept();
        }
        EXPECT_EQ(failures, 0u);
        from.stop();
    }

    void expect_no_failures_from_stops()
    {
        auto const session = connection.begin();
        expect_no_failures("stop", [&](opener const& open) { open(session).stop(); });
        expect_no_failures("last handle", [&](opener const& open) { open(session); });
        expect_no_failures("session end", [&](opener const& open) {
            auto const own = connection.begin();
            auto const from = open(own);
            own.end();
        });
    }

    std::string address = name;
    client::receiver_options options;
};
using BrokerJCrossing = AnyBrokerCrossing;

TEST_F(AnyBrokerCrossing, NoOrderlyEndCountsAsAFailure)
{
    if (broker.starts_with("rabbitmq"))
        GTEST_SKIP() << "a classic queue does not count deliveries";
    expect_no_failures_from_stops();
    expect_no_failures("close", [&](opener const& open) { open(connection.begin()).close(); });
    expect_no_failures("connection close", [&](opener const& open) {
        client::container other;
        auto const own = other.connect(url);
        auto const from = open(own.begin());
        own.close();
    });
    expect_no_failures("return from main", [&](opener const& open) {
        client::container own;
        open(own.connect(url).begin());
    });
}

TEST_F(BrokerJCrossing, NoStopOfADurableSubscriberCountsAsAFailure)
{
    address = topic;
    connection = container.connect(url, sole(name));
    options = client::subscribe({.name = "audit", .durable = true});
    connection.open_receiver(address, options).stop();
    expect_no_failures_from_stops();
    connection.open_receiver(address, options).unsubscribe();
}

TEST_F(BrokerJCrossing, AnExclusiveQueueTakesTheSuccessorOfADroppedReceiver)
{
    broker_j::manage("PUT", "queue/default/default/" + address, R"({"exclusive": "LINK"})");
    expect_no_failures_from_stops();
}

}  // namespace
}  // namespace sluice::test::topics::crossing_messages
