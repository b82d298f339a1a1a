// docs/guides/channels.md line by line, between two connections to each back end.
#include "backend_rig.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <cmath>
#include <future>
#include <limits>
#include <map>
#include <set>
#include <thread>

namespace sluice::channels::scorecard_test {
namespace {

using namespace std::chrono_literals;

/// Says that it writes JSON.
struct lying {
    static constexpr std::string_view name = "json";
    static void encode(int const&, bytes& out) { codec<std::string>::encode("???", out); }
    static int decode(bytes_view) { return 0; }
};

struct Scorecard : two_connections {
    template <class T = int>
    auto pair(options const& o, std::string const& name = "c")
    {
        return std::pair{sluice::channel<T>::open(left, name, o),
                         sluice::channel<T>::open(right, name, o)};
    }
};

TEST_P(Scorecard, ValuesComeInTheOrderOfTheirSends)
{
    auto [a, b] = pair({.capacity = 4});
    std::jthread const sender{[a = a] {
        for (int i = 0; i < 100; ++i) a.send(i);
        a.close();
    }};
    std::vector<int> got;
    for (auto const v : b) got.push_back(v);
    std::vector<int> expected(100);
    std::iota(expected.begin(), expected.end(), 0);
    EXPECT_EQ(got, expected);
}

TEST_P(Scorecard, ASendWaitsWhileTheChannelIsFull)
{
    auto [a, b] = pair({.capacity = 4});
    for (int i = 0; i < 4; ++i) a.send(i);
    auto fifth = a.async_send(4, boost::asio::use_future);
    EXPECT_EQ(wait_until(b, [](auto const& s) { return s.waiting_senders == 1; }).size, 4U);
    EXPECT_EQ(fifth.wait_for(0s), std::future_status::timeout);
    EXPECT_EQ(b.recv(), 0);
    fifth.get();
    EXPECT_EQ(b.size(), 4U);
}

// Written all the same, it would be rejected by its receiver, and lost.
TEST_P(Scorecard, AValueThatJsonCannotSayIsRefusedAndNotSent)
{
    auto const refused = make_error_code(sluice::error::invalid_argument);
    auto [a, b] = pair<double>({.capacity = 4}, "numbers");
    for (auto const n : {std::numeric_limits<double>::quiet_NaN(), HUGE_VAL, -HUGE_VAL})
        EXPECT_EQ(error_of([&] { a.send(n); }), refused) << n;
    a.send(1.5);
    EXPECT_EQ(b.recv(), 1.5);

    using texts = std::map<std::string, std::string>;
    auto [c, d] = pair<texts>({.capacity = 4}, "texts");
    EXPECT_EQ(error_of([&] { c.send({{"caf\xe9", "a"}}); }), refused);
    EXPECT_EQ(error_of([&] { c.send({{"a", "caf\xe9"}}); }), refused);
    c.send({{"caf\xc3\xa9", "a"}});
    EXPECT_EQ(d.recv(), (texts{{"caf\xc3\xa9", "a"}}));
}

TEST_P(Scorecard, AValueMayHaveManyLevels)
{
    auto [a, b] = pair<boost::json::value>({.capacity = 1});
    boost::json::value deep = 1;
    auto const wrap = [&] { deep = boost::json::array{std::move(deep)}; };
    for (int level = 0; level < 256; ++level) wrap();
    a.send(deep);
    EXPECT_TRUE(b.recv() == deep);
    wrap();
    EXPECT_EQ(error_of([&] { a.send(deep); }), make_error_code(sluice::error::invalid_argument));
}

TEST_P(Scorecard, AtCapacityZeroASendReturnsAtThePickup)
{
    auto [a, b] = pair({});
    EXPECT_FALSE(a.try_send(1)) << "nobody waits for it";
    auto sent = a.async_send(2, boost::asio::use_future);
    wait_until(b, [](auto const& s) { return s.waiting_senders == 1; });
    EXPECT_EQ(sent.wait_for(0s), std::future_status::timeout);
    auto v = b.recv_ack();
    ASSERT_TRUE(v);
    EXPECT_EQ(**v, 2);
    sent.get();
    EXPECT_EQ(a.state().unacknowledged, 1U) << "picked up, and still to be acknowledged";
    v->ack();
    EXPECT_EQ(a.size(), 0U);
}

TEST_P(Scorecard, ATrySendAtCapacityZeroMeetsAReceiverThatWaits)
{
    auto [a, b] = pair({});
    auto got = b.async_recv(boost::asio::use_future);
    wait_until(a, [](auto const& s) { return s.waiting_receivers == 1; });
    EXPECT_TRUE(a.try_send(5));
    EXPECT_EQ(got.get(), 5);
}

TEST_P(Scorecard, CloseIsForEveryoneAndWhatIsBufferedDrains)
{
    auto [a, b] = pair({.capacity = 2});
    a.send(1);
    a.send(2);
    auto parked = b.async_send(3, boost::asio::use_future);
    wait_until(a, [](auto const& s) { return s.waiting_senders == 1; });
    a.close();
    EXPECT_EQ(error_of([&] { parked.get(); }), errc::channel_closed);
    EXPECT_EQ(error_of([&] { b.send(4); }), errc::channel_closed);
    EXPECT_NE(what_of([&] { b.send(4); }).find("channel 'c'"), std::string::npos);
    EXPECT_EQ(b.recv(), 1);
    EXPECT_EQ(a.recv(), 2);
    EXPECT_EQ(b.recv(), std::nullopt);
    EXPECT_TRUE(a.try_recv().closed);
    b.close();
    EXPECT_TRUE(a.state().closed);
}

TEST_P(Scorecard, ReceiversThatWaitEndWithTheClose)
{
    auto [a, b] = pair({.capacity = 2});
    auto waiting = b.async_recv(boost::asio::use_future);
    wait_until(a, [](auto const& s) { return s.waiting_receivers == 1; });
    a.close();
    EXPECT_EQ(waiting.get(), std::nullopt);
}

TEST_P(Scorecard, TryTellsValueEmptyAndFullAtTheTimeOfAsking)
{
    auto [a, b] = pair({.capacity = 2});
    EXPECT_FALSE(b.try_recv());
    EXPECT_FALSE(b.try_recv().closed);
    EXPECT_TRUE(a.try_send(1));
    EXPECT_TRUE(a.try_send(2));
    EXPECT_FALSE(a.try_send(3));
    auto const v = b.try_recv();
    ASSERT_TRUE(v);
    EXPECT_EQ(*v, 1);
    wait_until(b, [](auto const& s) { return s.size == 1; });
    EXPECT_TRUE(a.try_send(3));
}

TEST_P(Scorecard, SizeCountsWhatIsNotAcknowledged)
{
    auto [a, b] = pair({.capacity = 4});
    for (int i = 0; i < 3; ++i) a.send(i);
    EXPECT_EQ(b.size(), 3U);
    EXPECT_EQ(b.capacity(), 4U);
    auto v = b.recv_ack();
    EXPECT_EQ(a.size(), 3U);
    v->ack();
    EXPECT_EQ(a.size(), 2U);
    EXPECT_EQ(error_of([&] { v->ack(); }), error::already_settled);
}

TEST_P(Scorecard, EachValueGoesToOneOfCompetingReceivers)
{
    auto [a, b] = pair({.capacity = 8});
    std::mutex mutex;
    std::multiset<int> got;
    {
        std::vector<std::jthread> receivers;
        for (int i = 0; i < 4; ++i)
            receivers.emplace_back([&, c = i % 2 ? a : b] {
                while (auto const v = c.recv()) {
                    std::lock_guard const lock{mutex};
                    got.insert(*v);
                }
            });
        for (int i = 0; i < 200; ++i) (i % 2 ? a : b).send(i);
        a.close();
    }
    EXPECT_EQ(got.size(), 200U);
    EXPECT_EQ(std::set<int>(got.begin(), got.end()).size(), 200U);
}

TEST_P(Scorecard, ABatchTakesWhatIsThere)
{
    auto [a, b] = pair({.capacity = 10});
    for (int i = 0; i < 5; ++i) a.send(i);
    EXPECT_EQ(b.recv_batch(3), (std::vector{0, 1, 2}));
    EXPECT_EQ(b.recv_batch(64), (std::vector{3, 4}));
    a.close();
    EXPECT_TRUE(b.recv_batch(64).empty());
}

TEST_P(Scorecard, StopIsForOneHandle)
{
    auto [a, b] = pair({.capacity = 2});
    a.send(1);
    auto v = b.recv_ack();
    auto waiting = b.async_recv(boost::asio::use_future);
    wait_until(a, [](auto const& s) { return s.waiting_receivers == 1; });
    b.stop();
    EXPECT_EQ(error_of([&] { waiting.get(); }), errc::channel_stopped);
    EXPECT_EQ(error_of([&] { b.send(2); }), errc::channel_stopped);
    EXPECT_EQ(a.recv(), 1) << "what the stopped handle held went back";
    a.send(2);
}

TEST_P(Scorecard, DestroyEndsEveryoneAndALateSendDoesNotBringItBack)
{
    auto [a, b] = pair({.capacity = 1});
    a.send(1);
    auto parked = a.async_send(2, boost::asio::use_future);
    wait_until(b, [](auto const& s) { return s.waiting_senders == 1; });
    b.destroy();
    EXPECT_EQ(error_of([&] { parked.get(); }), errc::channel_destroyed);
    EXPECT_EQ(error_of([&] { a.send(3); }), errc::channel_destroyed);
    EXPECT_EQ(error_of([&] { b.recv(); }), errc::channel_destroyed);
    auto const anew = sluice::channel<int>::open(left, "c", {.capacity = 7});
    EXPECT_EQ(error_of([&] { a.send(3); }), errc::channel_destroyed);
    b.stop();
    b.destroy();
    EXPECT_EQ(error_of([&] { b.send(3); }), errc::channel_destroyed) << "not stopped";
    EXPECT_EQ(anew.size(), 0U);
}

TEST_P(Scorecard, ACancelledSendIsRetracted)
{
    auto [a, b] = pair({.capacity = 1});
    a.send(1);
    EXPECT_EQ(error_of([&] { a.send(2, 5ms); }), error::timed_out);
    EXPECT_EQ(b.recv(), 1);
    EXPECT_EQ(error_of([&] { b.recv(5ms); }), error::timed_out) << "2 never arrives";
    boost::asio::cancellation_signal signal;
    std::promise<client::error_code> ended;
    a.send(3);
    a.async_send(4, boost::asio::bind_cancellation_slot(
                        signal.slot(), [&](client::error_code c) { ended.set_value(c); }));
    wait_until(b, [](auto const& s) { return s.waiting_senders == 1; });
    signal.emit(boost::asio::cancellation_type::terminal);
    EXPECT_EQ(ended.get_future().get(), error::operation_aborted);
    EXPECT_EQ(b.recv(), 3);
    EXPECT_FALSE(b.try_recv());
}

TEST_P(Scorecard, OptionsAreCheckedAgainstTheChannelThatExists)
{
    auto const a = sluice::channel<int>::open(left, "c", {.capacity = 4});
    auto const text = what_of([&] { sluice::channel<int>::open(right, "c", {.capacity = 5}); });
    EXPECT_NE(text.find("channel 'c'"), std::string::npos) << text;
    EXPECT_NE(text.find('4'), std::string::npos) << text;
    EXPECT_NE(text.find('5'), std::string::npos) << text;
    EXPECT_EQ(error_of([&] { sluice::channel<std::string>::open(right, "c", {.capacity = 4}); }),
              errc::mismatch);
    EXPECT_EQ(error_of([&] { sluice::channel<int>::open(right, "d", {.create = false}); }),
              errc::not_found);
    auto const none = what_of([&] { sluice::channel<int>::open(right, "d", {.create = false}); });
    EXPECT_NE(none.find("channel 'd': there is no channel of that name"), std::string::npos)
        << none;
    EXPECT_EQ(none.find("'d'"), none.rfind("'d'")) << none;
}

TEST_P(Scorecard, AtMostOnceRefusesWhatNeedsAcknowledgements)
{
    auto const open = [&](options o) {
        o.delivery = guarantee::at_most_once;
        return error_of([&] { sluice::channel<int>::open(left, "c", o); });
    };
    EXPECT_EQ(open({.capacity = 0}), errc::at_most_once_refused);
    EXPECT_EQ(open({.capacity = 1, .async_ack = true}), errc::at_most_once_refused);
    auto [a, b] = pair({.capacity = 2, .delivery = guarantee::at_most_once});
    EXPECT_EQ(error_of([&] { b.recv_ack(); }), errc::at_most_once_refused);
    a.send(1);
    a.send(2);
    EXPECT_EQ(b.recv(), 1);
    EXPECT_EQ(a.size(), 1U) << "its slot was free when it was sent";
}

TEST_P(Scorecard, WhatIsReleasedComesAgainFirst)
{
    auto [a, b] = pair({.capacity = 4, .retry_delay = 0ms});
    a.send(1);
    a.send(2);
    {
        auto const dropped = b.recv_ack();
        EXPECT_EQ(**dropped, 1);
    }
    auto v = b.recv_ack();
    EXPECT_EQ(**v, 1);
    EXPECT_EQ(v->tries(), 0U);
    v->fail();
    v = b.recv_ack();
    EXPECT_EQ(**v, 1);
    EXPECT_EQ(v->tries(), 1U);
    v->release();
    EXPECT_EQ(b.recv(), 1);
    EXPECT_EQ(b.recv(), 2);
}

TEST_P(Scorecard, AfterTheVisibilityTimeoutItGoesBackAndTheAcknowledgementIsExpired)
{
    auto [a, b] = pair({.capacity = 4, .visibility_timeout = 500ms});
    a.send(1);
    auto first = b.recv_ack();
    auto again = a.recv_ack();
    EXPECT_EQ(**again, 1);
    EXPECT_EQ(again->tries(), 1U);
    EXPECT_EQ(error_of([&] { first->ack(); }), errc::expired);
}

TEST_P(Scorecard, WhatFailsTooOftenOrIsRejectedIsADeadLetter)
{
    auto [a, b] = pair({.capacity = 4, .tries_max = 2, .dead_letter = "dead"});
    a.send(1);
    a.send(2);
    b.recv_ack()->reject("no good");
    b.recv_ack()->fail();
    b.recv_ack()->fail();
    EXPECT_FALSE(b.try_recv());
    auto const first = next_dead_letter();
    EXPECT_EQ(first.reason, "no good");
    EXPECT_EQ(first.channel, "c");
    EXPECT_EQ(next_dead_letter().value, "2");
}

TEST_P(Scorecard, WithoutADeadLetterQueueAValueThatUsesUpItsTriesIsKept)
{
    auto [a, b] = pair({.capacity = 4, .visibility_timeout = 200ms, .tries_max = 2});
    a.send(1);
    a.send(2);
    a.close();
    std::vector<received<int>> late;
    while (auto v = b.recv_ack()) late.push_back(std::move(*v));
    EXPECT_EQ(late.size(), 4U);
    std::set const kept{next_dead_letter("c.dead").value, next_dead_letter("c.dead").value};
    EXPECT_EQ(kept, (std::set<std::string>{"1", "2"}));
}

TEST_P(Scorecard, AClosedChannelCanBeKeptUntilItIsDestroyed)
{
    options const o{.capacity = 1, .keep_closed = no_timeout};
    auto const first = sluice::channel<int>::open(left, "c", o);
    first.close();
    first.stop();
    for (int i = 0; i < 2; ++i) {
        auto const late = sluice::channel<int>::open(right, "c", {.capacity = 1});
        EXPECT_EQ(late.recv(), std::nullopt);
        EXPECT_EQ(error_of([&] { late.send(1); }), errc::channel_closed);
        i == 0 ? late.stop() : late.destroy();
    }
    sluice::channel<int>::open(left, "c", o).send(1);
}

TEST_P(Scorecard, AKeptChannelExpiresUnlessItHasAHandle)
{
    // The back ends have their own clocks. An attempt counts only if the second handle was open
    // before the channel could expire; a slower machine gets a longer time.
    using clock = std::chrono::steady_clock;
    for (auto kept = 200ms;; kept *= 2) {
        ASSERT_LT(kept, 1min);
        auto const name = "c" + std::to_string(kept.count());
        auto const first = sluice::channel<int>::open(left, name, {.keep_closed = kept});
        auto const closing = clock::now();
        first.close();
        first.stop();
        auto const late = sluice::channel<int>::open(right, name);
        if (clock::now() - closing > kept / 2)
            continue;
        EXPECT_TRUE(late.state().closed);
        std::this_thread::sleep_for(2 * kept);
        EXPECT_TRUE(late.state().closed);
        late.stop();
        EXPECT_FALSE(sluice::channel<int>::open(right, name).state().closed);
        break;
    }

    auto const second = sluice::channel<int>::open(left, "d", {.keep_closed = 100ms});
    second.close();
    second.stop();
    std::this_thread::sleep_for(200ms);
    EXPECT_FALSE(sluice::channel<int>::open(right, "d").state().closed);
}

TEST_P(Scorecard, EveryCallCompletesOnceWhenTheContainerIsDestroyed)
{
    std::atomic<int> completed = 0;
    auto const count = [&](client::error_code, auto&&...) { ++completed; };
    auto [full, other] = pair({.capacity = 2}, "full");
    auto [empty, unused] = pair({.capacity = 1}, "empty");
    auto const fresh = connect();
    full.send(1);
    full.send(2);
    auto held = other.recv_ack();
    auto blocked = std::async(std::launch::async, [empty = empty] { empty.recv(); });
    for (int i = 0; i < 100; ++i) full.async_send(i, count);
    empty.async_recv(count);
    empty.async_recv_ack(count);
    empty.async_recv_batch(4, count);
    select(on_recv(empty), on_send(full, 3))(count);
    full.async_state(count);
    held->async_ack(count);
    unused.async_stop(count);
    other.async_close(count);
    sluice::channel<int>::async_open(fresh, "new", count);
    container.reset();
    EXPECT_EQ(completed, 109);
    EXPECT_THROW(blocked.get(), boost::system::system_error);
    EXPECT_THROW(empty.recv(), boost::system::system_error);
    EXPECT_THROW(sluice::channel<int>::open(fresh, "late", {.timeout = no_timeout}),
                 boost::system::system_error);
    left.close();
}

TEST_P(Scorecard, AValueThatDoesNotDecodeIsAnErrorAndADeadLetter)
{
    options const o{.capacity = 4, .dead_letter = "dead"};
    auto const a = sluice::channel<int, lying>::open(left, "c", o);
    auto const b = sluice::channel<int>::open(right, "c", o);
    a.send(1);
    try {
        b.recv();
        FAIL() << "that is no JSON";
    } catch (undecodable_value const& e) {
        EXPECT_EQ(text_of(e.octets()), "???");
    }
    EXPECT_EQ(text_of(b.take_undecodable().value().octets), "???");
    EXPECT_EQ(next_dead_letter().value, "???");
    a.send(2);
    auto second = b.async_recv(boost::asio::use_future);
    EXPECT_EQ(error_of([&] { second.get(); }), errc::undecodable);
    EXPECT_EQ(b.size(), 0U);
}

TEST_P(Scorecard, AggregatesGoAsJson)
{
    auto [a, b] = pair<job>({.capacity = 2});
    job const j{.id = 7, .name = "paint", .weight = 1.5, .parts = {1, 2}};
    a.send(j);
    EXPECT_EQ(b.recv(), j);
    auto const raw = sluice::channel<bytes>::open(left, "raw", {.capacity = 1});
    raw.send(bytes(3, std::byte{0xff}));
    EXPECT_EQ(raw.recv(), bytes(3, std::byte{0xff}));
}

TEST_P(Scorecard, BackgroundAcknowledgementsArriveInTheEnd)
{
    auto [a, b] = pair({.capacity = 100, .async_ack = true, .async_ack_delay = 1ms});
    for (int i = 0; i < 10; ++i) a.send(i);
    for (int i = 0; i < 5; ++i) EXPECT_EQ(b.recv(), i);
    for (int i = 5; i < 10; ++i) b.recv_ack()->ack();
    EXPECT_EQ(wait_until(a, [](auto const& s) { return s.size == 0; }).unacknowledged, 0U);
}

TEST_P(Scorecard, AClosedAndDestroyedChannelLeavesNothingBehind)
{
    auto const before = error_of([&] { sluice::channel<int>::open(left, "c", {.create = false}); });
    EXPECT_EQ(before, errc::not_found);
    {
        auto [a, b] = pair({.capacity = 2});
        a.send(1);
        a.close();
        a.destroy();
    }
    EXPECT_EQ(error_of([&] { sluice::channel<int>::open(left, "c", {.create = false}); }),
              errc::not_found);
    pair({.capacity = 9});
}

TEST_P(Scorecard, AThousandChannelsShareOnePairOfLinks)
{
    std::vector<sluice::channel<int>> all;
    for (int i = 0; i < 1000; ++i)
        all.push_back(sluice::channel<int>::open(left, "c" + std::to_string(i), {.capacity = 1}));
    for (auto const& c : all) c.send(1);
    if (node) {
        EXPECT_LE(node->stats().links, 4U);
    }
#ifndef _WIN32
    if (redis) {  // two for each connection, and the one that asks
        EXPECT_LE(redis->statistic("connected_clients:"), 5);
    }
#endif
    for (auto const& c : all) EXPECT_EQ(c.recv(), 1);
}

TEST_P(Scorecard, EverythingEndsWithTheConnectionsReason)
{
    auto [a, b] = pair({.capacity = 1});
    auto waiting = b.async_recv(boost::asio::use_future);
    wait_until(a, [](auto const& s) { return s.waiting_receivers == 1; });
    right.close();
    EXPECT_TRUE(error_of([&] { waiting.get(); }));
    EXPECT_TRUE(error_of([&] { b.send(1); }));
    a.send(1);
    EXPECT_EQ(a.recv(), 1);
}

TEST_P(Scorecard, AcknowledgingABatchRemovesOnlyItsValues)
{
    auto [a, b] = pair({.capacity = 100});
    for (int i = 0; i < 100; ++i) a.send(i);
    for (int i = 0; i < 2; ++i) EXPECT_EQ(b.recv_batch(20).back(), 20 * i + 19);
    auto held = a.recv_ack();
    for (int i = 0; i < 2; ++i) EXPECT_EQ(b.recv_batch(20).back(), 20 * i + 60);
    EXPECT_EQ(b.size(), 20U);
    held->release();
    EXPECT_EQ(b.recv_batch(2), (std::vector{40, 81}));
}

TEST_P(Scorecard, AReasonThatIsNotUtf8IsEscaped)
{
    auto [a, b] = pair({.capacity = 1, .dead_letter = "dead"});
    a.send(1);
    b.recv_ack()->reject("caf\xe9");
    EXPECT_EQ(next_dead_letter().reason, "caf\\xe9");
}

TEST_P(Scorecard, LargeSendsToFullChannelsWaitAndDisturbNoOtherChannel)
{
    std::string const large(2U << 20, 'x');
    for (auto const channels : {1U, 5U}) {
        std::vector<sluice::channel<std::string>> full;
        for (auto i = 0U; i < channels; ++i)
            full.push_back(pair<std::string>({.capacity = 1}, std::to_string(i)).first);
        std::vector<std::future<void>> sent;
        for (auto i = 0U; i < 40; ++i)
            sent.push_back(
                full[i % channels].async_send(std::to_string(i) + large, boost::asio::use_future));
        auto [a, b] = pair<std::string>({.capacity = 1});
        a.send(large);
        sent.push_back(a.async_send("y", boost::asio::use_future));
        wait_until(b, [](auto const& s) { return s.waiting_senders == 1; });
        EXPECT_TRUE(b.recv() == large);
        EXPECT_EQ(b.recv(), "y");
        for (auto i = 0U; i < 40; ++i)
            ASSERT_EQ(std::stoul(full[i % channels].recv(60s).value()), i);
        for (auto& s : sent) s.get();
    }
}

TEST_P(Scorecard, ACloseDoesNotOvertakeLargeSends)
{
    auto [a, b] = pair<std::string>({.capacity = 3});
    std::string const large(9U << 20, 'x');
    std::vector<std::future<void>> sent;
    for (int i = 0; i < 3; ++i) sent.push_back(a.async_send(large, boost::asio::use_future));
    a.close();
    for (auto& s : sent) s.get();
    EXPECT_EQ(b.size(), 3U);
}

INSTANTIATE_TEST_SUITE_P(, Scorecard, all_backends());

}  // namespace
}  // namespace sluice::channels::scorecard_test
