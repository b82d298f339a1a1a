// The client with default options on brokers with stock settings. Runs under interop/with-broker,
// in the build folder.
#include "support/client_rig.hpp"
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/responder.hpp>
#include <sluice/client/source_filters.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <format>
#include <random>

namespace sluice::test::stock_brokers {
namespace {

using namespace std::chrono_literals;
using client::queue_address;
using testing::HasSubstr;

// NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
std::string broker_host(char const* port_variable = "BROKER_PORT")
{
    auto const* const port = std::getenv(port_variable);
    if (!port)
        throw std::runtime_error{"run this under interop/with-broker"};
    return std::format("127.0.0.1:{}", port);
}
std::string broker_url() { return "amqp://guest:guest@" + broker_host(); }
bool succeeds(std::string const& command) { return std::system(command.c_str()) == 0; }
// NOLINTEND(concurrency-mt-unsafe)

bool rabbitmq4(std::string const& command, std::string const& arguments = {})
{
    return succeeds(R"("$BROKERS/rabbitmq4/rabbitmq4" )" + command + R"( --dir "$BROKER_DIR" )"
                    + arguments);
}

using sluice::test::eventually;

struct AnyBroker : testing::Test {
    message take(std::string const& address) const
    {
        auto const from = connection.open_receiver(queue_address(address));
        auto const d = from.receive(30s);
        d.accept();
        from.close();
        return d.message();
    }

    std::atomic<int> calls{0};
    client::container container{client::container_options{.log_threshold = client::log_level::off}};
    client::connection connection = container.connect(broker_url());
};
using Artemis = AnyBroker;
using BrokerJ = AnyBroker;
using RabbitMq4 = AnyBroker;

TEST_F(AnyBroker, RunsTheReadmeExample)
{
    EXPECT_TRUE(
        succeeds("timeout 30 examples/ten_lines " + broker_url() + " | grep -x 'hello, world'"));
}

TEST_F(AnyBroker, RedeliversAfterAHandlerFails)
{
    connection.open_sender(queue_address("q")).send("x").or_throw();
    auto const from = connection.open_receiver(queue_address("q"));
    from.on_message([this](client::delivery const& d) {
        if (++calls < 3)
            throw std::runtime_error{"bad"};
        d.accept();
    });
    EXPECT_TRUE(eventually([&] { return from.counters().accepted == 1; }));
    EXPECT_FALSE(from.error());
}

TEST_F(AnyBroker, ACloseLogsTheDetachedSendsThatItFails)
{
    recorded_log log;
    client::container own{client::container_options{.log = log.sink()}};
    auto const closed_early = own.connect(broker_url());
    auto const to = closed_early.open_sender(queue_address("q"));
    // An unfinished message holds the others back, however fast the broker is.
    auto const ahead = to.stream();
    for (int i = 0; i < 500; ++i) to.async_send("x", boost::asio::detached);
    closed_early.close();
    EXPECT_THAT(log.wait_for("unseen"), testing::ContainsRegex("q': 500 sends failed"));
}

TEST_F(BrokerJ, ALongSelectorNeedsOnlyTheOptionThatTheErrorNames)
{
    client::receiver_options options;
    options.source.filter =
        client::source_filters{.selector = "tile = '" + std::string(100'000, 'x') + "'"}.encoded();
    EXPECT_THAT([&] { connection.open_receiver("q", options); },
                testing::ThrowsMessage<std::exception>(
                    HasSubstr("raise connection_options::max_frame_size")));
    EXPECT_NO_THROW(container.connect(broker_url(), {.max_frame_size = 262'144})
                        .open_receiver("q", options)
                        .close());
}

TEST_F(BrokerJ, AMissingQueueIsReportedOnceWithAdviceAndCode)
{
    EXPECT_THAT([&] { connection.open_sender("missing"); },
                testing::ThrowsMessage<std::exception>(
                    testing::AllOf(HasSubstr("amqp:not-found"),
                                   testing::Not(testing::ContainsRegex("refused.*refused")),
                                   testing::EndsWith(" [sluice:36]"))));
}

TEST_F(Artemis, RunsTheAtLeastOnceExample)
{
    EXPECT_TRUE(succeeds("examples/at_least_once " + broker_url() + " orders"));
}

TEST_F(Artemis, RunsTheServiceExampleUntilSigterm)
{
    connection.open_sender(queue_address("in")).send(R"({"id":1,"count":2})").or_throw();
    EXPECT_TRUE(succeeds("timeout --preserve-status -k 10 5 examples/service " + broker_url()));
    EXPECT_EQ(take("out").body_text(), R"({"order":1,"cents":500})");
}

TEST_F(Artemis, MovesAPoisonMessageToItsDeadLetterQueue)
{
    connection.open_sender(queue_address("poison")).send("x").or_throw();
    connection.open_receiver(queue_address("poison")).on_message([this](client::delivery const& d) {
        ++calls;
        d.modify();
    });
    EXPECT_EQ(take("DLQ").body_text(), "x");
    EXPECT_EQ(calls, 10);
}

TEST_F(Artemis, KeepsTheConnectionWhenAMessageIsInvalid)
{
    auto const to = connection.open_sender(queue_address("checked"));
    message m{"x"};
    m.properties.subject = "caf\xe9";
    EXPECT_THAT(get(in_background([&] { to.send(m); })).what, HasSubstr("subject"));
    m.properties.subject.reset();
    m.properties.message_id = 42;
    to.send(m).or_throw();
    EXPECT_EQ(take("checked").properties.message_id, value{std::uint64_t{42}});
}

TEST_F(Artemis, KeepsADurableSubscriptionForAFixedContainerId)
{
    auto const options = client::subscribe({.name = "audit", .durable = true});
    {
        client::container first_run{"auditor"};
        auto const subscribing = first_run.connect(broker_url());
        auto const from = subscribing.open_receiver("events", options);
        subscribing.close();
    }
    connection.open_sender(client::topic_address("events")).send("missed").or_throw();
    client::container second_run{"auditor"};
    auto const from = second_run.connect(broker_url()).open_receiver("events", options);
    EXPECT_EQ(from.receive(10s).message().body_text(), "missed");
}

void expect_subscription_to_survive_a_large_message(client::container& container,
                                                    std::string const& topic)
{
    auto options = client::subscribe({.name = "strict", .durable = true});
    options.max_message_size = 1000;
    std::string const large(2000, 'x');
    client::connection_options const sole{.desired_capabilities = {"sole-connection-for-container"},
                                          .container_id = "strict"};
    auto const first = container.connect(broker_url(), sole);
    auto const strict = first.open_receiver(topic, options);
    auto const to = first.open_sender(client::topic_address(topic));
    to.send(large).or_throw();
    EXPECT_THAT(get(in_background([&] { std::ignore = strict.receive(10s); })).what,
                HasSubstr("message-size-exceeded"));
    std::ignore = to.send("behind");
    first.close();

    options.max_message_size = 10'000;
    auto const from = container.connect(broker_url(), sole).open_receiver(topic, options);
    for (auto const& body : {large, std::string{"behind"}}) {
        auto const kept = from.receive(10s);
        EXPECT_EQ(kept.message().body_text(), body);
        kept.accept();
    }
    from.unsubscribe();
}

TEST_F(Artemis, KeepsADurableSubscriptionWhoseLinkFails)
{
    expect_subscription_to_survive_a_large_message(container, "large-events");
}

TEST_F(BrokerJ, KeepsADurableSubscriptionWhoseLinkFails)
{
    expect_subscription_to_survive_a_large_message(container, "amq.fanout");
}

TEST_F(BrokerJ, ItsDetachIsNamedAndNotTheEndThatFollows)
{
    client::sender_options options;
    options.durable = true;
    options.source.outcomes = {"amqp:accepted:list"};
    auto const to = container.connect(broker_url() + "?hostname=memory").open_sender("q", options);
    for (int i = 0; i < 3; ++i) to.async_send("x", [](error_code, client::outcome const&) {});
    for (auto const pause : {0ms, 300ms}) {  // The connection ends with its only link.
        std::this_thread::sleep_for(pause);
        EXPECT_THAT(get(in_background([&] { to.send("x"); })).what,
                    HasSubstr("Non-durable message store"));
    }
}

/// The first steps of a new user, and the usual mistakes, whose errors must say what and where.
struct BrokerJBasics : testing::Test {
    static std::string fresh_address()
    {
        return std::format("test.{:08x}{:08x}", std::random_device{}(), std::random_device{}());
    }
    /// Expects `call` to fail with `code`, or with any if that is `none`. @returns the error's text
    static std::string failure_of(error code, auto call)
    {
        try {
            call();
        } catch (boost::system::system_error const& e) {
            EXPECT_TRUE(code == error::none || e.code() == make_error_code(code)) << e.what();
            return e.what();
        }
        ADD_FAILURE() << "the call did not fail";
        return {};
    }
    std::string refusal_of(error code, std::string const& url)
    {
        return failure_of(code, [&] { container.connect(url); });
    }
    static void expect_silence(client::receiver const& from)
    {
        failure_of(error::timed_out, [&] { std::ignore = from.receive(300ms); });
    }
    static client::delivery expect_next(client::receiver const& from, std::string const& body)
    {
        auto d = from.receive(10s);
        EXPECT_EQ(d.message().body_text(), body);
        return d;
    }
    static void expect_round_trip(client::session const& on)
    {
        auto const queue = fresh_address();
        auto const to = on.open_sender(queue);
        auto const from = on.open_receiver(queue);
        message m{"hello"};
        m.header.durable = false;
        m.properties.subject = "greeting";
        m.properties.message_id = value{"id-1"};
        m.application_properties["n"] = 5;
        EXPECT_TRUE(to.send(m).accepted());
        auto const d = from.receive(10s);
        auto const got = d.message();
        EXPECT_TRUE(got.body == m.body);
        EXPECT_TRUE(got.properties == m.properties);
        EXPECT_TRUE(got.application_properties == m.application_properties);
        d.accept();
        to.send("presettled", {.settled = true});
        expect_next(from, "presettled").accept();
        EXPECT_TRUE(to.try_send("tried").accepted());
        expect_next(from, "tried").accept();
        expect_silence(from);
    }

    std::string const address = fresh_address();
    std::string const host = broker_host();
    client::container container;
    client::connection connection = container.connect(broker_url() + "?sasl=PLAIN");
    client::session session = connection.begin();
};

TEST_F(BrokerJBasics, SendsAndReceivesAfterAPlainLogin)
{
    EXPECT_FALSE(connection.remote().container_id.empty());
    expect_round_trip(session);
    session.end();
    connection.close();
}

TEST_F(BrokerJBasics, SendsAndReceivesOnThePortWithoutUsers)
{
    for (auto const* const query : {"?sasl=anonymous", "?sasl=none", ""}) {
        SCOPED_TRACE(query);
        auto const anonymous =
            container.connect("amqp://" + broker_host("BROKER_ANONYMOUS_PORT") + query);
        expect_round_trip(anonymous.begin());
        anonymous.close();
    }
}

TEST_F(BrokerJBasics, EachOutcomeTakesEffect)
{
    auto const to = session.open_sender(address);
    auto const from = session.open_receiver(address);
    to.send("x").or_throw();
    expect_next(from, "x").release();
    auto const released = expect_next(from, "x");
    auto const count = released.message().header.delivery_count.value_or(0);
    released.modify({.delivery_failed = true});
    auto const modified = expect_next(from, "x");
    EXPECT_EQ(modified.message().header.delivery_count.value_or(0), count + 1);
    modified.reject({.condition = condition::not_allowed, .description = "by the test"});
    failure_of(error::already_settled, [&] { modified.accept(); });
    expect_silence(from);
    to.send("last").or_throw();
    expect_next(from, "last").accept();
    from.close();
    auto const other = session.open_receiver(address);
    expect_next(other, "x").accept();  // The queue has no place for rejected messages.
    expect_silence(other);
}

TEST_F(BrokerJBasics, ADroppedDeliveryComesBack)
{
    auto const to = session.open_sender(address);
    auto const from = session.open_receiver(address);
    to.send("dropped").or_throw();
    expect_next(from, "dropped");
    expect_next(from, "dropped").accept();
}

TEST_F(BrokerJBasics, ManualCreditIsExactAndADrainLeavesNone)
{
    auto const to = session.open_sender(address);
    client::receiver_options manual;
    manual.credit_window = 0;
    auto const from = session.open_receiver(address, manual);
    for (auto const* const body : {"1", "2", "3", "4", "5"}) to.send(body).or_throw();
    expect_silence(from);
    from.add_credit(2);
    for (auto const* const body : {"1", "2"}) expect_next(from, body).accept();
    expect_silence(from);
    from.add_credit(10);
    from.drain();
    for (auto const* const body : {"3", "4", "5"}) expect_next(from, body).accept();
    to.send("after the drain").or_throw();
    expect_silence(from);
    from.add_credit(1);
    expect_next(from, "after the drain").accept();
}

TEST_F(BrokerJBasics, ARefusedLinkNamesItsAddressAndLeavesTheSessionUsable)
{
    auto const names_it = testing::AllOf(HasSubstr("amqp:not-found"), HasSubstr("nowhere"));
    EXPECT_THAT(failure_of(error::link_refused, [&] { session.open_sender("nowhere"); }),
                testing::AllOf(names_it, HasSubstr("check the address")));
    EXPECT_THAT(failure_of(error::link_refused, [&] { session.open_receiver("nowhere"); }),
                names_it);
    expect_round_trip(session);
}

TEST_F(BrokerJBasics, AFailedLoginNamesTheHostAndTheMechanismsButNoPassword)
{
    EXPECT_THAT(refusal_of(error::sasl_auth_failed, "amqp://guest:hunter2@" + host),
                testing::AllOf(HasSubstr("SCRAM-SHA-256"), HasSubstr(host),
                               testing::Not(HasSubstr("hunter2"))));
    EXPECT_THAT(refusal_of(error::sasl_no_common_mechanism, "amqp://" + host),
                testing::AllOf(HasSubstr("ANONYMOUS"), HasSubstr("PLAIN"), HasSubstr(host)));
    EXPECT_THAT(refusal_of(error::sasl_required, "amqp://" + host + "?sasl=none"), HasSubstr(host));
}

/// Before it closes, Broker-J opens with a max-frame-size of 0, which is an error of its own.
TEST_F(BrokerJBasics, AnUnknownVirtualHostIsNamed)
{
    EXPECT_THAT(refusal_of(error::none, broker_url() + "?hostname=elsewhere"),
                testing::AllOf(HasSubstr("amqp:not-found"), HasSubstr("elsewhere")));
}

TEST_F(BrokerJBasics, AClosedPortOrAnInvalidUrlIsExplained)
{
    namespace ip = boost::asio::ip;
    boost::asio::io_context io;
    ip::tcp::acceptor taken{io, ip::tcp::endpoint{ip::address_v4::loopback(), 0}};
    auto const closed = std::format("127.0.0.1:{}", taken.local_endpoint().port());
    taken.close();
    EXPECT_THAT(refusal_of(error::connect_failed, "amqp://" + closed),
                testing::AllOf(HasSubstr(closed), HasSubstr("check that a peer listens")));
    EXPECT_THAT(refusal_of(error::invalid_url, "amqp://127.0.0.1:99999"),
                testing::AllOf(HasSubstr("character 18"), HasSubstr("a port")));
    EXPECT_THAT(refusal_of(error::invalid_url, "http://127.0.0.1"), HasSubstr("amqp://"));
}

TEST_F(RabbitMq4, RunsTheAtLeastOnceExample)
{
    EXPECT_TRUE(succeeds("examples/at_least_once " + broker_url() + " /queues/quorum"));
}

TEST_F(RabbitMq4, BrowsesStreamsAndNeverEmptiesAQueue)
{
    EXPECT_EQ(connection.remote().product, "RabbitMQ");
    client::receiver_options browse;
    browse.source.distribution_mode = "copy";
    auto from_start = browse;
    constexpr symbol offset{"rabbitmq:stream-offset-spec"};
    from_start.source.filter =
        encoded(value{value_map{{offset, described_value{offset, "first"}}}});
    for (std::string const queue : {"/queues/classic", "/queues/quorum"}) {
        connection.open_sender(queue).send("kept").or_throw();
        EXPECT_THAT(get(in_background([&] { connection.open_receiver(queue, browse); })).what,
                    HasSubstr("cannot browse"));
        EXPECT_THROW(connection.begin().open_receiver(queue, from_start),
                     boost::system::system_error);
        EXPECT_EQ(take(queue).body_text(), "kept");
    }
    connection.open_sender("/queues/stream").send("seen").or_throw();
    EXPECT_EQ(
        connection.open_receiver("/queues/stream", from_start).receive(10s).message().body_text(),
        "seen");
}

TEST_F(RabbitMq4, ManualCreditLosesNothingToTheDeliveryLimit)
{
    auto const to = connection.open_sender("/queues/quorum");
    for (int i = 0; i < 30; ++i) to.send(std::to_string(i)).or_throw();
    client::receiver_options manual;
    manual.credit_window = 0;
    for (int i = 0; i < 30; ++i) {
        client::container one_run;
        auto const from = one_run.connect(broker_url()).open_receiver("/queues/quorum", manual);
        from.add_credit(1);
        auto const d = from.receive(10s);
        EXPECT_EQ(d.message().body_text(), std::to_string(i));
        d.accept();
    }
}

TEST_F(RabbitMq4, AReplyToNobodySettlesItsRequest)
{
    auto const serving = client::responder::open(connection.default_session(), "requests",
                                                 [](message const&) { return message{"reply"}; });
    message request{"x"};
    request.properties.reply_to = "/queues/gone";
    connection.open_sender("requests").send(request).or_throw();
    EXPECT_TRUE(eventually([&] { return connection.counters().received.accepted == 1; }));
    EXPECT_EQ(serving.served(), 1u);
    EXPECT_EQ(serving.undelivered(), 1u);
}

TEST_F(RabbitMq4, TakesModifiedAnnotationsWithStringKeys)
{
    connection.open_sender("/queues/quorum").send("x").or_throw();
    auto const from = connection.open_receiver("/queues/quorum");
    from.receive(10s).modify(
        {.message_annotations = encoded(value{value_map{{"x-opt-why", "no"}}})});
    auto const again = from.receive(10s);
    again.accept();
    EXPECT_TRUE(again.message().message_annotations.contains("x-opt-why"));
}

TEST_F(RabbitMq4, TrySendFailsAtOnceInAMemoryAlarm)
{
    auto const to = connection.open_sender("alarm");
    to.send("x").or_throw();
    auto const frames = connection.counters().frames_received;
    ASSERT_TRUE(rabbitmq4("ctl", "-- set_vm_memory_high_watermark 0"));
    EXPECT_TRUE(eventually([&] { return connection.counters().frames_received > frames; }));
    EXPECT_EQ(get(in_background([&] { to.try_send("x", {.timeout = 5s}); })).code,
              make_error_code(error::no_credit));
    ASSERT_TRUE(rabbitmq4("ctl", "-- set_vm_memory_high_watermark 0.6"));
}

TEST_F(RabbitMq4, ADurableSendersMessageSurvivesAKill)
{
    client::sender_options options;
    options.durable = true;
    connection.open_sender("/queues/classic", options).send("stored").or_throw();
    ASSERT_TRUE(rabbitmq4("kill") && rabbitmq4("revive"));
    connection = container.connect(broker_url());
    EXPECT_EQ(take("/queues/classic").body_text(), "stored");
}

}  // namespace
}  // namespace sluice::test::stock_brokers
