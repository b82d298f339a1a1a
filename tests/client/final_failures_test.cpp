// Which failures a reconnecting client takes as final, and the cause that it reports.
#include "support/recovery_rig.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>

namespace sluice::test::final_failures_test {
namespace {

using testing::HasSubstr;

constexpr milliseconds patience{20'000};

bytes naming(char const* product)
{
    return encoded(value{value_map{{symbol{"product"}, product}}});
}

bool comes_back_after(detach const& frame, char const* product,
                      client::connection_options const& options = recovering())
{
    auto const properties = naming(product);
    client_rig rig{from_zero(), options, {.container_id = "peer", .properties = {properties}}};
    auto const sender = rig.sender();
    auto const detached = sender.detached();
    rig.peer.send(frame);
    return detached.next(patience).value().comes_back;
}

TEST(DetachWithoutError, IsFinalIfItClosesTheLink)
{
    EXPECT_FALSE(comes_back_after({.closed = true}, "a server"));
    EXPECT_TRUE(comes_back_after({.closed = false}, "a server"));
}

TEST(DetachWithoutError, IsRetriedOnAKnownBroker)
{
    for (auto const* const product : {"qpid", "ActiveMQ", "apache-activemq-artemis", "RabbitMQ"}) {
        EXPECT_TRUE(comes_back_after({.closed = true}, product)) << product;
    }
}

TEST(DetachWithoutError, IsRetriedIfThePolicySaysSo)
{
    auto options = recovering();
    options.reconnect->policy = [](auto const&) { return std::optional{milliseconds{1}}; };
    EXPECT_TRUE(comes_back_after({.closed = true}, "a server", options));
}

TEST(DetachWithoutError, IsRetriedIfAnEndFollows)
{
    recovery_rig rig;
    auto const sender = rig.sender();
    auto frames = scripted_peer::encoded(detach{.closed = true});
    auto const ending = scripted_peer::encoded(end{});
    frames.insert(frames.end(), ending.begin(), ending.end());
    rig.peer.send_octets(frames);
    rig.peer.skip_to<end>();
    rig.peer.begin_session();
    EXPECT_EQ(rig.peer.skip_to<attach>()->name, sender.name());
}

/// Broker-J sends such an open before the close with which it refuses a connection.
void open_without_limits(scripted_peer& peer)
{
    auto const properties = naming("Apache Qpid Broker-J Core");
    peer.open_connection(
        {.container_id = "p", .max_frame_size = 0, .channel_max = 0, .properties = {properties}});
}

TEST(OpenWithoutLimits, IsInvalidUnlessACloseFollows)
{
    for (auto const closes : {true, false}) {
        scripted_peer peer;
        client::container container;
        auto call = in_background(
            [&] { return container.connect(peer.url(), {.audit = client::audit_mode::off}); });
        open_without_limits(peer);
        if (closes)
            peer.send(close{.error = error_view{.condition = "amqp:not-allowed"}});
        else
            peer.send(begin{});
        auto const result = get(call);
        EXPECT_EQ(result.code, closes ? error::connection_closed_by_peer : error::invalid_value);
        EXPECT_THAT(result.what, HasSubstr(closes ? "amqp:not-allowed" : "max-frame-size is 0"));
    }
}

}  // namespace
}  // namespace sluice::test::final_failures_test
