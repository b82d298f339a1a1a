// Broker-J's virtual hosts: a wrong name, a restart, and the timeout of a transaction.
#include "broker_j_rest.hpp"
#include "support/client_rig.hpp"
#include "support/eventually.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <string>

namespace sluice::test::virtual_hosts {
namespace {

using broker_j::manage;
using testing::HasSubstr;

/// A virtual host of its own, with the queue "q".
struct BrokerJVirtualHost : testing::Test {
    BrokerJVirtualHost()
    {
        manage("PUT", node, R"({"type": "JSON"})");
        manage("PUT", "virtualhost/" + name + '/' + name,
               R"({"type": "Memory", "storeTransactionIdleTimeoutClose": 1000,
                   "housekeepingCheckPeriod": 200})");
        manage("PUT", "queue/" + name + '/' + name + "/q", "{}");
    }
    ~BrokerJVirtualHost() override { manage("DELETE", node); }

    client::connection connect()
    {
        client::connection_options options;
        options.reconnect.emplace().on_failure = [this](client::failed_attempt const& attempt) {
            refusals += attempt.why->error.condition == condition::not_found ? 1 : 0;
        };
        return container.connect(url + "?hostname=" + name, options);
    }

    static client::sender sender_on(client::connection const& connection)
    {
        client::sender_options options;
        options.durable = false;  // The store is in memory.
        return connection.open_sender("q", options);
    }

    std::string const name = "shop" + std::to_string(::getpid());
    std::string const node = "virtualhostnode/" + name;
    std::string const url = real_rabbitmq::url_at(real_rabbitmq::broker_port());
    std::atomic<int> refusals{0};
    client::container container{client::container_options{.log_threshold = client::log_level::off}};
};

TEST_F(BrokerJVirtualHost, AWrongNameFailsWithTheBrokersRefusal)
{
    auto const unknown = in_background([&] { container.connect(url + "?hostname=nope"); }).get();
    EXPECT_EQ(unknown.code, error::connection_closed_by_peer);
    EXPECT_THAT(unknown.what, HasSubstr("refused by the peer: amqp:not-found"));
    EXPECT_THAT(in_background([&] { container.connect(url + "?vhost=" + name); }).get().what,
                HasSubstr("?hostname=" + name));
}

TEST_F(BrokerJVirtualHost, AReconnectOutlastsAStoppedNode)
{
    auto const connection = connect();
    auto const to = sender_on(connection);
    manage("POST", node, R"({"desiredState": "STOPPED"})");
    EXPECT_TRUE(eventually([&] { return refusals >= 2 || connection.error(); }));
    manage("POST", node, R"({"desiredState": "ACTIVE"})");
    EXPECT_TRUE(to.send("x").accepted());
}

TEST_F(BrokerJVirtualHost, ACommitAfterAReconnectNamesTheTransactionsTimeout)
{
    auto const connection = connect();
    auto const to = sender_on(connection);
    auto const tx = connection.default_session().begin_transaction();
    to.send("x", tx.posting());
    ASSERT_TRUE(eventually([&] { return connection.reconnects() == 1; }));
    auto const commit = in_background([&] { tx.commit(); }).get();
    EXPECT_EQ(commit.code, error::transaction_rolled_back);
    EXPECT_THAT(commit.what, HasSubstr("amqp:transaction:timeout"));
}

}  // namespace
}  // namespace sluice::test::virtual_hosts
