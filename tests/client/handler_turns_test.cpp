// How handlers share their session's executor, and what becomes of a delivery that one drops.
#include "support/node_rig.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <latch>

namespace sluice::test::handler_turns_test {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;
using std::this_thread::sleep_for;

TEST(HandlerTurns, ADeliveryThatAHandlerDropsComesBackAfterABackoff)
{
    std::atomic<int> calls{0};
    node_rig rig;
    auto const from = rig.prefetched("q", 1);
    auto const began = clock::now();
    from.on_message([&](client::delivery const&) { ++calls; });
    EXPECT_TRUE(eventually([&] { return calls >= 6; }));
    EXPECT_GE(clock::now() - began, 300ms);  // 10 ms, doubled four times
    EXPECT_THAT(rig.log.wait_for("without settling"), testing::HasSubstr("receiver from 'q'"));
    from.close();
    EXPECT_EQ(from.counters().modified, 0u);
}

TEST(HandlerTurns, ASlowHandlerLetsTheSessionsOtherHandlersRun)
{
    std::atomic<int> slow_calls{0};
    std::promise<int> when;
    node_rig rig;
    auto const slow = rig.prefetched("slow", 100);
    auto const other = rig.prefetched("other", 1);
    slow.on_message([&](client::delivery const& d) {
        if (++slow_calls == 1)
            other.on_message([&](client::delivery const& e) {
                e.accept();
                when.set_value(slow_calls);
            });
        sleep_for(5ms);
        d.accept();
    });
    EXPECT_EQ(get(when.get_future()), 1);
    rig.connection.close();
}

TEST(HandlerTurns, ALongBacklogOfQuickMessagesLetsAnotherReceiverRun)
{
    std::atomic<int> busy_calls{0};
    std::promise<int> when;
    node_rig rig;
    client::receiver_options deep;
    deep.credit_window = 500;
    auto const busy = rig.prefetched("busy", 500, deep);
    auto const other = rig.prefetched("other", 1);
    busy.on_message([&](client::delivery const& d) {
        if (++busy_calls == 1)
            other.on_message([&](client::delivery const& e) {
                e.accept();
                when.set_value(busy_calls);
            });
        d.accept();
    });
    EXPECT_LE(get(when.get_future()), 64);
    rig.connection.close();
}

// A slice that the machine interrupts runs out of time and changes the order, so one round
// suffices.
TEST(HandlerTurns, TheLinksOfASessionRunInTheOrderOfArrival)
{
    constexpr std::uint32_t links = 3;
    constexpr std::uint32_t per_round = 4 * links;
    std::vector<std::uint32_t> ids;
    std::atomic<std::uint32_t> handled{0};
    client_rig rig;
    std::vector<client::receiver> receivers;
    for (std::uint32_t i = 0; i < links; ++i) {
        client::receiver_options options;
        options.credit_window = 1'000;
        auto opened = in_background([&] { return rig.session.open_receiver("q", options); });
        rig.peer.attach_link();
        receivers.push_back(get(opened).value.value());
        rig.peer.expect<flow>();
        receivers.back().on_message([&](client::delivery const& d) {
            ids.push_back(d.id().value());
            ++handled;
        });
    }
    auto in_order = false;
    for (std::uint32_t id = 0; id < 50 * per_round && !in_order;) {
        ids.clear();
        bytes burst;
        for (auto const end = id + per_round; id < end; ++id) {
            auto const tag = octets(std::to_string(id));
            auto const frame = scripted_peer::encoded(transfer{.handle = handle{id % links},
                                                               .delivery_id = delivery_number{id},
                                                               .delivery_tag = bytes_view{tag},
                                                               .message_format = 0,
                                                               .settled = true},
                                                      0, data_message("m"));
            burst.insert(burst.end(), frame.begin(), frame.end());
        }
        rig.peer.send_octets(burst);
        EXPECT_TRUE(eventually([&] { return handled == id; }));
        in_order = std::ranges::is_sorted(ids);
    }
    EXPECT_TRUE(in_order) << testing::PrintToString(ids);
}

TEST(HandlerTurns, ARequestIsAcceptedWhileTheNextOneIsServed)
{
    std::latch checked{1};
    std::atomic<int> calls{0};
    node_rig rig;
    auto const asking = client::requester::open(rig.connection.begin(), "prices");
    for (int i = 0; i < 100; ++i) asking.async_request(message{"tea"}, asio::detached);
    EXPECT_TRUE(eventually([&] { return rig.length("prices") == 100; }));
    auto const serving = client::responder::open(rig.session, "prices", [&](message const& m) {
        if (++calls == 21)
            checked.wait();
        return m;
    });
    EXPECT_TRUE(eventually([&] { return rig.session.counters().received.accepted == 20; }));
    EXPECT_LE(calls, 21);
    checked.count_down();
    serving.stop();
}

TEST(HandlerTurns, ARequestWhoseReplyQueueWasLostInAReconnectSaysSo)
{
    recovery_rig rig;
    auto opened = client::requester::async_open(rig.session, "prices", {}, asio::use_future);
    auto replies = rig.peer.skip_to<attach>();
    auto const name = encoded(value{"temporary"});
    auto const queue = encoded(source{.address = {name}, .dynamic = true});
    replies.value.role = role::sender;
    replies.value.source = {queue};
    replies.value.initial_delivery_count = sequence_number{0};
    rig.peer.send(replies.value);
    rig.peer.grant(1, 0, 2048, 0, rig.peer.attach_link()->handle);
    auto const asking = get(opened);
    auto asked = in_background([&] { return asking.request(message{"tea"}, 2s); });
    rig.peer.skip_to<transfer>();
    rig.peer.settle(0, 0);
    EXPECT_TRUE(eventually([&] { return rig.session.counters().sent.accepted == 1; }));
    rig.peer.reset();
    auto const result = get(asked);
    EXPECT_EQ(result.code, error::timed_out);
    EXPECT_THAT(result.what, testing::HasSubstr("reply queue was lost in a reconnect"));
}

TEST(HandlerTurns, ASendThatTimesOutDuringAReconnectMakesRoom)
{
    recovery_rig rig;
    client::sender_options one;
    one.outstanding_max = 1;
    auto const to = rig.sender(0, one);
    auto const detached = rig.connection.state_changes();
    rig.peer.reset();
    ASSERT_TRUE(detached.next(10s));
    to.async_send("x", {.total_timeout = 200ms}, asio::detached);
    EXPECT_EQ(get(in_background([&] { to.wait_for_room(); })).code, error_code{});
}

}  // namespace
}  // namespace sluice::test::handler_turns_test
