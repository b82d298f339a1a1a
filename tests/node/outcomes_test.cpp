// Refusals, late dispositions and transactions: no message is lost or duplicated unnoticed.
#include "support/conversation.hpp"

#include <csignal>

namespace sluice::test::outcomes_test {
namespace {

using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

transactional_state accepted_in(bytes const& id)
{
    return {.txn_id = id, .outcome = {encoded_accepted}};
}

std::string acquire(conversation& t, bytes const& id)
{
    bytes properties;
    map_writer{properties}.add(symbol{"txn-id"}, bytes_view{id}).finish();
    auto f = t.c->exact_flow();
    f.handle = t.c->handle_of("r");
    f.link_credit = 10;
    f.properties = {properties};
    t.c->send(f);
    return t.said();
}

TEST(NodeTransaction, CannotCommitAfterASettledTransferWasNotTaken)
{
    std::pair<std::string, std::vector<std::string>> const causes[] = {
        {"small", {"a", "b", "c"}},
        {"small", {std::string(2'000, 'x')}},
        {"", {"a"}},
        {"unknown", {"a"}},
        {"$management", {"a"}},
        {"$channels", {"a"}}};
    for (auto const& [address, bodies] : causes) {
        conversation t{{.auto_create = false, .message_size_max = 1'000}};
        ASSERT_FALSE(t.node.declare("q"));
        ASSERT_FALSE(t.node.declare("small", {.length_max = 2}));
        t.controller();
        t.sender("good");
        t.sender("bad", address);
        auto id = t.declare();
        t.send("good", {"a"}, true, id);
        t.send("bad", bodies, true, id);
        EXPECT_THAT(t.commit(id), HasSubstr("rejected:amqp:transaction:rollback")) << address;
        EXPECT_EQ(t.node.stats().messages, 0U) << address;
        id = t.declare();
        t.send("bad", bodies, true, id);
        EXPECT_THAT(t.roll_back(id), HasSubstr("accepted"));
    }
}

TEST(NodeTransaction, CannotCommitAnIncompleteDelivery)
{
    conversation t;
    t.controller();
    t.sender("s");
    auto const id = t.declare();
    auto const state = encoded(delivery_state{transactional_state{.txn_id = id}});
    t.c->deliver("s", "half", [&](transfer& f) {
        f.more = true;
        f.state = {state};
    });
    EXPECT_THAT(t.commit(id),
                testing::AllOf(StartsWith("detach"), HasSubstr("transaction:rollback")));
}

TEST(NodeTransaction, RejectsAnUnsettledTransferInsideItsStateAndStillCommits)
{
    conversation t{{.auto_create = false}};
    t.controller();
    t.sender("s", "");
    auto const id = t.declare();
    t.send("s", {"a"}, false, id);
    auto const state = std::get<transactional_state>(t.last_state());
    EXPECT_TRUE(same_bytes(state.txn_id, id));
    EXPECT_EQ(text_of_outcome(state.outcome), "rejected:amqp:not-found");
    EXPECT_THAT(t.commit(id), HasSubstr("accepted"));
}

TEST(NodeTransaction, TimesOutFromItsFirstWork)
{
    conversation t{{.transaction_timeout = std::chrono::milliseconds{1}}};
    t.controller();
    t.sender("s");
    auto const idle = t.declare();
    auto const working = t.declare();
    t.send("s", {"a"}, false, working);
    ASSERT_TRUE(t.comes_to([&] { return t.node.stats().messages == 0; }));
    EXPECT_THAT(t.commit(working), HasSubstr("amqp:transaction:timeout"));
    EXPECT_THAT(t.commit(idle), HasSubstr("accepted"));
}

TEST(NodeTransaction, KeepsAReceiverThatUsesItAfterItsTimeout)
{
    conversation t{{.transaction_timeout = std::chrono::milliseconds{1}}};
    t.controller();
    t.sender("s");
    t.send("s", {"unsettled", "settled"});
    t.receiver("r");
    t.take("r");
    auto const id = t.declare();
    t.send("s", {"posted"}, false, id);
    ASSERT_TRUE(t.comes_to([&] { return t.node.read("q")->length == 2; }));
    auto const state = encoded(delivery_state{accepted_in(id)});
    t.c->send(disposition{.role = role::receiver, .state = {state}});
    t.c->settle(1, 1, accepted_in(id));
    ASSERT_EQ(t.said(), "");
    EXPECT_EQ(t.take("r"), "'settled' not-first count=1");
    EXPECT_EQ(acquire(t, id), "");
    EXPECT_THAT(t.commit(id), HasSubstr("amqp:transaction:timeout"));
    t.c->settle(0, 2, accepted{});
    EXPECT_EQ(t.said(), "");
    EXPECT_EQ(t.node.read("q")->length, 0U);
}

TEST(NodeTransaction, AcquiresMessagesAndReturnsThemOnRollback)
{
    for (auto const mode : {sender_settle_mode::unsettled, sender_settle_mode::settled}) {
        conversation t;
        t.controller();
        t.sender("s");
        t.c->receiver("r", "q", [&](attach& a, source&, target&) { a.snd_settle_mode = mode; });
        t.send("s", {"a"});
        auto id = t.declare();
        EXPECT_THAT(acquire(t, id), HasSubstr("'a'"));
        EXPECT_TRUE(same_bytes(t.c->last<transfer>().state.encoded,
                               encoded(delivery_state{transactional_state{.txn_id = id}})));
        EXPECT_THAT(t.roll_back(id), Not(HasSubstr("transfer")));
        EXPECT_EQ(t.node.read("q")->ready, 1U);
        id = t.declare();
        EXPECT_THAT(acquire(t, id), HasSubstr("count=1"));
        t.c->settle(1, 1, accepted_in(id));
        EXPECT_THAT(t.commit(id), HasSubstr("accepted"));
        EXPECT_EQ(t.node.stats().messages, 0U);
        EXPECT_THAT(acquire(t, id), HasSubstr("amqp:transaction:unknown-id"));
    }
}

TEST(NodeTransaction, RetiresTheDeliveriesOfADetachedLink)
{
    conversation t;
    t.controller();
    t.sender("s");
    t.send("s", {"before", "after"});
    t.receiver("r");
    t.take("r");
    auto const id = t.declare();
    auto const state = encoded(delivery_state{accepted_in(id)});
    t.c->send(disposition{.role = role::receiver, .state = {state}});
    t.leave("r", false);
    t.c->settle(1, 1, accepted_in(id));
    t.said();
    EXPECT_EQ(t.node.stats().messages, 2U);
    EXPECT_THAT(t.commit(id), HasSubstr("accepted"));
    EXPECT_EQ(t.node.stats().messages, 0U);
}

TEST(NodeLateOutcome, CountsBehindAClosingDetach)
{
    for (auto const& outcome :
         {bytes{}, encoded(delivery_state{modified{.delivery_failed = true}})}) {
        conversation t{{.release_on_close = false}};
        t.sender("s");
        t.send("s", {"a", "b", "c"});
        t.receiver("r", "q", {.default_outcome = outcome});
        t.take("r");
        t.c->detach_link("r");
        t.c->settle(0, 0, accepted{});
        t.c->settle(1, 1, released{});
        t.said();
        ASSERT_TRUE(t.comes_to([&] { return t.node.read("q")->ready == 2; }));
        t.receiver("next");
        EXPECT_EQ(t.take("next"), "'b' not-first count=0 'c' not-first count=1");
    }
}

TEST(NodeRefusal, UsesNoOutcomeThatTheSourceDoesNotList)
{
    conversation t{{.auto_create = false}};
    t.sender("s", "", {.outcomes = {"amqp:accepted:list"}});
    EXPECT_THAT(t.send("s", {"a"}), StartsWith("detach"));
    t.controller({"amqp:accepted:list"});
    EXPECT_THAT(t.commit(bytes(3)), StartsWith("detach"));
}

TEST(NodeRefusal, NamesTheDeliveryTagOnTheAnonymousTerminus)
{
    conversation t{{.auto_create = false}};
    auto const tag = [](error_view const& e) {
        auto const found = as<bytes_view>(map_reader{e.info}.find("delivery-tag")).value();
        return bytes(found.begin(), found.end());
    };
    t.sender("s", "");
    t.send("s", {"a"});
    EXPECT_EQ(tag(std::get<rejected>(t.last_state()).error.value()), octets_of("s0"));
    t.send("s", {"a"}, true);
    EXPECT_EQ(tag(t.c->last<detach>().error.value()), octets_of("s1"));
}

TEST(NodeRefusal, CoversEmptyDeliveriesAndOnRequestDurableMessages)
{
    conversation t{{.reject_durable = true}};
    t.sender("s");
    t.c->deliver("s", bytes{});
    EXPECT_THAT(t.said(), HasSubstr("rejected:amqp:decode-error"));
    t.c->deliver("s", text_message("a", {.durable = true}));
    EXPECT_THAT(t.said(), HasSubstr("rejected:amqp:precondition-failed"));
}

TEST(NodeRefusal, IsInTheCloseThatOvertakesIt)
{
    node_rig rig{{.queue = {.length_max = 1, .full = node::when_full::withhold}}};
    raw_client c{rig.port};
    c.send_header();
    c.send(raw_client::usual_open());
    c.send(raw_client::usual_begin());
    c.sender("s");
    for (auto const* const body : {"a", "b"})
        c.deliver("s", body, [](transfer& t) { t.settled = true; });
    c.send(sluice::close{});
    EXPECT_THAT(c.until("close"), HasSubstr("close(amqp:link:transfer-limit-exceeded"));
}

TEST(NodeRefusal, CoversAnOpenOnAnotherChannel)
{
    node_rig rig;
    raw_client c{rig.port};
    c.send_header();
    c.send(raw_client::usual_open(), {}, 1);
    c.until("open");
    EXPECT_THAT(c.next(), HasSubstr("amqp:connection:framing-error"));
}

TEST(NodeRefusal, CountsRefusedLinksUntilThePeerDetachesThem)
{
    conversation t{{.connection_metadata_max = 100'000}};
    std::string const name(20'000, 'n');
    for (int i = 0; i < 5; ++i) {
        EXPECT_THAT(t.sender(name), HasSubstr("amqp:invalid-field"));
        t.leave(name, true);
    }
    t.sender(name);
    EXPECT_THAT(t.sender(name + "2"), StartsWith("close(amqp:resource-limit-exceeded"));
    t.expect_serves_others();
}

TEST(NodeOptions, DurableMessagesCauseNoWarningAndWarningsEscapeNames)
{
    std::vector<std::string> warnings;
    {
        conversation t{{.auto_create = false,
                        .on_warning = [&](std::string const& text) { warnings.push_back(text); }}};
        ASSERT_FALSE(t.node.declare("q", {.dead_letter = "a\x1b\n"}));
        t.sender("s");
        for (int i = 0; i < 2; ++i) t.c->deliver("s", text_message("a", {.durable = true}));
        t.receiver("r");
        t.take("r");
        t.c->settle(0, 1, rejected{});
        t.said();
        EXPECT_EQ(t.node.stats().durable_in_memory, 2U);
    }
    EXPECT_THAT(warnings, testing::ElementsAre(HasSubstr("a\\x1b\\n")));
}

#ifndef _WIN32
TEST(NodeOptions, CallbacksRunOnAThreadThatLeavesSignalsToTheApplication)
{
    sigset_t blocked{};
    {
        conversation const t{{.on_warning = [&](std::string const&) {
            pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
        }}};
        t.sender("refused", "$unknown");
    }
    EXPECT_EQ(sigismember(&blocked, SIGTERM), 1);
}
#endif

TEST(NodeOptions, WithoutALoginRefuseAnAddressBeyondLoopback)
{
    node::node n;
    for (auto const* const host : {"0.0.0.0", "::", ""}) {
        std::string fault;
        auto const port = n.listen(host, 0, &fault);
        ASSERT_FALSE(port);
        EXPECT_EQ(port.error(), error::invalid_argument);
        EXPECT_THAT(fault, HasSubstr("allow_anonymous"));
    }
}

TEST(NodeOptions, ThatWouldBeIgnoredAreRefused)
{
    auto const starting = [](node::node_options const& o) {
        return [o] { node::node const started{o}; };
    };
    EXPECT_THAT(starting({.users_file = "users",
                          .users = std::make_shared<net::sasl_users>(
                              net::sasl_users::parse("ann", "users").value())}),
                testing::ThrowsMessage<std::runtime_error>(HasSubstr("not both")));
    EXPECT_THAT(starting({.queue = {.deliveries_max = 3}}),
                testing::ThrowsMessage<std::runtime_error>(HasSubstr("dead_letter")));
}

TEST(NodeOptions, SettleFirstOverridesTheSendersWish)
{
    conversation t{{.settle_first = true}};
    t.c->sender("s", "q", [](attach& a, source&, target&) {
        a.rcv_settle_mode = receiver_settle_mode::second;
    });
    t.said();
    EXPECT_EQ(t.c->last<attach>().rcv_settle_mode, receiver_settle_mode::first);
    EXPECT_EQ(t.send("s", {"a"}), "disposition(receiver 0 settled accepted)");
}

}  // namespace
}  // namespace sluice::test::outcomes_test
