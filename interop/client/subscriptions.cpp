// What keeps a subscription, what ends it, and the refusals where a broker has none.
#include "broker_j_rest.hpp"
#include "topic_rig.hpp"

#include <sluice/client/requester.hpp>

#include <cstddef>
#include <future>
#include <tuple>
#include <utility>

namespace sluice::test::topics::subscriptions {
namespace {

using broker_j::manage;
using AnyBrokerSubscription = topic_rig;
using ArtemisSubscription = topic_rig;
using ActiveMqClassicSubscription = topic_rig;
using RabbitMq3Subscription = topic_rig;
using RabbitMq4Subscription = topic_rig;

client::receiver_options audit() { return client::subscribe({.name = "audit", .durable = true}); }

struct BrokerJSubscription : topic_rig {
    client::connection_options reconnecting() const
    {
        auto options = sole(name);
        options.reconnect.emplace().max_delay = 200ms;
        return options;
    }

    /// The broker notices each loss a second after the client.
    void expect_backlog_to_outlast_cuts(client::connection const& subscriber,
                                        client::sender const& to,
                                        client::receiver_options const& options = audit())
    {
        auto const from = subscriber.open_receiver(topic, options);
        send_numbers(to, 0, 20);
        for (unsigned round = 1; round <= 3; ++round) {
            if (round > 1)
                line.reset_all(1s);
            ASSERT_TRUE(eventually([&] { return from.counters().messages == 20 * round; }, 30s))
                << testing::PrintToString(log.lines());
        }
        expect_numbers(from, 0, 20);
        from.unsubscribe();
    }
};

/// A virtual host of its own, which starts without queues.
struct BrokerJSubscriptionHost : BrokerJSubscription {
    BrokerJSubscriptionHost()
    {
        manage("PUT", "virtualhostnode/" + name, R"({"type": "Memory"})");
        manage("PUT", "virtualhost/" + host, R"({"type": "Memory"})");
        connection = container.connect(url + query);
    }
    ~BrokerJSubscriptionHost() override { manage("DELETE", "virtualhostnode/" + name); }

    bool comes_to_have_queues(std::size_t expected) const
    {
        auto const has_them = [&] {
            auto const all = manage("GET", "queue/" + host);
            std::size_t count = 0;
            for (std::size_t at = 0; (at = all.find("\"lifetimePolicy\"", at + 1)) != all.npos;)
                ++count;
            std::this_thread::sleep_for(50ms);
            return count == expected;
        };
        return eventually(has_them, 10s);
    }
    client::sender to_memory_store() const
    {
        client::sender_options options;
        options.durable = false;
        return connection.open_sender(topic, options);
    }
    client::connection subscriber(bool is_sole = true)
    {
        auto options = reconnecting();
        if (!is_sole)
            options.desired_capabilities.clear();
        return container.connect(url_at(line.port()) + query, options);
    }

    std::string const host = name + '/' + name;
    std::string const query = "?hostname=" + name;
};

TEST_F(BrokerJSubscription, AReconnectBeforeTheBrokerNoticesTheLossKeepsTheBacklog)
{
    expect_backlog_to_outlast_cuts(container.connect(url_at(line.port()), reconnecting()),
                                   publisher(topic));
}

TEST_F(BrokerJSubscription, ASubscriberWhoseReconnectWouldCloseThePreviousConnectionIsRefused)
{
    auto options = reconnecting();
    options.properties =
        encoded(value{value_map{{symbol{"sole-connection-enforcement-policy"}, 1U}}});
    EXPECT_THAT(failure_of([&] { container.connect(url, options).open_receiver(topic, audit()); }),
                HasSubstr("no sole-connection-enforcement-policy"));
}

TEST_F(BrokerJSubscription, ASecondInstanceIsRefusedAndTheBacklogStays)
{
    auto const first = connect_as(name);
    first.open_receiver(topic, audit()).close();
    send_numbers(publisher(topic), 0, 5);
    first.close();
    auto const unprotected = container.connect(url, {.container_id = name});
    EXPECT_THAT(failure_of([&] { unprotected.open_receiver(topic, audit()); }),
                HasSubstr("sole-connection-for-container"));
    unprotected.close();
    auto const from = connect_as(name).open_receiver(topic, audit());
    client::container second{client::container_options{.id = name}};
    EXPECT_NE(failure_of([&] { second.connect(url).open_receiver(topic, audit()); }), "no error");
    expect_numbers(from, 0, 5);
    from.unsubscribe();
}

TEST_F(BrokerJSubscription, TwoColonsInARoutingKeyDoNotLiftTheProtectionOfTheBacklog)
{
    auto const address = topic_named(name + "::orders");
    EXPECT_THAT(failure_of([&] { connection.open_receiver(address, audit()); }),
                HasSubstr("container_options::id"));
    auto const from = connect_as(name).open_receiver(address, without_prefetch(audit()));
    send_numbers(publisher(address), 0, 5);
    client::container second{client::container_options{.id = name}};
    EXPECT_NE(failure_of([&] { second.connect(url).open_receiver(address, audit()); }), "no error");
    from.add_credit(5);
    expect_numbers(from, 0, 5);
    from.unsubscribe();
    auto const unprotected = container.connect(url, {.container_id = name + "-other"});
    EXPECT_THAT(failure_of([&] { unprotected.open_receiver(address, audit()); }),
                HasSubstr("sole-connection-for-container"));
}

TEST_F(BrokerJSubscription, ANewInstanceWithTheGuidesOptionsWaitsForTheOldOne)
{
    auto options = reconnecting();
    options.reconnect->retry_first_connect = true;
    auto const old = container.connect(url, options);
    auto const from = old.open_receiver(topic, audit());
    auto const to = publisher(topic);
    send_numbers(to, 0, 10);
    auto successor = std::async(std::launch::async, [&] {
        return container.connect(url, options).open_receiver(topic, audit());
    });
    EXPECT_THAT(log.wait_for("sole-connection"), HasSubstr("retrying"));
    expect_numbers(from, 0, 5);
    old.close();
    send_numbers(to, 10, 20);
    auto const next = successor.get();
    expect_numbers(next, 5, 20);
    next.unsubscribe();
}

TEST_F(BrokerJSubscription, AnotherSessionTakesItOverWithItsBacklog)
{
    for (auto const& subscriber :
         {connect_as(name + ".plain"), container.connect(url, reconnecting())}) {
        auto from = subscriber.open_receiver(topic, audit());
        send_numbers(publisher(topic), 0, 20);
        expect_numbers(from, 0, 5);
        auto const first = std::exchange(from, subscriber.begin().open_receiver(topic, audit()));
        ASSERT_TRUE(eventually([&] { return first.error() != nullptr; }));
        EXPECT_EQ(first.error()->error.condition, "amqp:link:stolen");
        expect_numbers(from, 5, 10);
        auto const in_hand = from.receive(20s);  // It keeps the link attached.
        from = {};
        from = subscriber.begin().open_receiver(topic, audit());
        expect_numbers(from, 10, 20);
        from.unsubscribe();
    }
}

TEST_F(BrokerJSubscription, AnotherConnectionOfTheContainerTakesItOverWithItsBacklog)
{
    auto const global =
        client::subscribe({.name = name, .durable = true, .shared = true, .global = true});
    auto const first = connection.open_receiver(topic, global);
    send_numbers(publisher(topic), 0, 20);
    expect_numbers(first, 0, 5);
    auto const second = container.connect(url).open_receiver(topic, global);
    EXPECT_EQ(first.error()->error.condition, "amqp:link:stolen");
    expect_numbers(second, 5, 20);
    second.unsubscribe();
}

TEST_F(BrokerJSubscription, AStopReturnsTheMessagesThatCrossItsDetach)
{
    auto const subscriber = container.connect(url, reconnecting());
    subscriber.open_receiver(topic, audit()).stop();
    send_numbers(publisher(topic), 0, 50);
    for (auto pause = 0us; pause < 5ms; pause += 200us) {
        auto const from = subscriber.open_receiver(topic, audit());
        std::this_thread::sleep_for(pause);
        from.stop();
    }
    auto const from = subscriber.open_receiver(topic, audit());
    expect_numbers(from, 0, 50);
    from.unsubscribe();
}

TEST_F(BrokerJSubscription, AStopThatTimesOutReturnsTheMessageInHand)
{
    connection = connect_as(name);
    auto const first = connection.open_receiver(topic, audit());
    send_numbers(publisher(topic), 0, 3);
    auto const in_hand = first.receive(20s);
    EXPECT_THAT(failure_of([&] { first.stop(100ms); }), HasSubstr("unsettled deliveries"));
    auto const from = connection.begin().open_receiver(topic, audit());
    expect_numbers(from, 0, 3);
    from.unsubscribe();
}

TEST_F(BrokerJSubscriptionHost, AnUnsubscribeWithoutTheRightToDeleteFails)
{
    auto const from = subscriber().open_receiver(topic, audit());
    manage("PUT", "virtualhostaccesscontrolprovider/" + host + "/rules",
           R"({"type": "RuleBased", "defaultResult": "ALLOWED", "rules": [
               {"identity": "ALL", "objectType": "QUEUE", "operation": "DELETE",
                "outcome": "DENY", "attributes": {}}]})");
    EXPECT_THAT(failure_of([&] { from.unsubscribe(); }), HasSubstr("may still collect"));
    EXPECT_TRUE(comes_to_have_queues(1));
    manage("DELETE", "virtualhostaccesscontrolprovider/" + host + "/rules");
}

TEST_F(BrokerJSubscriptionHost, ATemporaryQueueEndsWithItsReceiver)
{
    client::receiver_options temporary;
    temporary.source.dynamic = true;
    auto const stays = connection.open_receiver("", temporary);
    for (int i = 0; i < 5; ++i) connection.open_receiver("", temporary).close();
    std::ignore = connection.open_receiver("", temporary);
    EXPECT_TRUE(comes_to_have_queues(1));
}

TEST_F(BrokerJSubscriptionHost, ARefusedSourceThatNeverExpiresLeavesNoQueue)
{
    client::receiver_options options;
    options.name = "audit";
    options.source.expiry_policy = "never";
    EXPECT_THAT(failure_of([&] { connection.open_receiver(topic, options); }),
                HasSubstr("container_options::id"));
    EXPECT_TRUE(comes_to_have_queues(0));
}

TEST_F(BrokerJSubscriptionHost, ASharedDurableOneOutlastsReconnectsAndLeavesNoQueue)
{
    expect_backlog_to_outlast_cuts(
        subscriber(), to_memory_store(),
        client::subscribe({.name = "audit", .durable = true, .shared = true}));
    EXPECT_TRUE(comes_to_have_queues(0));
}

TEST_F(BrokerJSubscriptionHost, AClosedSubscriberLeavesNoQueue)
{
    client::receiver_options options;
    options.source.filter = client::source_filters{.topic_binding = "#"}.encoded();
    auto const stays = connection.open_receiver("amq.topic", options);
    connection.open_receiver("amq.topic", options).close();
    connection.open_receiver("amq.topic", options).stop();
    std::ignore = connection.open_receiver("amq.topic", options);
    EXPECT_TRUE(comes_to_have_queues(1));
}

TEST_F(BrokerJSubscriptionHost, APlainSubscriberLeavesNoQueueAfterAQuickReconnect)
{
    auto const cut = subscriber(false);
    auto const unnamed = cut.open_receiver(topic);
    auto const named = cut.open_receiver(topic, client::subscribe({.name = "news"}));
    line.reset_all(1s);
    auto const to = to_memory_store();
    ASSERT_TRUE(eventually([&] { return cut.reconnects() > 0; }));
    auto const both_receive = [&] {
        std::ignore = to.send("news");
        std::this_thread::sleep_for(50ms);
        return unnamed.counters().messages > 0 && named.counters().messages > 0;
    };
    ASSERT_TRUE(eventually(both_receive, 30s));
    cut.close();
    EXPECT_TRUE(comes_to_have_queues(0));
}

TEST_F(BrokerJSubscriptionHost, AClosedOrCutRequesterLeavesNoQueue)
{
    auto const cut = subscriber(false);
    auto const session = cut.begin();
    auto const stays = client::requester::open(session, "amq.fanout");
    client::requester::open(session, "amq.fanout").close();
    std::ignore = client::requester::open(session, "amq.fanout");
    EXPECT_TRUE(comes_to_have_queues(1));
    line.reset_all(1s);
    ASSERT_TRUE(eventually([&] { return cut.reconnects() > 0; }));
    // The broker has answered the new attaches once it has answered this one.
    session.open_sender("amq.fanout").close();
    cut.close();
    EXPECT_TRUE(comes_to_have_queues(0));
}

TEST_F(BrokerJSubscription, ADirectBindingChoosesByTheSubject)
{
    client::receiver_options options;
    options.source.filter = client::source_filters{.direct_binding = name}.encoded();
    auto const from = connection.open_receiver("amq.direct", options);
    for (auto const& subject : {"not-" + name, name}) {
        message m{subject};
        m.properties.subject = subject;
        std::ignore = connection.open_sender("amq.direct").send(m);
    }
    EXPECT_EQ(take(from), name);
}

TEST_F(BrokerJSubscription, ASubscriptionToAQueueIsRefused)
{
    EXPECT_THAT(failure_of([&] { connection.open_receiver(name, client::subscribe({})); }),
                HasSubstr("a queue and not a topic"));
}

TEST_F(AnyBrokerSubscription, ASharedOneOutlastsItsFirstMemberOrIsRefused)
{
    auto const workers = client::subscribe({.name = name, .shared = true, .global = true});
    auto const first = connect_as(name);
    if (broker == "activemq" || broker.starts_with("rabbitmq")) {
        EXPECT_THAT(failure_of([&] { first.open_receiver(topic, workers); }),
                    HasSubstr("no shared subscriptions"));
        return;
    }
    auto const leaving = first.open_receiver(topic, without_prefetch(workers));
    auto const staying = connection.open_receiver(topic, without_prefetch(workers));
    send_numbers(publisher(topic), 0, 10);
    leaving.add_credit(3);
    expect_numbers(leaving, 0, 3);
    first.close();
    staying.add_credit(7);
    expect_numbers(staying, 3, 10);
}

TEST_F(AnyBrokerSubscription, AnUnsubscribeFailsWhileASharedOneHasAnotherReceiver)
{
    if (broker == "activemq" || broker.starts_with("rabbitmq"))
        return;  // They have no shared subscriptions.
    auto const own = connect_as(name);
    auto const to = publisher(topic);
    for (auto const global : {false, true}) {
        auto const open = [&](unsigned number) {
            client::subscription kind{.name = name, .durable = true, .shared = true};
            kind.global = global;
            kind.receiver_number = number;
            return own.open_receiver(topic, client::subscribe(kind));
        };
        auto const other = open(1);
        EXPECT_THAT(failure_of([&] { open(0).unsubscribe(); }), HasSubstr("its other receivers"));
        send_numbers(to, 0, 1);
        expect_numbers(other, 0, 1);
        other.unsubscribe();
        send_numbers(to, 1, 2);
        auto const fresh = open(0);
        send_numbers(to, 2, 3);
        expect_numbers(fresh, 2, 3);
        fresh.unsubscribe();
    }
}

TEST_F(AnyBrokerSubscription, AnUnsubscribeFailsForAReceiverThatHasOnlyItsName)
{
    if (broker.starts_with("rabbitmq"))
        return;  // It has no durable subscriptions.
    auto const own = connect_as(name);
    own.open_receiver(topic, audit()).close();
    auto const from = own.open_receiver(topic, client::subscribe({.name = "audit"}));
    EXPECT_THAT(failure_of([&] { from.unsubscribe(); }),  // Broker-J refuses it itself.
                HasSubstr(broker == "broker-j" ? "may still collect" : ".durable = true"));
    own.open_receiver(topic, audit()).unsubscribe();
}

TEST_F(ArtemisSubscription, AQueueThatTheAddressNamesNeedsNoFixedContainerId)
{
    auto const own = connect_as(name);
    own.open_receiver(topic, audit()).close();
    send_numbers(publisher(topic), 0, 3);
    auto const from = connection.open_receiver(topic + "::" + name + ".audit", audit());
    expect_numbers(from, 0, 3);
    from.close();
    own.open_receiver(topic, audit()).unsubscribe();
}

TEST_F(AnyBrokerSubscription, ADurableOneIsRefusedWithAGeneratedContainerId)
{
    EXPECT_THAT(failure_of([&] { connection.open_receiver(topic, audit()); }),
                HasSubstr(broker.starts_with("rabbitmq") ? "declare a queue and bind it"
                                                         : "container_options::id"));
}

TEST_F(AnyBrokerSubscription, ADurableSourceWithTheDefaultExpiryIsKeptOrRefused)
{
    auto options = client::subscribe({.name = "audit"});
    options.source.durable = terminus_durability::unsettled_state;
    if (broker == "broker-j" || broker.starts_with("rabbitmq")) {
        EXPECT_THAT(failure_of([&] { connect_as(name).open_receiver(topic, options); }),
                    HasSubstr("durable on this broker"));
        return;
    }
    for (auto const how :
         {ending::connection_close, ending::close, ending::stop, ending::last_handle})
        EXPECT_TRUE(keeps_backlog(options, how)) << static_cast<int>(how);
    EXPECT_FALSE(keeps_backlog(options, ending::unsubscribe));
}

TEST_F(ArtemisSubscription, ADurableSourceWithoutACapabilityOutlastsAStopAndALinkError)
{
    client::receiver_options options;
    options.name = "audit";
    options.source.durable = terminus_durability::configuration;
    connection = connect_as(name);
    auto const to = publisher(topic);
    connection.open_receiver(topic, options).stop();
    std::string const large(2000, 'x');
    to.send(large).or_throw();
    auto strict = options;
    strict.max_message_size = 1000;
    auto const session = connection.begin();
    EXPECT_THAT(failure_of([&] { take(session.open_receiver(topic, strict)); }),
                HasSubstr("message-size-exceeded"));
    session.end();
    auto const from = connection.open_receiver(topic, options);
    EXPECT_EQ(take(from), large);
    from.unsubscribe();
}

TEST_F(BrokerJSubscription, ASourceThatOnlyNeverExpiresOutlastsAStop)
{
    client::receiver_options options;
    options.name = "audit";
    options.source.expiry_policy = "never";
    EXPECT_TRUE(keeps_backlog(options, ending::stop));
}

TEST_F(RabbitMq4Subscription, ADurableOneGetsTheAdviceToBindAQueue)
{
    EXPECT_THAT(failure_of([&] { connect_as(name).open_receiver(topic, audit()); }),
                HasSubstr("declare a queue and bind it"));
}

TEST_F(RabbitMq4Subscription, ATopicWithAPlainNameIsRefused)
{
    EXPECT_THAT(failure_of([&] { connection.open_receiver(client::topic_address(name)); }),
                HasSubstr("exchange"));
    EXPECT_THAT(failure_of([&] { publisher(name); }), HasSubstr("exchange"));
}

TEST_F(ActiveMqClassicSubscription, EachSubscriberOfATopicAddressGetsEveryMessage)
{
    auto const first = connection.open_receiver(client::topic_address(name));
    auto const second = connection.open_receiver(name, client::subscribe({}));
    auto const prefixed = connection.open_receiver(topic);
    send_numbers(publisher(name), 0, 4);
    for (auto const& from : {first, second, prefixed}) expect_numbers(from, 0, 4);
}

TEST_F(ActiveMqClassicSubscription, AConnectWaitsForTheCloseOfADroppedConnection)
{
    auto const is_first = std::make_shared<std::atomic<bool>>(true);
    auto const is_late = std::make_shared<std::atomic<bool>>(false);
    auto const delay_first = [=] {
        return relay::hooks{.on_chunk = [is_late, delays = is_first->exchange(false)](
                                            relay::origin, std::span<std::byte const> chunk) {
            return relay::step{.pause = delays && is_late->exchange(false) ? 1s : 0s,
                               .forward_bytes = chunk.size()};
        }};
    };
    relay const slow{{.port = line.port(), .on_connection = delay_first}};
    auto first = container.connect(url_at(slow.port()), {.container_id = name + ".sole"});
    *is_late = true;
    first = {};
    auto const second = container.connect(url_at(slow.port()), {.container_id = name + ".sole"});
    EXPECT_TRUE(second.open_sender(name).send("after the close").accepted());
}

TEST_F(RabbitMq3Subscription, ASelectorIsRefused)
{
    client::receiver_options options;
    options.source.filter = client::source_filters{.selector = "colour = 'green'"}.encoded();
    EXPECT_THAT(failure_of([&] { connection.open_receiver(name, options); }),
                testing::AllOf(HasSubstr("does not apply"), HasSubstr("selector")));
}

TEST_F(RabbitMq3Subscription, TheCommandRefusesASelectorAndTakesNothing)
{
    send_numbers(connection.open_sender(name), 0, 3);
    auto const source = url + '/' + name;
    for (auto const& command :
         {"recv " + source + " --drain", "move " + source + ' ' + source + "-moved"})
        EXPECT_TRUE(real_rabbitmq::succeeds(
            R"(text=$("$SLUICE" )" + command + R"( --selector "colour = 'green'" 2>&1); )"
            + R"(test $? = 2 && echo "$text" | grep 'does not apply')"))
            << command;
    expect_numbers(connection.open_receiver(name), 0, 3);
}

}  // namespace
}  // namespace sluice::test::topics::subscriptions
