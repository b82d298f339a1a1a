// Dead letters, requests that the node cannot carry out, and its last statistics.
#include "support/conversation.hpp"

namespace sluice::test::dead_letters_test {
namespace {

using testing::HasSubstr;

TEST(NodeDeadLetter, NamesItsQueueAndTheReason)
{
    conversation t;
    ASSERT_FALSE(t.node.declare("q", {.dead_letter = "dead", .deliveries_max = 1}));
    t.sender("s");
    t.send("s", {"a", "b"});
    t.receiver("r");
    t.take("r");
    t.c->settle(0, 0, rejected{});
    t.c->settle(1, 1, modified{.delivery_failed = true});
    t.receiver("d", "dead");
    EXPECT_EQ(t.take("d"),
              "'a' not-first count=0 x-opt-original-queue=q x-opt-dead-letter-reason=rejected "
              "'b' not-first count=1 x-opt-original-queue=q "
              "x-opt-dead-letter-reason=delivery-limit");
}

TEST(NodeDeadLetter, ARejectedMessageStaysForOtherLinksIfTheDeadLetterQueueIsFull)
{
    conversation t;
    ASSERT_FALSE(t.node.declare("q", {.dead_letter = "dead"}));
    ASSERT_FALSE(t.node.declare("dead", {.length_max = 1}));
    for (auto const* const queue : {"dead", "q"}) ASSERT_FALSE(t.node.put(queue, message{"a"}));
    t.receiver("r");
    t.take("r");
    t.c->settle(0, 0, rejected{});
    EXPECT_EQ(t.take("r"), "");
    t.receiver("other");
    EXPECT_EQ(t.take("other"), "'a' not-first count=0");
}

TEST(NodeDeadLetter, ACleanCloseMakesNoneOfUnsettledMessages)
{
    conversation t{{.queue = {.dead_letter = "dead", .deliveries_max = 1}}};
    ASSERT_FALSE(t.node.put("q", message{"a"}));
    t.receiver("r");
    t.take("r");
    t.c->bye();
    ASSERT_TRUE(t.comes_to([&] { return t.node.stats().links == 0; }));
    EXPECT_EQ(t.node.stats().dead_lettered, 0U);
}

TEST(NodeDeadLetter, TakesExpiredMessagesOnRequest)
{
    conversation t;
    EXPECT_EQ(t.node.declare("q", {.dead_letter_expired = true}), error::invalid_argument);
    ASSERT_FALSE(t.node.declare("dead", {.length_max = 1}));
    ASSERT_FALSE(t.node.declare("q", {.dead_letter = "dead", .dead_letter_expired = true}));
    t.sender("s");
    t.c->deliver("s", text_message("moved", {.ttl = 1}));
    t.c->deliver("s", text_message("no room", {.ttl = 1}));
    t.send("s", {"kept"});
    ASSERT_TRUE(t.comes_to([&] { return t.node.stats().expired == 2; }));
    EXPECT_EQ(t.node.stats().dead_lettered, 1U);
    EXPECT_EQ(t.node.stats().messages, 2U);
    t.receiver("d", "dead");
    auto const letter = t.take("d");
    EXPECT_THAT(letter, testing::StartsWith("'moved'"));
    EXPECT_THAT(letter, HasSubstr("x-opt-original-queue=q x-opt-dead-letter-reason=expired"));
}

TEST(NodeRefusal, CoversADeliveryTimeInTheFuture)
{
    conversation t;
    t.sender("s");
    auto const send = [&](char const* key, value const& when) {
        message m{"a"};
        m.message_annotations[key] = when;
        t.c->deliver("s", encoded(m));
        return t.said();
    };
    auto const now = timestamp::from(std::chrono::system_clock::now()).milliseconds;
    auto const later = now + 3'600'000;
    auto const refused = HasSubstr("rejected:amqp:not-implemented");
    EXPECT_THAT(send("x-opt-delivery-time", later), refused);
    EXPECT_THAT(send("x-opt-scheduled-enqueue-time", timestamp{later}), refused);
    EXPECT_THAT(send("x-opt-delivery-delay", 500), refused);
    EXPECT_THAT(send("x-opt-delivery-time", now), HasSubstr("accepted"));
    EXPECT_THAT(send("x-opt-delivery-delay", 0), HasSubstr("accepted"));
    EXPECT_EQ(t.node.stats().messages, 2U);
}

TEST(NodeRefusal, CoversAFullyQualifiedQueueNameUnlessItWasDeclared)
{
    conversation t;
    EXPECT_THAT(t.sender("s", "a::b"), HasSubstr("amqp:not-implemented"));
    EXPECT_THAT(t.receiver("r", "a::b"), HasSubstr("amqp:not-implemented"));
    ASSERT_FALSE(t.node.declare("a::b"));
    t.sender("again", "a::b");
    EXPECT_THAT(t.send("again", {"a"}), HasSubstr("accepted"));
}

TEST(NodeStop, LeavesGaugesFromOneMoment)
{
    conversation t;
    t.sender("s");
    t.send("s", {"a"});
    auto const before = t.node.stats();
    t.c->bye();
    t.node.stop();
    auto const after = t.node.stats();
    EXPECT_EQ(after.messages, 1U);
    EXPECT_EQ(after.queues, 1U);
    EXPECT_EQ(after.bytes, before.bytes);
}

}  // namespace
}  // namespace sluice::test::dead_letters_test
