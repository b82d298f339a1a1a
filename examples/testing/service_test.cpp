// Tests of a service against the embedded broker, as docs/guides/testing.md shows them.
// [fixture]
#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>

#include <gtest/gtest.h>

#include <string>

namespace client = sluice::client;
namespace node = sluice::node;

struct with_broker : testing::Test {
    void SetUp() override { ASSERT_TRUE(broker.listen("127.0.0.1", 0)); }

    /// Waits until the service has settled every message of a queue.
    bool drained(std::string const& queue) const
    {
        return broker.wait_for(queue, [](auto const& q) { return q.length == 0; }).has_value();
    }

    node::node broker{node::like_artemis()};
};
// [fixture]

// [service]
struct order_service {
    explicit order_service(std::string const& url)
    {
        auto const connection = container.connect(url, {.reconnect = {}});
        auto const results = connection.open_sender("results");
        auto const ship = [results](client::delivery const& order) {
            auto const item = order.message().body_text().value_or("");
            if (item.empty())
                return order.reject();
            results.send("shipped " + item);
        };
        orders = connection.consume("orders", ship);
    }

    client::container container;
    client::consumer orders;
};
// [service]

// [tests]
using OrderService = with_broker;

TEST_F(OrderService, ForwardsAnOrder)
{
    order_service const service{broker.url()};
    ASSERT_FALSE(broker.put("orders", sluice::message{"tea"}));
    ASSERT_TRUE(drained("orders"));
    EXPECT_EQ(broker.peek("results").value().at(0).body_text(), "shipped tea");
}
// [tests]

TEST_F(OrderService, DeadLettersAnEmptyOrder)
{
    order_service const service{broker.url()};
    ASSERT_FALSE(broker.put("orders", sluice::message{""}));
    ASSERT_TRUE(drained("orders"));
    EXPECT_EQ(broker.peek("DLQ").value().size(), 1U);
    EXPECT_TRUE(broker.peek("results").value().empty());
}

TEST_F(OrderService, SurvivesALostConnection)
{
    order_service const service{broker.url()};
    broker.drop_connections();
    ASSERT_FALSE(broker.put("orders", sluice::message{"tea"}));
    ASSERT_TRUE(drained("orders"));
    EXPECT_EQ(broker.peek("results").value().at(0).body_text(), "shipped tea");
}
