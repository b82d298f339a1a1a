// A receiver that sizes its own prefetch. The controller's rules are in
// proptests/engine/prefetch.cpp.
#include "support/chaos_proxy.hpp"
#include "support/delay_relay.hpp"
#include "support/node_rig.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::test::adaptive_prefetch_test {
namespace {

using namespace std::chrono_literals;

client::receiver_options adaptive()
{
    client::receiver_options o;
    o.adaptive_prefetch = true;
    return o;
}

struct AdaptivePrefetch : testing::Test, node_rig {
    void load(std::string const& address, int count, std::size_t size = 10) const
    {
        client::send_pipeline const to{session.open_sender(address)};
        for (int i = 0; i < count; ++i) to.push(message{bytes(size)});
        to.flush().or_throw();
    }
    client::session far_away(client::session_options const& options = {}) const
    {
        return container->connect("amqp://127.0.0.1:" + std::to_string(relay.port()), strict())
            .begin(options);
    }

    std::uint16_t port = broker.listen("127.0.0.1", 0).value();
    delay_relay relay{port, 100ms};
};

TEST_F(AdaptivePrefetch, GrowsBeyondTheSessionWindowOnALongLine)
{
    constexpr int count = 3'000;
    load("q", count);
    auto const from = far_away({.incoming_window = 8}).open_receiver("q", adaptive());
    std::uint32_t largest = 0;
    from.on_message([&](client::delivery const& d) {
        largest = std::max(largest, from.counters().prefetch);
        d.accept();
    });
    EXPECT_TRUE(
        eventually([&] { return from.counters().accepted == count; }));  // 37 s at 8 for each trip
    from.close();
    auto const seen = from.counters();
    EXPECT_GT(largest, 8u);
    EXPECT_GE(seen.round_trip, 100ms);
    EXPECT_GE(seen.credit_wait, 100ms);
}

TEST_F(AdaptivePrefetch, RequestsNothingAheadBeforeItHasMeasuredARate)
{
    load("q", 100);
    auto const from = session.open_receiver("q", adaptive());
    from.receive(10s).accept();
    EXPECT_TRUE(eventually([&] { return length("q") == 99; }));
    connection.begin().end();  // What it has requested arrives before the answer.
    EXPECT_EQ(from.counters().messages, 1u);
}

TEST_F(AdaptivePrefetch, FeedsAnApplicationThatHoldsItsDeliveries)
{
    load("q", 900);
    std::vector<client::delivery> held;
    auto const from = session.open_receiver("q", adaptive());
    while (held.size() < 300) held.push_back(from.receive(10s));
    EXPECT_TRUE(eventually([&] {
        while (auto d = held.size() < 600 ? from.try_receive() : client::delivery{})
            held.push_back(std::move(d));
        return held.size() == 600;
    }));
    std::atomic<std::size_t> count{0};
    from.on_message([&](client::delivery d) {
        held.push_back(std::move(d));
        count = held.size();
    });
    EXPECT_TRUE(eventually([&] { return count == 900; }));
    from.close();
    EXPECT_EQ(from.counters().messages, 900u);
}

TEST_F(AdaptivePrefetch, KeepsToItsLimits)
{
    load("few", 60);
    load("small", 60, 10'000);
    auto few = adaptive();
    few.prefetch_max = 10;
    auto small = adaptive();
    small.prefetch_bytes_max = 105'000;
    auto const distant = far_away();
    for (auto const& from :
         {distant.open_receiver("few", few), distant.open_receiver("small", small)})
        for (int i = 0; i < 60; ++i) {
            from.receive(10s).accept();
            ASSERT_LE(from.counters().prefetch, 10u);
            ASSERT_LE(from.counters().messages, static_cast<unsigned>(i) + 1 + 10);
        }
}

TEST_F(AdaptivePrefetch, RequestsNoMoreThanItsTotal)
{
    load("q", 1'000);
    auto limited = adaptive();
    limited.prefetch_total = 700;
    auto const from = far_away().open_receiver("q", limited);
    for (int i = 0; i < 700; ++i) from.receive(10s).accept();
    EXPECT_EQ(get(in_background([&] { from.receive(400ms); })).code, error::timed_out);
    EXPECT_EQ(broker.read("q").value().ready, 300u);
}

/// Sends until the link has more credit than `credit`, or 40 round trips' worth of that.
bool credit_exceeds(client::sender const& to, std::uint32_t credit)
{
    client::send_pipeline const pipeline{to, {.messages_max = 2'000}};
    for (std::uint32_t i = 0; i < 40 * credit && to.counters().credit <= credit; ++i)
        pipeline.push("x");
    pipeline.flush().or_throw();
    return to.counters().credit > credit;
}

TEST_F(AdaptivePrefetch, TheNodeRaisesTheCreditOfADistantSender)
{
    EXPECT_TRUE(credit_exceeds(far_away().open_sender("q"), 500));
}

TEST_F(AdaptivePrefetch, TheNodeKeepsACreditThatWasConfigured)
{
    node::node_options options;
    options.credit = 100;
    node::node fixed{options};
    delay_relay const line{fixed.listen("127.0.0.1", 0).value(), 10ms};
    auto const distant = container->connect("amqp://127.0.0.1:" + std::to_string(line.port()));
    EXPECT_FALSE(credit_exceeds(distant.open_sender("q"), 100));
    distant.close();
}

TEST_F(AdaptivePrefetch, DoesNotStallItsNeighboursWhenItIsNotRead)
{
    load("unread", 1'500, 2'000);
    load("other", 50, 2'000);
    auto const distant = far_away({.incoming_window = 16, .buffered_bytes_max = 50'000});
    auto options = adaptive();
    options.inbox_max = 1;
    auto const unread = distant.open_receiver("unread", options);
    for (int i = 0; i < 1'000 && unread.counters().prefetch < 100; ++i)
        unread.receive(10s).accept();
    auto const other = distant.open_receiver("other");
    for (int i = 0; i < 50; ++i) other.receive(10s).accept();
    EXPECT_EQ(other.counters().messages, 50u);
}

TEST_F(AdaptivePrefetch, PausesAfterADrainUntilTheNextReceiveWaits)
{
    load("q", 2);
    auto const from = session.open_receiver("q", adaptive());
    for (int i = 0; i < 2; ++i) from.receive(10s).accept();
    from.drain();
    EXPECT_FALSE(from.try_receive());
    load("q", 1);
    connection.begin().end();
    EXPECT_EQ(from.counters().messages, 2u);
    EXPECT_TRUE(from.receive(10s));
}

TEST_F(AdaptivePrefetch, KeepsToItsLimitAcrossDrainsWhileNothingIsRead)
{
    load("q", 40);
    for (auto const limit : {1U, 4U}) {
        auto options = adaptive();
        options.prefetch_max = limit;
        options.release_surplus = client::surplus_release::never;
        auto const from = session.open_receiver("q", options);
        for (int i = 0; i < 6; ++i) from.drain();
        EXPECT_LE(from.counters().messages, limit);
        EXPECT_TRUE(from.try_receive());
    }
}

TEST_F(AdaptivePrefetch, GoesOnAfterAReconnect)
{
    load("q", 400);
    chaos_proxy line{port};
    auto const from = container
                          ->connect("amqp://127.0.0.1:" + std::to_string(line.port()),
                                    {.reconnect = client::reconnect_options{.initial_delay = 1ms}})
                          .open_receiver("q", adaptive());
    std::atomic<int> calls{0};
    from.on_message([&](client::delivery const& d) {
        std::ignore = d.try_accept();
        if (++calls % 100 == 0 && calls < 400)
            line.reset_all();
    });
    EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
    from.close();
    EXPECT_GE(calls, 400);
}

TEST_F(AdaptivePrefetch, IsTurnedOffByManualCredit)
{
    auto const from = session.open_receiver("q", adaptive());
    from.set_credit(2);
    load("q", 5);
    for (int i = 0; i < 2; ++i) from.receive(10s).accept();
    EXPECT_EQ(get(in_background([&] { from.receive(200ms); })).code, error::timed_out);
}

TEST_F(AdaptivePrefetch, RefusesOptionsThatItCannotHonour)
{
    auto streamed = adaptive();
    streamed.streamed = true;
    auto none = adaptive();
    none.prefetch_max = 0;
    auto const refusal = [&](client::receiver_options const& o) {
        return get(in_background([&] { session.open_receiver("q", o); })).what;
    };
    EXPECT_THAT(refusal(streamed), testing::HasSubstr("adaptive_prefetch"));
    client::receiver_options fixed;
    fixed.prefetch_total = 1;
    EXPECT_THAT(refusal(fixed), testing::HasSubstr("prefetch_total"));
    EXPECT_THAT(refusal(none), testing::HasSubstr("prefetch_max"));
}

}  // namespace
}  // namespace sluice::test::adaptive_prefetch_test
