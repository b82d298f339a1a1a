// Reading a queue to its end: nothing looks empty while it has messages or is out of reach.
#include "client/state/credit_ledger.hpp"
#include "support/node_rig.hpp"
#include "support/recovery_rig.hpp"
#include "support/relay.hpp"
#include "support/seed.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>

namespace sluice::test::emptying_test {
namespace {

using namespace std::chrono_literals;
using client::connection_state;
using testing::HasSubstr;

client::receiver_options adaptive()
{
    client::receiver_options o;
    o.adaptive_prefetch = true;
    return o;
}

int accept_until_empty(client::receiver const& from)
{
    int count = 0;
    for (; auto const d = from.receive_unless_empty(); ++count) d.accept();
    return count;
}

struct Emptying : testing::Test, node_rig {
    client::connection connect_through_line() const
    {
        return container->connect(
            "amqp://127.0.0.1:" + std::to_string(line.port()),
            {.reconnect = client::reconnect_options{.initial_delay = 5ms, .max_delay = 20ms}});
    }
    void begin_outage(client::connection const& of)
    {
        line.set_shut(true);
        line.reset_all();
        ASSERT_TRUE(eventually([&] { return of.state() == connection_state::recovering; }));
    }

    relay line{{.port = broker.listen("127.0.0.1", 0).value()}};
};

TEST_F(Emptying, BringsEveryMessageWithAnyKindOfCredit)
{
    for (auto const& options :
         {client::receiver_options{}, with_credit(1), with_credit(0), adaptive()}) {
        auto const from = session.open_receiver("q", options);
        EXPECT_FALSE(from.receive_unless_empty());
        for (auto const count : {250, 1}) {
            fill("q", count);
            EXPECT_EQ(accept_until_empty(from), count);
        }
        from.close();
    }
}

TEST_F(Emptying, LeavesThePrefetchOn)
{
    for (auto const& options : {client::receiver_options{}, adaptive()}) {
        auto const from = session.open_receiver("q", options);
        EXPECT_FALSE(get(from.async_receive_unless_empty(asio::use_future)));
        fill("q", 1);
        EXPECT_TRUE(eventually([&] {
            auto const d = from.try_receive();
            return d && !d.try_accept();
        }));
        from.close();
    }
}

TEST_F(Emptying, LeavesManualCreditAsItWas)
{
    for (auto const credit : {0U, 3U}) {
        auto const queue = "q" + std::to_string(credit);
        auto const from = session.open_receiver(queue, with_credit(0));
        from.add_credit(credit);
        EXPECT_FALSE(from.receive_unless_empty());
        fill(queue, 10);
        from.drain();
        EXPECT_EQ(from.counters().messages, credit);
    }
}

TEST_F(Emptying, DoesNotDrainAfterEachPrefetchOnASlowLine)
{
    fill("q", 2'000);
    relay const distant{{.port = broker.listen("127.0.0.1", 0).value(), .round_trip = 60ms}};
    auto const remote = container->connect("amqp://127.0.0.1:" + std::to_string(distant.port()));
    auto const from = remote.open_receiver("q");
    auto const before = remote.counters().sessions.flows_received;
    EXPECT_EQ(accept_until_empty(from), 2'000);
    EXPECT_LE(remote.counters().sessions.flows_received - before, 6U);  // Each answers a drain.
}

TEST_F(Emptying, GoesOnAfterADrain)
{
    fill("q", 250);
    auto const from = session.open_receiver("q");
    from.drain();
    EXPECT_EQ(accept_until_empty(from), 250);
}

TEST_F(Emptying, EndsEachCallThatAsksAndNoPlainReceive)
{
    auto const from = session.open_receiver("q");
    auto plain = from.async_receive(asio::use_future);
    auto first = from.async_receive_unless_empty(asio::use_future);
    EXPECT_FALSE(from.receive_unless_empty());
    EXPECT_FALSE(get(first));
    fill("q", 1);
    EXPECT_TRUE(get(plain));
}

TEST_F(Emptying, AFullPrefetchIsNoEmptyQueue)
{
    fill("q", 2);
    auto const from = session.open_receiver("q", with_credit(1));
    auto const held = from.receive_unless_empty();
    auto const failed = get(in_background([&] { from.receive_unless_empty(200ms); }));
    EXPECT_EQ(failed.code, error::timed_out);
    EXPECT_THAT(failed.what, HasSubstr("is full with 1 unsettled"));
}

TEST_F(Emptying, AnOutageIsNoEmptyQueueAndTheTimeoutNamesIt)
{
    fill("q", 300);
    auto const remote = connect_through_line();
    auto const from = remote.open_receiver("q");
    EXPECT_EQ(remote.state(), connection_state::open);
    begin_outage(remote);
    for (auto const& failed : {get(in_background([&] { from.receive_unless_empty(200ms); })),
                               get(in_background([&] { from.receive(1ms); }))}) {
        EXPECT_EQ(failed.code, error::timed_out);
        EXPECT_THAT(failed.what, HasSubstr("the connection is lost"));
    }
    auto waiting = from.async_receive_unless_empty(asio::use_future);
    line.set_shut(false);
    get(waiting).accept();
    EXPECT_EQ(remote.state(), connection_state::open);
    EXPECT_EQ(accept_until_empty(from), 299);
    remote.close();
    EXPECT_EQ(remote.state(), connection_state::closed);
}

TEST_F(Emptying, ACutAtAnyMomentOfTheQuestionKeepsTheAnswerAndThePrefetch)
{
    auto const remote = connect_through_line();
    auto const from = remote.open_receiver("q", with_credit(7));
    auto asked = from.async_receive_unless_empty(asio::use_future);
    std::mt19937_64 random{test_seed()};
    for (int cut = 0; cut < 3; ++cut) {
        std::this_thread::sleep_for(random() % 100 * 1ms);
        line.reset_all();
    }
    EXPECT_FALSE(get(asked));
    fill("q", 10);
    EXPECT_TRUE(eventually([&] { return from.counters().unsettled == 7; }));
}

TEST_F(Emptying, EachFurtherDrainUsesThePrefetch)
{
    for (auto const& options : {client::receiver_options{}, adaptive()}) {
        fill("q", 250);
        auto const from = session.open_receiver("q", options);
        int count = 0;
        for (auto before = -1; std::exchange(before, count) != count;)
            for (from.drain(); auto const d = from.try_receive(); ++count) d.accept();
        EXPECT_EQ(count, 250);
        from.close();
    }
}

TEST_F(Emptying, AFurtherDrainKeepsToThePrefetchAndToManualCredit)
{
    fill("q", 30);
    auto const from = session.open_receiver("q", with_credit(7));
    from.drain();
    from.drain();
    EXPECT_EQ(from.counters().messages, 7U);
    while (auto const d = from.try_receive()) d.accept();
    from.add_credit(2);
    from.drain();
    from.drain();
    EXPECT_EQ(from.counters().messages, 9U);
}

TEST_F(Emptying, ATimeoutAfterADrainNamesTheMissingCredit)
{
    auto const from = session.open_receiver("q");
    EXPECT_THAT(get(in_background([&] { from.receive(1ms); })).what,
                testing::Not(HasSubstr("credit")));
    from.drain();
    EXPECT_THAT(get(in_background([&] { from.receive(1ms); })).what, HasSubstr("has no credit"));
}

using client::detail::credit_ledger;
using client::detail::credit_order;
using client::detail::drain_purpose;

credit_order window_of(std::uint32_t size) { return {credit_order::kind::window, size}; }

credit_ledger started_small(std::optional<std::uint32_t> window)
{
    credit_ledger plan{window};
    plan.start_small();
    plan.on_attached(0, 0);
    return plan;
}

TEST(RampingPrefetch, GrowsByOneWithEachMessageUpToTheDefault)
{
    auto plan = started_small({});
    EXPECT_EQ(plan.window(), 1U);
    for (auto size = 2U; size <= 100; ++size) EXPECT_EQ(plan.on_handed_out(), window_of(size));
    EXPECT_EQ(plan.on_handed_out(), credit_order{});
}

TEST(RampingPrefetch, APrefetchThatTheApplicationSetsIsFixed)
{
    EXPECT_EQ(started_small(100).window(), 100U);
    auto plan = started_small({});
    plan.on_request(window_of(5));
    EXPECT_EQ(plan.on_handed_out(), credit_order{});
}

TEST(RampingPrefetch, OutlastsACheckAndALossButADrainFetchesTheWhole)
{
    auto plan = started_small({});
    plan.on_drain(drain_purpose::check, {});
    EXPECT_EQ(plan.on_handed_out(), credit_order{});
    EXPECT_EQ(plan.on_drain_end({}, true), window_of(2));
    plan.on_lost(1);
    plan.start_small();
    EXPECT_EQ(plan.on_attached(0, 0), window_of(2));
    EXPECT_EQ(plan.before_fetch(), window_of(100));
}

}  // namespace
}  // namespace sluice::test::emptying_test
