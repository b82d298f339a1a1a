// A call on a temporary handle completes, although the handle is gone before its result.
#include "support/client.hpp"
#include "support/eventually.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/transaction.hpp>
#include <sluice/node/node.hpp>

#include <gtest/gtest.h>

#include <atomic>

namespace sluice::test::temporary_handles_test {
namespace {

struct TemporaryHandle : testing::Test {
    TemporaryHandle()
    {
        node.listen("127.0.0.1", 0).value();
        connection = container->connect(node.url());
    }
    /// A handler that holds a copy of `calls` until it is destroyed.
    auto counted()
    {
        ++started;
        return [held = calls](auto const&...) { ++*held; };
    }
    bool all_complete() const
    {
        return eventually([&] { return *calls == started && calls.use_count() == 1; });
    }

    node::node node;
    std::shared_ptr<std::atomic<int>> calls = std::make_shared<std::atomic<int>>(0);
    int started = 0;
    std::optional<client::container> container{std::in_place};
    client::connection connection;
};

TEST_F(TemporaryHandle, DroppingANotificationsObjectEndsItsWaits)
{
    {
        auto const named = connection.closed();
        named.async_next(counted());
    }
    EXPECT_EQ(calls.use_count(), 1);
    container.reset();
    EXPECT_EQ(*calls, 0);
}

TEST_F(TemporaryHandle, AWaitOnATemporaryCopyEndsWithTheNamedObject)
{
    {
        auto const named = connection.closed();
        client::notifications{named}.async_next(counted());
    }
    container.reset();
    EXPECT_EQ(*calls, 0);
    EXPECT_EQ(calls.use_count(), 1);
}

TEST_F(TemporaryHandle, WaitsOnTemporaryNotificationsComplete)
{
    auto const session = connection.begin();
    auto const sender = session.open_sender("q");
    auto const receiver = session.open_receiver("q");
    connection.closed().async_next(counted());
    connection.state_changes().async_next(counted());
    connection.blocked().async_next(counted());
    sender.outcomes().async_next(counted());
    sender.detached().async_next(counted());
    receiver.link_state_changes().async_next(counted());
    container->connect(node.url()).closed().async_next(counted());
    connection.open_receiver("dropped").detached().async_next(counted());
    connection.close();
    EXPECT_TRUE(all_complete()) << *calls << " of " << started;
}

TEST_F(TemporaryHandle, CallsOnTemporariesComplete)
{
    container->connect(node.url()).async_open_sender("q", counted());
    container->connect(node.url()).async_sleep(client::no_timeout, counted());
    connection.begin().async_open_receiver("empty", counted());
    connection.begin().begin_transaction().async_commit(counted());
    connection.open_sender("q").async_send(message{"a"}, counted());
    connection.open_receiver("empty").async_receive(counted());
    connection.open_receiver("empty").async_drain(counted());
    client::send_pipeline{connection.open_sender("q")}.async_push(message{"a"}, counted());
    client::send_pipeline{connection.open_sender("q")}.async_flush(counted());
    connection.consume("idle", [](client::delivery const&) {})
        .async_stop(client::default_timeout, counted());
    client::requester::open(connection.begin(), "service").async_request(message{"a"}, counted());
    EXPECT_TRUE(all_complete()) << *calls << " of " << started;
}

}  // namespace
}  // namespace sluice::test::temporary_handles_test
