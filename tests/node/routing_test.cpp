// Who gets a message: topics, filters, priorities, dead letters and dynamic nodes.
#include "support/conversation.hpp"

namespace sluice::test::routing_test {
namespace {

using testing::HasSubstr;

link_terms const topic{.capabilities = {"topic"}};
link_terms const durable{.capabilities = {"topic"}, .durable = true};
link_terms const shared{.capabilities = {"topic", "shared"}};

TEST(NodeTopic, GivesEachSubscriberEveryMessageFromItsAttachOn)
{
    for (auto const& terms : {topic, link_terms{}}) {
        conversation t;
        t.sender("s", "t", terms);
        t.send("s", {"early"});
        t.receiver("one", "t", topic);
        t.receiver("two", "t", topic);
        t.send("s", {"a", "b"});
        EXPECT_EQ(t.take("one"), "'a' 'b'");
        t.c->settle(0, 0, modified{.delivery_failed = true});
        EXPECT_EQ(t.take("two"), "'a' 'b'");
        EXPECT_EQ(t.take("one"), "'a' not-first count=1");
    }
}

TEST(NodeTopic, IsDistinctFromAQueueOfTheSameName)
{
    conversation t;
    t.receiver("consumer", "x");
    t.receiver("subscriber", "x", topic);
    t.sender("q", "x", {.capabilities = {"queue"}});
    t.sender("t", "x", topic);
    t.sender("both", "x");
    for (auto const* const link : {"q", "t", "both"}) t.send(link, {link});
    EXPECT_EQ(t.take("consumer"), "'q' 'both'");
    EXPECT_EQ(t.take("subscriber"), "'t' 'both'");
}

TEST(NodeTopic, TellsASenderThatNoQueueKeepsItsMessages)
{
    conversation t;
    auto const is_topic = [&](std::string const& link, std::string const& address) {
        t.sender(link, address);
        target answer;
        auto in = t.c->last<attach>().target.encoded;
        EXPECT_FALSE(decode(in, answer));
        return answer.capabilities.contains("topic");
    };
    ASSERT_FALSE(t.node.declare_topic("t"));
    EXPECT_TRUE(is_topic("declared", "t"));
    EXPECT_FALSE(is_topic("new queue", "x"));
    t.send("new queue", {"a"});
    t.receiver("subscriber", "x", topic);
    EXPECT_TRUE(is_topic("beside an unused queue", "x"));
    ASSERT_FALSE(t.node.declare("x"));
    EXPECT_FALSE(is_topic("beside a declared queue", "x"));
}

TEST(NodeTopic, KeepsADurableSubscriptionUntilItsLinkIsClosed)
{
    conversation t;
    t.receiver("d", "t", durable);
    t.c->bye();
    t.c = t.client();
    t.sender("s", "t");
    t.send("s", {"a"});
    t.receiver("d", "t", durable);
    EXPECT_EQ(t.take("d"), "'a'");
    t.leave("d", false);
    EXPECT_THAT(t.receiver("d", "", {.no_source = true}), HasSubstr("source=t"));
    t.leave("d", true);
    EXPECT_THAT(t.receiver("d", "", {.no_source = true}), HasSubstr("amqp:not-found"));
    EXPECT_EQ(t.node.stats().subscriptions, 0U);
    EXPECT_EQ(t.node.stats().bytes, 0U);
}

TEST(NodeTopic, SharesASubscriptionUntilItsLastConsumerLeaves)
{
    conversation t;
    t.receiver("w|volatile1", "t", shared);
    t.receiver("w|volatile2", "t", shared);
    EXPECT_THAT(t.receiver("w|volatile3", "other", shared), HasSubstr("amqp:resource-locked"));
    t.sender("s", "t");
    t.send("s", {"a", "b"});
    EXPECT_EQ(t.take("w|volatile1", 1), "'a'");
    t.c->settle(0, 0, accepted{});
    t.leave("w|volatile1", true);
    EXPECT_EQ(t.take("w|volatile2"), "'b'");
    t.leave("w|volatile2", true);
    t.leave("s", true);
    EXPECT_TRUE(t.comes_to([&] { return t.node.stats().topics == 0; }));
}

TEST(NodeTopic, StoresABodyOnceAndRejectsWhatDoesNotFitEverySubscriber)
{
    conversation t{{.stored_max = 100'000}};
    for (int i = 0; i < 100; ++i) t.receiver(std::to_string(i), "t", topic);
    t.sender("s", "t");
    EXPECT_THAT(t.send("s", {std::string(15'000, 'x')}), HasSubstr("accepted"));
    EXPECT_THAT(t.send("s", {std::string(15'000, 'x')}), HasSubstr("resource-limit-exceeded"));
    EXPECT_EQ(t.node.stats().messages, 100U);
    EXPECT_LT(t.node.stats().bytes, 31'000U);
    EXPECT_FALSE(t.node.remove_topic("t"));
    EXPECT_THAT(t.said(), HasSubstr("amqp:resource-deleted"));
    EXPECT_EQ(t.node.stats().bytes, 0U);
}

TEST(NodeTopic, WithholdsCreditForItsSlowestSubscriber)
{
    conversation t{{.auto_create = false}};
    ASSERT_FALSE(t.node.declare_topic("t", {.length_max = 1, .full = node::when_full::withhold}));
    t.receiver("fast", "t");
    t.receiver("slow", "t");
    t.sender("s", "t");
    t.send("s", {"a"});
    t.take("fast");
    t.take("slow");
    t.c->settle(0, 0, accepted{});
    EXPECT_EQ(t.c->wire(), "");
    t.c->settle(1, 1, accepted{});
    t.c->until("flow");
    EXPECT_EQ(t.c->last<flow>().link_credit, 1U);
}

TEST(NodeFilter, LeavesUnselectedMessagesForOthers)
{
    conversation t;
    t.sender("s");
    t.send("s", {"blue", "red", "green"});
    t.receiver("browser", "q", {.filters = {.selector = "colour = 'red'"}, .mode = "copy"});
    t.receiver("red", "q", {.filters = {.selector = "colour = 'red'"}});
    t.receiver("remote", "q", {.filters = {.no_local = true}});
    t.receiver("all");
    EXPECT_EQ(t.take("remote"), "");
    EXPECT_EQ(t.take("browser"), "'red'");
    EXPECT_EQ(t.take("red"), "'red'");
    t.c->settle(1, 1, released{});
    EXPECT_EQ(t.take("red"), "'red' not-first count=0");
    EXPECT_EQ(t.take("all"), "'blue' 'green'");
}

TEST(NodeFilter, AnswersADrainOnlyAfterALongSearchHasFinished)
{
    conversation t;
    t.sender("s");
    t.send("s", std::vector<std::string>(200, "blue"));
    t.send("s", {"red"});
    t.receiver("r", "q", {.filters = {.selector = "colour = 'red'" + std::string(16'000, ' ')}});
    EXPECT_EQ(t.take("r"), "'red'");
}

TEST(NodeAttach, RefusesWhatItWouldOtherwiseIgnore)
{
    conversation t;
    auto const unsupported = HasSubstr("amqp:not-implemented");
    EXPECT_THAT(t.receiver("1", "q", {.filters = {.topic_binding = "a.*"}}), unsupported);
    EXPECT_THAT(t.receiver("2", "q", {.mode = "spread"}), unsupported);
    EXPECT_THAT(t.receiver("3", "news.#", topic), unsupported);
    EXPECT_THAT(t.receiver("4", "$management", {.filters = {.selector = "a"}}), unsupported);
    EXPECT_THAT(t.receiver(std::string(1'025, 'n')), HasSubstr("amqp:invalid-field"));
    EXPECT_THAT(t.receiver("5", "q", {.filters = {.selector = "a = = 1"}}),
                HasSubstr("amqp:invalid-field"));
    EXPECT_THAT(t.c->description<detach>(), HasSubstr("position 5"));
    bytes properties;
    map_writer{properties}.add(symbol{"lifetime-policy"}, 5).finish();
    t.c->receiver("6", "", [&](attach&, source& s, target&) {
        s.dynamic = true;
        s.dynamic_node_properties = {properties};
    });
    EXPECT_THAT(t.said(), HasSubstr("amqp:invalid-field"));
}

TEST(NodeQueue, DeliversHigherPrioritiesFirst)
{
    conversation t;
    t.sender("s");
    t.c->deliver("s", text_message("a", {.priority = 0}));
    t.c->deliver("s", "b");
    t.c->deliver("s", text_message("c", {.priority = 9}));
    t.c->deliver("s", text_message("d", {.priority = 200}));
    t.receiver("r");
    EXPECT_EQ(t.take("r"), "'c' priority=9 'd' priority=200 'b' 'a' priority=0");
}

TEST(NodeQueue, DeadLettersAtTheRedeliveryLimitAndKeepsWhatTheDeadLetterQueueRefuses)
{
    conversation t;
    EXPECT_EQ(t.node.declare("q", {.deliveries_max = 2}), error::invalid_argument);
    ASSERT_FALSE(t.node.declare("q", {.dead_letter = "dead", .deliveries_max = 2}));
    ASSERT_FALSE(t.node.declare("dead", {.length_max = 1}));
    t.sender("s");
    t.send("s", {"a", "b"});
    t.receiver("r");
    for (auto const failed : {true, false, true}) {
        EXPECT_THAT(t.take("r"), HasSubstr("'a'"));
        t.c->settle(0, 5, modified{.delivery_failed = failed});
    }
    t.receiver("d", "dead");
    EXPECT_EQ(
        t.take("d"),
        "'a' not-first count=2 x-opt-original-queue=q x-opt-dead-letter-reason=delivery-limit");
    EXPECT_EQ(t.take("r"), "'b' not-first count=2");
    EXPECT_EQ(t.node.stats().dead_lettered, 1U);
}

TEST(NodeDynamicNode, SurvivesADetachAndIsNeverCreatedAgain)
{
    conversation t;
    t.receiver("r", "", {.dynamic = true});
    auto const address = t.node.list().at(0).name;
    t.leave("r", false);
    t.sender("s", address);
    t.send("s", {"a"});
    t.receiver("r", "", {.dynamic = true});
    EXPECT_EQ(t.take("r"), "'a'");
    t.leave("r", false);
    t.c->bye();
    t.c = t.client();
    EXPECT_THAT(t.sender("s", address), HasSubstr("amqp:not-found"));
}

TEST(NodeSoleConnection, RefusesASecondConnectionOrClosesTheFirst)
{
    node_rig rig;
    std::vector<symbol> const sole{"sole-connection-for-container"};
    auto asked = raw_client::usual_open();
    asked.desired_capabilities = std::span{sole};
    raw_client first{rig.port};
    first.hello(asked);
    EXPECT_TRUE(first.last<sluice::open>().offered_capabilities.contains(sole[0]));
    EXPECT_TRUE(first.last<sluice::open>().offered_capabilities.contains("sluice:channels"));
    EXPECT_THAT(rig.client()->description<sluice::close>(), HasSubstr("'peer' is in use"));
    bytes properties;
    map_writer{properties}.add(symbol{"sole-connection-enforcement-policy"}, 1U).finish();
    asked.properties = {properties};
    raw_client second{rig.port};
    second.hello(asked);
    EXPECT_THAT(first.until("close"), HasSubstr("amqp:resource-locked"));
    second.bye();
    rig.client()->bye();
}

}  // namespace
}  // namespace sluice::test::routing_test
