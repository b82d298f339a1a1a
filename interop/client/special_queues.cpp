// Default options lose nothing on special queues, on full queues or with large messages. Runs under
// interop/with-broker.
#include "support/recorded_log.hpp"
#include "support/relay.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/source_filters.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <numeric>
#include <thread>
#include <tuple>

namespace sluice::test::special_queues {
namespace {

using namespace std::chrono_literals;
using numbers = std::vector<int>;

// NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
std::string variable(char const* name)
{
    auto const* const text = std::getenv(name);
    if (!text)
        throw std::runtime_error{"run this under interop/with-broker"};
    return text;
}
bool succeeds(std::string const& command) { return std::system(command.c_str()) == 0; }
// NOLINTEND(concurrency-mt-unsafe)

numbers range(int first, int end)
{
    numbers all(static_cast<std::size_t>(end - first));
    std::iota(all.begin(), all.end(), first);
    return all;
}

int number_of(client::delivery const& d)
{
    return std::stoi(std::string{d.message().body_text().value()});
}

void wait_until(std::function<bool()> const& holds)
{
    for (int i = 0; i < 3'000 && !holds(); ++i) std::this_thread::sleep_for(10ms);
    EXPECT_TRUE(holds());
}

std::error_code code_of(std::function<void()> const& call)
try {
    call();
    return {};
} catch (boost::system::system_error const& e) {
    return e.code();
}

struct AnyBrokerQueue : testing::Test {
    void fill(int first, int end, client::sender_options const& options = {}) const
    {
        client::send_pipeline const to{connection.open_sender(name, options)};
        for (auto const n : range(first, end)) {
            message m{std::to_string(n)};
            m.application_properties["k"] = std::to_string(n);
            to.push(m);
        }
        to.flush().or_throw();
    }
    /// Reads the queue, in which no message may count as failed.
    void expect_content(numbers const& expected) const
    {
        auto const from = connection.open_receiver(name);
        numbers found;
        auto const take = [&] {
            auto const d = from.receive(found.size() < expected.size() ? 20'000ms : 100ms);
            found.push_back(number_of(d));
            EXPECT_TRUE(counts_reads || d.view().header.prior_deliveries() == 0);
            d.accept();
        };
        while (found.size() <= expected.size() && !code_of(take)) {}
        std::ranges::sort(found);
        EXPECT_EQ(found, expected) << found.size() << " of " << expected.size();
        from.close();
    }
    void expect_all_handled_despite_a_pause() const
    {
        fill(0, 1'000);
        numbers handled;
        auto const consuming = connection.consume(name, [&](client::delivery const& d) {
            handled.push_back(number_of(d));
            if (handled.size() == 500)
                std::this_thread::sleep_for(1s);
        });
        wait_until([&] { return consuming.status().accepted >= 1'000; });
        consuming.stop();
        EXPECT_EQ(handled, range(0, 1'000)) << handled.size();
    }
    void expect_all_handled_despite_a_rollback() const
    {
        fill(0, 12);
        auto const session = connection.begin();
        dispatch::dispatcher d{session, {.mode = dispatch::acknowledge::by_user}};
        auto const consumer = d.register_consumer(session.open_receiver(name, with_window(0)));
        d.start();
        EXPECT_EQ(number_of(consumer.receive(30s)), 0);
        d.recover();
        for (int i = 0; i < 12; ++i) EXPECT_EQ(number_of(consumer.receive(30s)), i);
        d.acknowledge();
    }
    bool receives_with_command(std::string const& arguments) const
    {
        return succeeds("\"$SLUICE\" recv " + url + "/" + name + " --format none " + arguments);
    }
    static client::receiver_options with_window(std::uint32_t window, bool streamed = false)
    {
        client::receiver_options options;
        options.credit_window = window;
        options.streamed = streamed;
        return options;
    }

    std::string url = "amqp://guest:guest@127.0.0.1:" + variable("BROKER_PORT");
    std::string const name =
        "test.special"
        + std::to_string(std::chrono::steady_clock::now().time_since_epoch().count());
    bool counts_reads = false;
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection connection = container.connect(url);
};

// ---- large messages on Artemis and ActiveMQ Classic

struct LargeStreams : AnyBrokerQueue {
    client::delivery begin_next()
    {
        to.send(large).or_throw();
        auto d = from.receive(30s);
        d.read_some(part);
        return d;
    }
    void read_whole(client::delivery const& d)
    {
        while (!code_of([&] { d.read_some(part); })) {}
        d.accept();
    }

    message const large{bytes(8'000'000)};
    bytes part = bytes(65'536);
    client::sender to = connection.open_sender(name);
    client::receiver from = connection.open_receiver(name, with_window(100, true));
};

TEST_F(LargeStreams, TheNextMessageFollowsOneThatIsAcceptedEarly)
{
    for (int i = 0; i < 4; ++i) begin_next().accept();
    auto const awaited = begin_next();
    awaited.settle();
    EXPECT_EQ(code_of([&] { awaited.read_some(part); }), error::already_settled);
    begin_next().accept();
    from.close();
    expect_content({});
}

TEST_F(LargeStreams, ACommitCoversAnEarlyOutcomeAndARollbackReturnsTheMessage)
{
    auto const first = connection.default_session().begin_transaction();
    first.accept(begin_next());
    first.rollback();
    to.send("0").or_throw();  // ActiveMQ Classic may redeliver only with its next delivery.
    auto const second = connection.default_session().begin_transaction();
    second.accept(from.receive(30s));
    second.accept(from.receive(30s));
    second.accept(begin_next());
    second.commit();
    from.close();
    expect_content({});
}

TEST_F(LargeStreams, AStopReturnsAMessageThatIsStillArriving)
{
    to.send(large).or_throw();
    wait_until([&] { return from.counters().messages == 1; });
    from.stop();
    auto const again = connection.open_receiver(name);
    EXPECT_NO_THROW(again.receive(30s).accept());
}

using ActiveMqClassicStreams = LargeStreams;

TEST_F(ActiveMqClassicStreams, TheNextMessageFollowsAnEarlyRejectionInANarrowWindow)
{
    for (int i = 0; i < 20; ++i) read_whole(begin_next());
    begin_next().reject();
    EXPECT_NO_THROW(read_whole(begin_next()));
}

// ---- Artemis

struct ArtemisQueue : AnyBrokerQueue {
    void declare(std::string const& setting) const
    {
        create_queue(name, R"(\"routing-type\":\"ANYCAST\",)" + setting);
    }
    void create_queue(std::string const& queue, std::string const& settings) const
    {
        message request{R"(["{\"name\":\")" + queue + R"(\",)" + settings + R"(}"])"};
        request.application_properties["_AMQ_ResourceName"] = "broker";
        request.application_properties["_AMQ_OperationName"] = "createQueue";
        auto reply = client::requester::open(connection.default_session(), "activemq.management")
                         .request(request);
        ASSERT_EQ(reply.application_properties["_AMQ_OperationSucceeded"], value{true})
            << reply.body_text().value_or("");
    }
    void declare_last_value() const { declare(R"(\"last-value-key\":\"k\")"); }
    /// Takes three of 30 messages with local redelivery, and ends that in each way.
    void expect_local_redelivery_to_be_safe(bool refills) const
    {
        for (std::string_view const how : {"close", "unregister", "register again", "commit"}) {
            SCOPED_TRACE(how);
            if (refills || how == "close")
                fill(0, 30);
            auto const session = connection.begin();
            auto const kept = session.open_receiver(name, with_window(0));
            dispatch::transacted_session work{session};
            auto const from =
                work.incoming().register_consumer(kept, {.redeliver = dispatch::redelivery::local});
            work.incoming().start();
            auto const take = [&](std::size_t count) {
                numbers taken(count);
                for (auto& n : taken) n = number_of(from.receive(20s));
                std::ranges::sort(taken);
                return taken;
            };
            take(3);
            wait_until([&] { return from.waiting() == 27; });
            if (how == "commit") {  // It fails after its accepts are written.
                auto options = work.posting();
                options.total_timeout = 300ms;
                auto const unfinished = session.open_sender(name + "out").stream(options);
                EXPECT_EQ(code_of([&] { work.commit(); }), error::transaction_rolled_back);
                EXPECT_EQ(take(30), range(0, 30));
            } else if (how != "close") {
                work.incoming().unregister_consumer(from);
            }
            if (how == "register again") {
                work.incoming().register_consumer(from);
                take(27);
            }
            how == "unregister" ? work.rollback() : work.incoming().close();
            expect_content(range(0, 30));
        }
    }
    /// One consumer, which has the only handle of its receiver, takes a message in each dispatcher.
    void expect_order_across_dispatchers(std::string const& address) const
    {
        auto const session = connection.begin();
        dispatch::consumer consumer;
        for (int i = 0; i < 4; ++i) {
            dispatch::dispatcher d{session};
            if (i == 0) {
                consumer = d.register_consumer(session.open_receiver(address, with_window(0)));
                auto const to = connection.open_sender(address);
                for (auto const n : range(0, 30)) to.send(std::to_string(n)).or_throw();
            } else {
                d.register_consumer(consumer);
            }
            d.start();
            EXPECT_EQ(number_of(consumer.receive(30s)), i);
            d.close();
        }
    }
};

TEST_F(ArtemisQueue, AConsumerThatPausesLosesNoLastValue)
{
    declare_last_value();
    expect_all_handled_despite_a_pause();
}

TEST_F(ArtemisQueue, AConsumerThatPausesLeavesANonDestructiveQueueUnchanged)
{
    declare(R"(\"non-destructive\":true)");
    expect_all_handled_despite_a_pause();
    counts_reads = true;
    expect_content(range(0, 1'000));
}

TEST_F(ArtemisQueue, NoWayToEndAReceiverLosesALastValueOrCountsADelivery)
{
    declare_last_value();
    for (std::string_view const how : {"close", "stop", "drop", "session", "connection"}) {
        SCOPED_TRACE(how);
        fill(0, 150);
        auto const own = container.connect(url);
        auto const session = own.begin();
        auto from = session.open_receiver(name);
        from.receive(30s).accept();
        wait_until([&] { return from.counters().messages >= 100; });
        if (how == "close")
            from.close();
        else if (how == "stop")
            from.stop();
        else if (how == "drop")
            from = {};
        else if (how == "session")
            session.end();
        else
            own.close();
        expect_content(range(1, 150));
    }
}

TEST_F(ArtemisQueue, AClosedDispatcherLosesNoLastValue)
{
    declare_last_value();
    fill(0, 150);
    auto const session = connection.begin();
    dispatch::dispatcher d{session};
    auto const consumer = d.register_consumer(session.open_receiver(name, with_window(0)));
    d.start();
    EXPECT_EQ(number_of(consumer.receive(30s)), 0);
    d.close();
    expect_content(range(1, 150));
}

TEST_F(ArtemisQueue, LocalRedeliveryLosesNoLastValueOfADurableSubscription)
{
    auto const id = name.substr(name.find('.') + 1);  // A dot would be escaped in the queue's name.
    create_queue(id + ".prices", R"(\"routing-type\":\"MULTICAST\",\"max-consumers\":1,)"
                                 R"(\"last-value-key\":\"k\",\"address\":\")"
                                     + name + R"(\")");
    fill(0, 30);
    auto const session = container.connect(url, {.container_id = id}).begin();
    auto const kept = session.open_receiver(
        name, client::subscribe({.name = "prices", .durable = true}, with_window(0)));
    for (auto const unregisters : {false, true, false}) {
        dispatch::transacted_session work{session};
        auto const from =
            work.incoming().register_consumer(kept, {.redeliver = dispatch::redelivery::local});
        work.incoming().start();
        std::ignore = from.receive(20s);
        wait_until([&] { return from.waiting() == 29; });
        if (unregisters) {
            work.incoming().unregister_consumer(from);
            work.rollback();
        }
        work.incoming().close();
    }
    kept.close();
}

TEST_F(ArtemisQueue, ClosingItsReceiverFirstSavesAllLastValuesOfADispatcher)
{
    declare_last_value();
    fill(0, 30);
    auto const session = connection.begin();
    auto const from = session.open_receiver(name, with_window(0));
    dispatch::dispatcher d{session, {.mode = dispatch::acknowledge::by_user}};
    auto const consumer = d.register_consumer(from);
    d.start();
    EXPECT_EQ(number_of(consumer.receive(30s)), 0);
    from.close();
    d.unregister_consumer(consumer);
    d.close();
    expect_content(range(0, 30));
}

TEST_F(ArtemisQueue, AReceiverThatOutlivesItsDispatcherKeepsAPurgingQueue)
{
    declare(R"(\"purge-on-no-consumers\":true)");
    auto const session = connection.begin();
    auto const from = session.open_receiver(client::queue_address(name), with_window(0));
    fill(0, 30);
    for (int i = 0; i < 3; ++i) {
        dispatch::dispatcher d{session};
        auto const consumer = d.register_consumer(from);
        d.start();
        EXPECT_EQ(number_of(consumer.receive(30s)), i);
        d.close();
    }
}

TEST_F(ArtemisQueue, ADispatcherThatClosesInAnOutageLosesNoLastValue)
{
    declare_last_value();
    fill(0, 30);
    relay line{{.port = static_cast<std::uint16_t>(std::stoi(variable("BROKER_PORT")))}};
    client::connection_options reconnecting;
    reconnecting.reconnect.emplace();
    auto const relayed = container.connect(
        "amqp://guest:guest@127.0.0.1:" + std::to_string(line.port()), reconnecting);
    auto const session = relayed.begin();
    dispatch::transacted_session work{session};
    auto const from = work.incoming().register_consumer(session.open_receiver(name, with_window(0)),
                                                        {.redeliver = dispatch::redelivery::local});
    work.incoming().start();
    wait_until([&] { return from.waiting() == 30; });
    auto const changes = relayed.state_changes();
    line.set_shut(true);
    line.reset_all();
    std::ignore = changes.next(20s);
    work.incoming().close();
    counts_reads = true;  // Artemis counts the loss as a failed delivery.
    expect_content(range(0, 30));
}

TEST_F(ArtemisQueue, AClosedDispatcherKeepsAPurgingQueue)
{
    declare(R"(\"purge-on-no-consumers\":true)");
    expect_order_across_dispatchers(name);
}

TEST_F(ArtemisQueue, AClosedDispatcherKeepsAPurgingQueueThatAllowsOneConsumer)
{
    declare(R"(\"purge-on-no-consumers\":true,\"max-consumers\":1)");
    expect_order_across_dispatchers(name);
}

TEST_F(ArtemisQueue, AClosedDispatcherKeepsItsSubscriptionToAMulticastAddress)
{
    auto const creator = connection.open_sender(client::topic_address("multicast." + name));
    expect_order_across_dispatchers("multicast." + name);
}

TEST_F(ArtemisQueue, AClosedDispatcherLeavesNoFurtherConsumerOnItsQueue)
{
    declare(R"(\"max-consumers\":2)");
    fill(0, 30);
    auto const session = connection.begin();
    dispatch::dispatcher d{session};
    auto const consumer = d.register_consumer(session.open_receiver(name, with_window(0)));
    d.start();
    EXPECT_EQ(number_of(consumer.receive(30s)), 0);
    d.close();
    consumer.receiver().add_credit(1);
    EXPECT_EQ(number_of(consumer.receiver().receive(30s)), 1);
    wait_until([&] { return !code_of([&] { session.open_receiver(name).close(); }); });
}

TEST_F(ArtemisQueue, AnUnregisteredConsumerThatRedeliversByPeerKeepsItsExclusiveQueue)
{
    declare(R"(\"exclusive\":true)");
    fill(0, 30);
    auto const session = connection.begin();
    dispatch::dispatcher d{session};
    auto const consumer = d.register_consumer(session.open_receiver(name, with_window(0)),
                                              {.redeliver = dispatch::redelivery::by_peer});
    d.start();
    EXPECT_EQ(number_of(consumer.receive(30s)), 0);
    auto const standby = connection.open_receiver(name);
    d.unregister_consumer(consumer);
    d.register_consumer(consumer);
    EXPECT_EQ(number_of(consumer.receive(30s)), 1);
    EXPECT_EQ(standby.counters().messages, 0u);
}

TEST_F(ArtemisQueue, AnEndIsAnsweredRightAfterAReceiverHasLeftItsPrefetch)
{
    fill(0, 150);
    for (int round = 0; round < 40; ++round) {
        auto const session = connection.begin();
        session.open_receiver(name).receive(30s).accept();
        ASSERT_NO_THROW(session.end());
    }
}

TEST_F(ArtemisQueue, AnEndIsAnsweredRightAfterADispatcherHasClosed)
{
    fill(0, 150);
    for (int round = 0; round < 20; ++round) {
        auto const session = connection.begin();
        dispatch::dispatcher d{session};
        auto const consumer = d.register_consumer(session.open_receiver(name, with_window(0)));
        d.start();
        EXPECT_TRUE(consumer.receive(30s));
        d.close();
        ASSERT_NO_THROW(session.end());
    }
}

TEST_F(ArtemisQueue, LocalRedeliveryLosesNoLastValue)
{
    declare_last_value();
    expect_all_handled_despite_a_rollback();
}

TEST_F(ArtemisQueue, NoPathOfLocalRedeliveryLosesALastValue)
{
    declare_last_value();
    counts_reads = true;
    expect_local_redelivery_to_be_safe(true);
}

TEST_F(ArtemisQueue, NoPathOfLocalRedeliveryChangesANonDestructiveQueue)
{
    declare(R"(\"non-destructive\":true)");
    counts_reads = true;
    expect_local_redelivery_to_be_safe(false);
}

TEST_F(ArtemisQueue, ADispatcherThatRedeliversByPeerKeepsItsExclusiveQueueWhenItCloses)
{
    declare(R"(\"exclusive\":true)");
    fill(0, 30);
    dispatch::dispatcher first{connection.begin()};
    auto const consumer =
        first.register_consumer(first.session().open_receiver(name, with_window(0)),
                                {.redeliver = dispatch::redelivery::by_peer});
    wait_until([&] { return consumer.waiting() == 30; });
    auto const standby = connection.open_receiver(name);
    first.close();
    consumer.receiver().add_credit(1);
    EXPECT_TRUE(consumer.receiver().receive(20s));
    EXPECT_EQ(standby.counters().messages, 0u);
}

TEST_F(ArtemisQueue, TheCommandLeavesLastValuesInTheQueue)
{
    declare_last_value();
    fill(0, 30);
    EXPECT_TRUE(receives_with_command("-n 10 --ack none"));
    EXPECT_TRUE(receives_with_command("-n 10 --ack release"));
    expect_content(range(0, 30));
}

TEST_F(ArtemisQueue, ALargeMessageWithoutAHeaderIsDeadLettered)
{
    std::string const text(200'000, 'x');
    auto const to = connection.open_sender(name);
    to.send(text).or_throw();
    message m{text};
    m.application_properties["k"] = 1;
    to.send(m).or_throw();
    auto const stream = to.stream();
    stream.write_data(std::as_bytes(std::span{text}));
    stream.finish().or_throw();

    client::receiver_options own;
    own.source.filter =
        client::source_filters{.selector = "_AMQ_ORIG_ADDRESS = '" + name + "'"}.encoded();
    auto const dead = connection.open_receiver("DLQ", own);
    auto const from = connection.open_receiver(name);
    for (int i = 0; i < 3; ++i) {
        from.receive(30s).reject();
        auto const d = dead.receive(30s);
        EXPECT_TRUE(d.message().body_text() == text);
        d.accept();
    }
    dead.close();
}

// ---- Broker-J

struct BrokerJQueue : AnyBrokerQueue {
    void declare(std::string const& queue, std::string const& settings) const
    {
        boost::asio::io_context io;
        boost::asio::ip::tcp::socket http{io};
        http.connect({boost::asio::ip::address_v4::loopback(),
                      static_cast<std::uint16_t>(std::stoi(variable("BROKER_HTTP_PORT")))});
        auto const request =
            "PUT /api/latest/queue/" + host + "/" + host + "/" + queue
            + " HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\n"  // guest
              "Content-Type: application/json\r\nContent-Length: "
            + std::to_string(settings.size()) + "\r\n\r\n" + settings;
        boost::asio::write(http, boost::asio::buffer(request));
        std::string status(12, ' ');
        boost::asio::read(http, boost::asio::buffer(status));
        ASSERT_EQ(status, "HTTP/1.1 201");
    }
    void declare_for_twenty() const
    {
        declare(name, R"({"overflowPolicy":"REJECT","maximumQueueDepthMessages":20})");
    }

    std::string host = "default";
};

/// On the virtual host without a store, which refuses durable messages.
struct BrokerJMemoryQueue : BrokerJQueue {
    BrokerJMemoryQueue()
    {
        host = "memory";
        url += "?hostname=memory";
        connection = container.connect(url);
        transient.durable = false;
    }

    client::sender_options transient;
};

TEST_F(BrokerJQueue, AConsumerThatPausesSkipsNothingOnANonDestructiveQueue)
{
    declare(name, R"({"ensureNondestructiveConsumers":true})");
    expect_all_handled_despite_a_pause();
    expect_content(range(0, 1'000));
}

TEST_F(BrokerJQueue, LocalRedeliverySkipsNothingOnANonDestructiveQueue)
{
    declare(name, R"({"ensureNondestructiveConsumers":true})");
    expect_all_handled_despite_a_rollback();
}

TEST_F(BrokerJMemoryQueue, APresettledSenderStillLearnsOfARefusal)
{
    client::sender_options options;
    options.durable = true;
    options.snd_settle_mode = sender_settle_mode::settled;
    auto const to = connection.open_sender(name, options);
    to.send("0");
    wait_until([&] { return to.error() != nullptr; });
}

TEST_F(BrokerJMemoryQueue, ARefusedPresettledMessageEndsAMixedSender)
{
    declare(name + "full", R"({"overflowPolicy":"REJECT","maximumQueueDepthMessages":0})");
    for (auto const durable : {false, true}) {
        client::sender_options options;
        options.durable = durable;
        auto const to = connection.begin().open_sender(durable ? name : name + "full", options);
        EXPECT_EQ(to.send("0", {.settled = true}).kind(), client::outcome_kind::none);
        wait_until([&] { return to.error() != nullptr; });
        ASSERT_TRUE(to.error()) << durable;
        EXPECT_EQ(to.error()->code, error::link_detached_by_peer);
        EXPECT_FALSE(to.error()->error.description.empty());
        EXPECT_EQ(to.counters().presettled, 1u);
    }
}

TEST_F(BrokerJMemoryQueue, WithReconnectARefusedPresettledMessageIsReportedAndItsSenderGoesOn)
{
    auto const to = container.connect(url, {.reconnect = client::reconnect_options{}})
                        .open_sender(name, transient);
    auto const detaches = to.detached();
    message durable{"9"};
    durable.header.durable = true;
    for (int i = 0; i < 2; ++i) {
        to.send(durable, {.settled = true});
        auto const notice = detaches.next(30s).value();
        EXPECT_TRUE(notice.comes_back);
        EXPECT_EQ(notice.why->error.condition, "amqp:precondition-failed");
        to.send(std::to_string(i)).or_throw();
    }
    expect_content({0, 1});
}

TEST_F(BrokerJMemoryQueue, ATransactionWithARefusedPresettledMessageFailsAsAWhole)
{
    declare(name + "full", R"({"overflowPolicy":"REJECT","maximumQueueDepthMessages":0})");
    for (auto const durable : {false, true}) {
        auto const session = connection.begin();
        auto const tx = session.begin_transaction();
        session.open_sender(name, transient).send("0", tx.posting());
        message m{"1"};
        m.header.durable = durable;
        auto const to =
            session.open_sender(durable ? name : name + "full", {.require_accepted = false});
        to.send(m, tx.posting({.settled = true}));
        EXPECT_EQ(code_of([&] { tx.commit(); }), error::transaction_rolled_back) << durable;
        expect_content({});
    }
}

TEST_F(BrokerJMemoryQueue, ARefusedMessageIsRejectedAndItsSenderGoesOn)
{
    declare_for_twenty();
    fill(0, 20, transient);
    transient.require_accepted = false;
    auto const to = connection.open_sender(name, transient);
    auto const refused = to.send("20");
    EXPECT_TRUE(refused.rejected());
    EXPECT_FALSE(refused.error().description.empty());
    expect_content(range(0, 20));
    message durable{"21"};
    durable.header.durable = true;
    EXPECT_TRUE(to.send(durable).rejected());  // by the memory store
    EXPECT_TRUE(to.send("22").accepted());
}

TEST_F(BrokerJMemoryQueue, ADefaultSendFailsAndNamesTheOption)
{
    EXPECT_THAT(
        [&] { connection.open_sender(name).send("0"); },
        testing::ThrowsMessage<std::exception>(testing::HasSubstr("sender_options::durable")));
}

TEST_F(BrokerJQueue, APipelineWithReconnectDoublesNothingInAFullQueue)
{
    declare_for_twenty();
    numbers arrived;
    auto const reading = connection.consume(
        name, [&](client::delivery const& d) { arrived.push_back(number_of(d)); });
    auto const to =
        container.connect(url, {.reconnect = client::reconnect_options{}}).open_sender(name);
    client::send_pipeline const pipeline{to};
    for (int i = 0; i < 100; ++i) pipeline.push(std::to_string(i));
    std::ignore = pipeline.flush();
    auto const sent = to.counters();
    EXPECT_EQ(sent.accepted + sent.rejected, 100u);
    wait_until([&] { return reading.status().accepted >= sent.accepted; });
    reading.stop();
    EXPECT_EQ(arrived.size(), sent.accepted);
    EXPECT_TRUE(std::ranges::adjacent_find(arrived, std::greater_equal{}) == arrived.end());
    expect_content({});
}

TEST_F(BrokerJQueue, ATransactionWithARefusedMessageFailsAsAWhole)
{
    declare(name + "full", R"({"overflowPolicy":"REJECT","maximumQueueDepthMessages":0})");
    for (auto const only_state : {false, true}) {
        auto const session = connection.begin();
        auto const tx = session.begin_transaction();
        auto options = tx.posting();
        if (only_state)
            options.posts = nullptr;
        session.open_sender(name).send("0", options).or_throw();
        EXPECT_TRUE(
            code_of([&] { session.open_sender(name + "full").send("1", options).or_throw(); }));
        EXPECT_EQ(code_of([&] { tx.commit(); }), error::transaction_rolled_back);
        auto const next = session.begin_transaction();
        session.open_sender(name).send("2", next.posting()).or_throw();
        next.commit();
        expect_content({2});
    }
}

TEST_F(BrokerJQueue, ARefusalRollsBackAlsoIfTheSenderListsRejectedItself)
{
    declare_for_twenty();
    client::sender_options options;
    options.source.outcomes = {"amqp:accepted:list", "amqp:rejected:list"};
    auto const to = connection.open_sender(name, options);
    auto const tx = connection.default_session().begin_transaction();
    for (int i = 0; i < 20; ++i) to.send(std::to_string(i), tx.posting());
    EXPECT_EQ(code_of([&] { to.send("20", tx.posting()); }), error::rejected);
    EXPECT_EQ(code_of([&] { tx.commit(); }), error::transaction_rolled_back);
    expect_content({});
}

TEST_F(BrokerJQueue, AStreamedHandlerThatThrowsReachesTheDeliveryLimit)
{
    declare(name + "dead", "{}");
    declare(name, R"({"maximumDeliveryAttempts":3,"alternateBinding":{"destination":")" + name
                      + R"(dead"}})");
    fill(0, 1);
    auto const from = connection.open_receiver(name, {.streamed = true});
    from.on_message([](client::delivery const&) { throw std::runtime_error{"failed"}; });
    EXPECT_EQ(number_of(connection.open_receiver(name + "dead").receive(20s)), 0);
    EXPECT_EQ(from.counters().messages, 3u);
}

TEST_F(BrokerJQueue, AMessageThatAConsumerRejectsOnceReachesTheDeliveryLimit)
{
    declare(name + "dead", "{}");
    declare(name, R"({"maximumDeliveryAttempts":3,"alternateBinding":{"destination":")" + name
                      + R"(dead"}})");
    fill(0, 1);
    auto const consuming =
        connection.consume(name, [](client::delivery const& d) { d.reject(); }, {.retry_for = 1h});
    EXPECT_EQ(number_of(connection.open_receiver(name + "dead").receive(30s)), 0);
    consuming.stop();
    EXPECT_EQ(consuming.status().rejected, 1u);
}

// ---- every broker

TEST_F(AnyBrokerQueue, ReceivingUntilItIsEmptyBringsEveryMessage)
{
    auto address = name;
    if (rabbitmq::is_supported(connection.remote())) {
        rabbitmq::management::open(connection).declare_queue({.name = name});
        address = "/queues/" + name;
    }
    client::receiver_options adaptive;
    adaptive.adaptive_prefetch = true;
    client::send_pipeline const to{connection.open_sender(address)};
    for (auto const& options : {client::receiver_options{}, adaptive, with_window(0)}) {
        for (int i = 0; i < 250; ++i) to.push(std::to_string(i));
        to.flush().or_throw();
        auto const from = connection.open_receiver(address, options);
        int count = 0;
        for (; auto const d = from.receive_unless_empty(); ++count) d.accept();
        EXPECT_EQ(count, 250);
        to.push("one more");
        to.flush().or_throw();
        auto const last = from.receive_unless_empty();
        ASSERT_TRUE(last);
        last.accept();
        from.close();
    }
}

// ---- RabbitMQ

using RabbitMq4Queue = AnyBrokerQueue;

TEST_F(RabbitMq4Queue, ACloseCostsThePrefetchOnlyOneDelivery)
{
    rabbitmq::management::open(connection)
        .declare_queue({.name = name,
                        .type = rabbitmq::queue_type::quorum,
                        .arguments = {{"x-delivery-limit", 3}}});
    auto const to = connection.open_sender("/queues/" + name);
    for (int i = 0; i < 12; ++i) to.send(std::to_string(i)).or_throw();
    for (unsigned closes = 0; closes < 4; ++closes) {
        auto const from = connection.open_receiver("/queues/" + name, with_window(100));
        wait_until([&] { return from.counters().messages == 12 - closes; });
        from.receive(30s).accept();
        closes % 2 == 0 ? from.close() : from.stop();
    }
}

TEST_F(RabbitMq4Queue, ShortRunsLeaveTheOtherMessagesInAQuorumQueue)
{
    rabbitmq::management::open(connection)
        .declare_queue({.name = name, .type = rabbitmq::queue_type::quorum});
    auto const address = "/queues/" + name;
    auto const to = connection.open_sender(address);
    for (int i = 0; i < 72; ++i) to.send(std::to_string(i)).or_throw();
    for (int run = 0; run < 22; ++run) {
        dispatch::dispatcher on{connection.default_session()};
        auto const from = on.register_consumer(connection.open_receiver(address, with_window(0)));
        on.start();
        from.receive(10s);
        on.close();
    }
    for (int run = 0; run < 22; ++run) {
        auto const from = connection.open_receiver(address);
        from.receive(10s).accept();
        from.close();
    }
    auto const from = connection.open_receiver(address);
    std::vector<client::delivery> rest;  // They are held, so the prefetch has to grow.
    while (auto const d = from.receive_unless_empty()) rest.push_back(d);
    EXPECT_EQ(rest.size(), 28U);
}

TEST_F(RabbitMq4Queue, ShortRunsThatChooseOneOfSeveralMessagesLoseNone)
{
    rabbitmq::management::open(connection)
        .declare_queue({.name = name, .type = rabbitmq::queue_type::quorum});
    auto const address = "/queues/" + name;
    client::send_pipeline const to{connection.open_sender(address)};
    for (int i = 0; i < 100; ++i) to.push("order");
    to.flush().or_throw();
    for (int run = 0; run < 30; ++run) {
        auto const from = connection.open_receiver(address);
        std::vector<client::delivery> batch;
        while (batch.size() < 14) batch.push_back(from.receive(10s));
        batch.front().accept();
        from.close();
    }
    auto const from = connection.open_receiver(address);
    int left = 0;
    for (; auto const d = from.receive_unless_empty(); ++left) d.accept();
    EXPECT_EQ(left, 70);
}

TEST_F(RabbitMq4Queue, AConsumerThatSlowsDownOrFailsLosesNothingToALengthLimit)
{
    rabbitmq::management::open(connection)
        .declare_queue({.name = name, .arguments = {{"x-max-length", 1'000}}});
    auto const address = "/queues/" + name;
    client::send_pipeline const to{connection.open_sender(address)};
    auto const send = [&](std::uint64_t count) {
        for (; count > 0; --count) to.push("order");
        to.flush().or_throw();
    };
    send(1'000);
    std::atomic<int> calls{0};
    std::atomic<bool> is_down{true};
    auto const handle = [&](client::delivery const&) {
        if (++calls <= 300 || !is_down)
            return;
        std::this_thread::sleep_for(100ms);
        throw std::runtime_error{"the database is down"};
    };
    auto const consuming =
        connection.consume(address, handle, {.retry_for = 0ms, .backoff_max = 10ms});
    wait_until([&] { return calls > 300; });
    auto const taken = consuming.status().messages;
    send(taken);  // The queue is at its limit again.
    wait_until([&] { return calls > 320; });
    is_down = false;
    wait_until([&] { return consuming.status().accepted == 1'000 + taken; });
    EXPECT_EQ(consuming.status().released, 0U);
    consuming.stop();
}

using RabbitMq3Queue = AnyBrokerQueue;

TEST_F(RabbitMq3Queue, AModifyOrADrainFailsOnlyItself)
{
    if (!connection.remote().version.starts_with("3.10."))
        GTEST_SKIP() << "later versions accept modified and drain";
    fill(0, 1);
    auto const from = connection.open_receiver(name);
    auto const d = from.receive(30s);
    EXPECT_EQ(code_of([&] { d.modify(); }), error::invalid_state);
    EXPECT_EQ(code_of([&] { from.drain(); }), error::invalid_state);
    d.accept();
    fill(1, 2);
    EXPECT_EQ(number_of(from.receive(30s)), 1);
}

TEST_F(RabbitMq3Queue, AQuorumQueueCanBeDrained)
{
    ASSERT_TRUE(succeeds(R"("$BROKERS/rabbitmq/rabbitmq" ctl --dir "$BROKER_DIR" -- eval ')"
                         R"(rabbit_amqqueue:declare({resource, <<"/">>, queue, <<")"
                         + name
                         + R"(">>}, true, false, [{<<"x-queue-type">>, longstr, <<"quorum">>}],)"
                           R"( none, <<"guest">>), ok.')"));
    auto const address = "/amq/queue/" + name;
    connection.open_sender(address).send("0").or_throw();
    auto const from = connection.open_receiver(address, with_window(0));
    from.add_credit(10);
    EXPECT_NO_THROW(from.drain());
    EXPECT_EQ(number_of(from.receive(30s)), 0);
    // These addresses prove a classic queue, because they cannot name any other.
    for (auto const& declaring : {name, "/queue/" + name})
        EXPECT_TRUE(code_of([&] { container.connect(url).open_receiver(declaring).close(); }));
}

TEST_F(RabbitMq3Queue, ADispatcherRecoversAndClosesWithoutADrain)
{
    fill(0, 3);
    auto const session = connection.begin();
    dispatch::dispatcher d{session, {.mode = dispatch::acknowledge::by_user}};
    auto const consumer =
        d.register_consumer(session.open_receiver("/amq/queue/" + name, with_window(0)));
    d.start();
    EXPECT_EQ(number_of(consumer.receive(30s)), 0);
    d.recover();
    EXPECT_EQ(number_of(consumer.receive(30s)), 0);
    d.acknowledge();
    d.close();
    expect_content({1, 2});
}

TEST_F(RabbitMq3Queue, TheCommandReportsModifyAndEmptiesAQueueWithoutADrain)
{
    if (!connection.remote().version.starts_with("3.10."))
        GTEST_SKIP() << "later versions accept modified and drain";
    fill(0, 3);
    EXPECT_FALSE(receives_with_command("-n 1 --ack modify"));
    EXPECT_TRUE(receives_with_command("--drain"));
    expect_content({});
}

}  // namespace
}  // namespace sluice::test::special_queues
