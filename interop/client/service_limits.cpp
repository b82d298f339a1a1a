// Consumers and responders at the limits of a broker's queues. Runs under interop/with-broker.
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <stdexcept>
#include <string>

namespace sluice::test::service_limits {
namespace {

using namespace std::chrono_literals;
using client::queue_address;

struct rig : testing::Test {
    char const* const port = std::getenv("BROKER_PORT");  // NOLINT(concurrency-mt-unsafe)
    std::atomic<bool> down{true};
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection connection =
        container.connect(std::string{"amqp://guest:guest@127.0.0.1:"}
                          + (port ? port : throw std::runtime_error{"use with-broker"}));
    std::string const name = "limits." + container.id();
};

struct ArtemisService : rig {
    bool takes_settings_as_json() const { return !connection.remote().version.starts_with("2.2"); }
    std::string manage(char const* operation, std::string const& arguments) const
    {
        message request{"[" + arguments + "]"};
        request.application_properties["_AMQ_ResourceName"] = "broker";
        request.application_properties["_AMQ_OperationName"] = operation;
        auto reply = client::requester::open(connection.default_session(), "activemq.management")
                         .request(request);
        EXPECT_EQ(reply.application_properties["_AMQ_OperationSucceeded"], value{true}) << reply;
        return reply.body_text().value_or("");
    }
    void configure(std::string const& settings) const
    {
        manage("addAddressSettings", '"' + name + R"(","{)" + settings + R"(}")");
    }
    client::responder serve() const
    {
        return client::responder::open(connection.begin(), requests,
                                       [](message const&) { return message{"reply"}; });
    }

    client::typed_address const requests = queue_address(name + ".requests");
};

TEST_F(ArtemisService, AFullReplyQueueHoldsUpNoOtherCaller)
{
    if (!takes_settings_as_json())
        GTEST_SKIP() << "this version cannot configure the address";
    configure(R"(\"addressFullMessagePolicy\":\"FAIL\",\"maxSizeMessages\":20)");
    connection.open_sender(queue_address(name)).send("creates the queue").or_throw();
    auto const serving = serve();
    auto const other = client::requester::open(connection.begin(), requests);
    auto const to = connection.open_sender(requests);
    message unread{"request"};
    unread.properties.reply_to = name;
    for (int i = 0; i < 30; ++i) {
        to.send(unread).or_throw();
        ASSERT_EQ(other.request(message{"request"}, 30s).body_text(), "reply");
    }
    EXPECT_GT(serving.undelivered(), 0u);
    EXPECT_EQ(other.counters().late, 0u);
}

TEST_F(ArtemisService, AReplyToATemporaryQueueThatIsGoneCreatesNoQueue)
{
    auto const serving = serve();
    message orphan{"request"};
    orphan.properties.reply_to = name + ".gone";
    orphan.message_annotations[symbol{"x-opt-jms-reply-to"}] = std::int8_t{2};
    connection.open_sender(requests).send(orphan).or_throw();
    ASSERT_TRUE(eventually([&] { return connection.counters().received.accepted == 1; }));
    auto const queues = manage("getQueueNames", "");
    EXPECT_NE(queues.find(requests.name), std::string::npos);
    EXPECT_EQ(queues.find(name + ".gone"), std::string::npos);
}

TEST_F(ArtemisService, AConsumerWarnsWhenItsFailedMessagesCanStopThePaging)
{
    if (!takes_settings_as_json())
        GTEST_SKIP() << "this version cannot configure the address";
    constexpr std::uint64_t pairs = 500;
    configure(R"(\"maxSizeMessages\":10)");
    auto const to = connection.open_sender(queue_address(name));
    message const large{bytes(50'000)};
    for (std::uint64_t i = 0; i < pairs; ++i) {
        to.async_send(large, [](client::error_code, client::outcome const&) {});
        to.async_send(message{"good"}, [](client::error_code, client::outcome const&) {});
    }
    to.send("last").or_throw();
    auto const handle = [&](client::delivery const& d) {
        if (down && d.body().size() > 1'000)
            throw std::runtime_error{"not possible"};
    };
    auto const consuming = connection.consume(
        queue_address(name), handle, {.retry_for = 0ms, .backoff_max = 1s, .keep_failed = true});
    EXPECT_TRUE(eventually([&] { return consuming.status().stalled; }, 60s));
    EXPECT_NE(log.wait_for("max-read-page-bytes"), "");
    EXPECT_LT(consuming.status().accepted, pairs);
    down = false;
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted > 2 * pairs; }, 60s));
    EXPECT_FALSE(consuming.status().stalled);
    consuming.stop();
}

struct RabbitMq4Service : rig {
    auto time_for_releases(rabbitmq::queue_type type, std::uint64_t count) const
    {
        rabbitmq::management::open(connection).declare_queue({.name = name, .type = type});
        auto const address = rabbitmq::queue_address(name);
        connection.open_sender(address).send("job").or_throw();
        auto const began = std::chrono::steady_clock::now();
        auto const consuming = connection.consume(
            address, [](client::delivery const& d) { d.release(); }, {.backoff_max = 10ms});
        EXPECT_TRUE(eventually([&] { return consuming.status().failed_tries >= count; }));
        consuming.stop();
        return std::chrono::steady_clock::now() - began;
    }
};

TEST_F(RabbitMq4Service, AReleaseToAClassicQueueKeepsToBackoffMax)
{
    EXPECT_LT(time_for_releases(rabbitmq::queue_type::classic, 12), 1min);
}

TEST_F(RabbitMq4Service, AReleaseToAQuorumQueueHasTheLongBackoff)
{
    EXPECT_GE(time_for_releases(rabbitmq::queue_type::quorum, 4), 990ms);
}

}  // namespace
}  // namespace sluice::test::service_limits
