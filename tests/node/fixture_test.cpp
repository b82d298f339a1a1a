// What a user's tests need: direct access to queues, cut connections, and the Artemis preset.
#include "support/conversation.hpp"

namespace sluice::test::fixture_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

bool is_empty(node::queue_info const& q) { return q.length == 0; }

TEST(NodeFixture, HasTheUrlOfItsFirstListener)
{
    node::node n;
    EXPECT_EQ(n.url(), "");
    auto const port = n.listen("127.0.0.1", 0, {.websocket = true}).value();
    ASSERT_TRUE(n.listen("127.0.0.1", 0));
    EXPECT_EQ(n.url(), "ws://127.0.0.1:" + std::to_string(port));
}

TEST(NodeFixture, PeeksInDeliveryOrderAndRemovesNothing)
{
    conversation t;
    message urgent{"urgent"};
    urgent.header.priority = 9;
    EXPECT_TRUE(t.node.peek("q").value().empty());
    ASSERT_FALSE(t.node.put("q", message{"a"}));
    ASSERT_FALSE(t.node.put("q", urgent));
    EXPECT_EQ(t.node.peek("q").value().size(), 2U);
    EXPECT_EQ(t.node.peek("q", 1).value().back().body_text(), "urgent");
    t.receiver("r");
    EXPECT_EQ(t.take("r"), "'urgent' priority=9 'a'");
}

TEST(NodeFixture, ReportsWhyACallFails)
{
    node::node n{{.auto_create = false}};
    EXPECT_EQ(n.put("q", message{"a"}), error::not_found);
    EXPECT_EQ(n.peek("q").error(), error::not_found);
    EXPECT_EQ(n.wait_for("q", is_empty, 2ms).error(), error::not_found);
    ASSERT_FALSE(n.declare("q", {.length_max = 1, .full = node::when_full::withhold}));
    message invalid{"a"};
    invalid.application_properties["tags"] = value_list{};
    std::string fault;
    EXPECT_EQ(n.put("q", invalid, &fault), error::invalid_argument);
    EXPECT_THAT(fault, HasSubstr("application property 'tags'"));
    ASSERT_FALSE(n.put("q", message{"a"}));
    EXPECT_EQ(n.put("q", message{"b"}), error::resource_limit_exceeded);
    EXPECT_EQ(n.wait_for("q", is_empty, 2ms).error(), error::timed_out);
    n.stop_now();
    EXPECT_EQ(n.wait_for("q", is_empty, 1h).error(), error::operation_aborted);
    EXPECT_EQ(n.put("q", message{"a"}), error::operation_aborted);
}

TEST(NodeFixture, DropsConnectionsAndStopsWithoutWaiting)
{
    conversation t{{.stop_timeout = 1h}};
    ASSERT_FALSE(t.node.put("q", message{"a"}));
    t.receiver("r");
    t.take("r");
    t.node.drop_connections();
    EXPECT_EQ(t.c->next(), "EOF");
    t.c = t.client();
    t.receiver("r");
    EXPECT_EQ(t.take("r"), "'a' not-first count=1");
    t.node.stop_now();
    EXPECT_EQ(t.node.stats().connections, 0U);
}

TEST(NodeFixture, ADeclaredQueueInheritsTheDeadLetterQueueUnlessThatIsTurnedOff)
{
    for (auto const inherits : {false, true}) {
        node::node_options o{.auto_create = false, .queue = {.dead_letter = "DLQ"}};
        if (!inherits)
            o.inherit_dead_letter = false;
        conversation t{o};
        ASSERT_FALSE(t.node.declare("q", {.length_max = 5}));
        ASSERT_FALSE(t.node.put("q", message{"a"}));
        t.receiver("r");
        t.take("r");
        t.c->settle(0, 0, rejected{});
        t.c->flush();
        ASSERT_TRUE(t.node.wait_for("q", is_empty));
        EXPECT_EQ(t.node.stats().dead_lettered, inherits ? 1U : 0U);
    }
}

TEST(NodeLikeArtemis, RequeuesAtEveryEndAndCountsOnlyFailures)
{
    std::vector<std::pair<unsigned, std::function<void(conversation&)>>> const endings{
        {0, [](conversation& t) { t.leave("r", true); }},
        {0, [](conversation& t) { t.leave("r", false); }},
        {0,
         [](conversation& t) {
             t.c->send(sluice::end{});
             t.said();
         }},
        {0, [](conversation& t) { t.c->bye(); }},
        {1, [](conversation& t) { t.c->reset(); }}};
    for (auto const durable : {false, true}) {
        for (auto const& [failures, end_it] : endings) {
            conversation t{node::like_artemis()};
            ASSERT_FALSE(t.node.put("q", message{"a"}));
            t.receiver("r", "q", {.durable = durable});
            t.take("r");
            end_it(t);
            ASSERT_TRUE(t.node.wait_for("q", [](auto const& q) { return q.ready == 1; }));
            EXPECT_EQ(t.node.peek("q").value().at(0).header.delivery_count, failures);
        }
    }
}

TEST(NodeLikeArtemis, ClearsTheExpiryTimeOfADeadLetter)
{
    for (auto const& options : {node::node_options{}, node::like_artemis()}) {
        node::node n{options};
        ASSERT_FALSE(n.declare("q", {.dead_letter = "dead", .dead_letter_expired = true}));
        message m{"a"};
        m.properties.absolute_expiry_time = timestamp{1};
        m.properties.group_id = "kept";
        ASSERT_FALSE(n.put("q", m));
        EXPECT_TRUE(n.peek("q").value().empty());
        auto const letter = n.peek("dead").value().at(0);
        EXPECT_EQ(!letter.properties.absolute_expiry_time, options.clear_dead_letter_expiry);
        EXPECT_EQ(letter.properties.group_id, "kept");
        EXPECT_EQ(letter.body_text(), "a");
    }
}

}  // namespace
}  // namespace sluice::test::fixture_test
