#include "support/node_rig.hpp"

#include <gtest/gtest.h>

#include <optional>

namespace sluice::test::optional_options_test {
namespace {

using client::connection_options;
using client::reconnect_options;

TEST(OptionalOptions, EmptyBracesTurnReconnectionOn)
{
    std::optional<node::node> broker{std::in_place};
    auto const port = broker->listen("127.0.0.1", 0).value();
    client::container container{{.log_threshold = client::log_level::off}};
    auto const connection =
        container.connect("amqp://127.0.0.1:" + std::to_string(port), {.reconnect = {}});
    broker.emplace();
    ASSERT_TRUE(broker->listen("127.0.0.1", port));
    EXPECT_TRUE(eventually([&] { return connection.reconnects() == 1; }));
}

TEST(OptionalOptions, AServerWithEmptyTlsOptionsDoesNotListenWithoutTls)
{
    client::container container;
    auto const listening = [&] { return container.listen("127.0.0.1", 0, {.tls = {}}); };
    EXPECT_EQ(get(in_background(listening)).code, error::tls_setup_failed);
    node::node broker{{.tls = {}}};
    auto const port = broker.listen("127.0.0.1", 0);
    ASSERT_FALSE(port);
    EXPECT_EQ(port.error(), error::tls_setup_failed);
}

TEST(OptionalOptions, AreOffUnlessNamed)
{
    EXPECT_FALSE(connection_options{}.reconnect);
    EXPECT_FALSE(connection_options{.no_delay = false}.reconnect);
    EXPECT_FALSE(connection_options{.reconnect = std::nullopt}.reconnect);
    EXPECT_FALSE(client::listener_options{}.tls);
    EXPECT_FALSE(node::node_options{}.tls);
}

TEST(OptionalOptions, AreAssignedAsAnOptionalIs)
{
    connection_options options;
    options.reconnect = {};
    EXPECT_TRUE(options.reconnect.has_value());
    options.reconnect = std::nullopt;
    EXPECT_TRUE(options.reconnect == std::nullopt);
    options.reconnect = {.max_attempts = 1};
    EXPECT_EQ(options.reconnect->max_attempts, 1U);
    options.reconnect = {{.max_attempts = 2}};
    EXPECT_EQ(options.reconnect->max_attempts, 2U);
    reconnect_options const settings{.max_attempts = 3};
    options.reconnect = settings;
    EXPECT_EQ((*options.reconnect).max_attempts, 3U);
    options.reconnect.emplace().max_attempts = 4;
    auto const copy = options;
    options.reconnect.reset();
    EXPECT_EQ(copy.reconnect.value().max_attempts, 4U);
    options = copy;
    EXPECT_TRUE(options.reconnect);
    options = {};
    EXPECT_FALSE(options.reconnect);
}

TEST(OptionalOptions, ConvertToAndFromAnOptional)
{
    std::optional<reconnect_options> const off;
    std::optional<reconnect_options> const on{reconnect_options{.max_attempts = 5}};
    connection_options options{.reconnect = on};
    std::optional<reconnect_options> kept = options.reconnect;
    EXPECT_EQ(kept.value().max_attempts, 5U);
    options.reconnect = off;
    EXPECT_FALSE(options.reconnect);
    kept = options.reconnect;
    EXPECT_FALSE(kept);
    EXPECT_FALSE(connection_options{.reconnect = off}.reconnect);
    EXPECT_FALSE(connection_options{.reconnect = std::optional<reconnect_options>{}}.reconnect);
}

}  // namespace
}  // namespace sluice::test::optional_options_test
