// Credit and messages that a receiver gives back. The rules are in
// proptests/client/work_sharing.cpp.
#include "client/driver/receiver_core.hpp"
#include "support/delay_relay.hpp"
#include "support/node_rig.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::test::returned_work_test {
namespace {

using namespace std::chrono_literals;
using client::surplus_release;

client::receiver_options adaptive(surplus_release release = surplus_release::automatic)
{
    client::receiver_options o;
    o.adaptive_prefetch = true;
    o.release_surplus = release;
    return o;
}

struct ReturnedWork : testing::Test, node_rig {
    static constexpr int total = 2'000;

    void load(std::optional<std::string> const& group = {}) const
    {
        client::send_pipeline const to{session.open_sender("q")};
        for (int i = 0; i < total; ++i) {
            message m{std::to_string(i)};
            m.properties.group_id = group;
            to.push(m);
        }
        to.flush().or_throw();
    }
    void take_next(client::receiver const& from)
    {
        auto const d = from.receive(20s);
        EXPECT_EQ(d.message().body_text(), std::to_string(taken++));
        d.accept();
    }
    /// Takes messages until the prefetch has grown, and then none until it has shrunk.
    client::receiver after_a_quick_phase(client::receiver_options const& options)
    {
        auto from = distant.open_receiver("q", options);
        while (from.counters().prefetch < 12) take_next(from);
        EXPECT_TRUE(
            eventually([&] { return from.counters().prefetch <= 2 && from.credit() <= 2; }));
        return from;
    }

    delay_relay relay{broker.listen("127.0.0.1", 0).value(), 40ms};
    client::connection distant =
        container->connect("amqp://127.0.0.1:" + std::to_string(relay.port()), strict());
    int taken = 0;
};

TEST_F(ReturnedWork, IdleCreditIsWithdrawnAndTheNextMessageStillComes)
{
    load();
    auto const from = distant.open_receiver("q", adaptive());
    while (taken < total) take_next(from);
    EXPECT_TRUE(eventually([&] { return from.credit() <= 2; }));
    fill("q", 1);
    EXPECT_TRUE(from.receive(20s));
}

TEST_F(ReturnedWork, TheSurplusGoesBackInOrderAndDoesNotCountTowardsTheTotal)
{
    load();
    auto options = adaptive(surplus_release::in_order);
    options.prefetch_total = total - 100;
    auto const from = after_a_quick_phase(options);
    EXPECT_TRUE(eventually([&] { return from.counters().released > 0; }));
    while (taken < total - 100) take_next(from);
    EXPECT_EQ(get(in_background([&] { from.receive(200ms); })).code, error::timed_out);
}

TEST_F(ReturnedWork, APlainReceiverKeepsItsSurplus)
{
    load();
    auto const from = after_a_quick_phase(adaptive());
    while (taken < total) take_next(from);
    EXPECT_EQ(from.counters().released, 0u);
}

TEST_F(ReturnedWork, GroupedMessagesAreKept)
{
    load("group");
    auto const from = after_a_quick_phase(adaptive(surplus_release::any_order));
    while (taken < total) take_next(from);
    EXPECT_EQ(from.counters().released, 0u);
}

TEST_F(ReturnedWork, AConsumerThatIsStuckInAJobLeavesTheRestToOthers)
{
    load();
    std::atomic<int> calls{0};
    std::promise<void> done;
    auto const stuck = distant.consume("q", [&](client::delivery const&) {
        if (++calls == total / 2)
            done.get_future().wait();
    });
    EXPECT_TRUE(eventually([&] { return calls == total / 2; }));
    auto const other = connection.consume("q", [](client::delivery const&) {});
    EXPECT_TRUE(eventually([&] { return length("q") <= 3; }));
    done.set_value();
    stuck.stop();
}

TEST_F(ReturnedWork, ReleasingTheSurplusNeedsAdaptivePrefetch)
{
    client::receiver_options fixed;
    fixed.release_surplus = surplus_release::any_order;
    EXPECT_THAT(get(in_background([&] { session.open_receiver("q", fixed); })).what,
                testing::HasSubstr("release_surplus"));
}

TEST_F(ReturnedWork, AnExcludedDeliveryFreesItsPlaceInTheWindowOnce)
{
    fill("q", 5);
    client::receiver_options one;
    one.credit_window = 1;
    auto const from = session.open_receiver("q", one);
    auto const first = from.receive(20s);
    client::detail::delivery_core::of(first).link->exempt(first, client::detail::exemption::retried,
                                                          0);
    auto const second = from.receive(20s);
    first.accept();
    EXPECT_TRUE(eventually([&] { return length("q") == 4; }));
    from.drain();
    EXPECT_EQ(from.counters().messages, 2u);
}

TEST_F(ReturnedWork, ALoopThatDropsAMessageGetsABackoffAndAWarning)
{
    fill("q", 1);
    auto const from = session.open_receiver("q");
    auto const began = std::chrono::steady_clock::now();
    for (int i = 0; i < 7; ++i) std::ignore = from.receive(20s);
    EXPECT_GE(std::chrono::steady_clock::now() - began, 150ms);
    EXPECT_THAT(log.wait_for("without settling"), testing::HasSubstr("'q'"));
}

TEST_F(ReturnedWork, MessagesThatALoopDropsOnceCauseNoWarning)
{
    fill("q", 3);
    auto const from = session.open_receiver("q");
    for (int i = 0; i < 3; ++i) std::ignore = from.receive(20s);
    for (int i = 0; i < 3; ++i) from.receive(20s).accept();
    container.reset();  // writes the rest of the log
    EXPECT_THAT(log.lines(), testing::Each(testing::Not(testing::HasSubstr("without settling"))));
}

}  // namespace
}  // namespace sluice::test::returned_work_test
