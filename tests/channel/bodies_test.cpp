// Receives and stops while a loop's body or a select handler holds a value.
#include "backend_rig.hpp"

#include <sluice/channel/select.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/io_context.hpp>

#include <functional>
#include <future>
#include <thread>

namespace sluice::channels::bodies_test {
namespace {

using namespace std::chrono_literals;
using numbers = sluice::channel<int>;
using list = std::vector<int>;

struct Bodies : two_connections {  // NOLINT(readability-identifier-naming)
    numbers filled(list const& values)
    {
        auto c = numbers::open(left, "c", {.capacity = 8, .retry_delay = 0ms});
        for (auto const v : values) c.send(v);
        return c;
    }
    /// What a later worker gets from the channel.
    static list rest_of(numbers const& c)
    {
        c.close();
        list out;
        while (auto const v = c.recv(20s)) out.push_back(*v);
        return out;
    }
};

TEST_P(Bodies, EveryFormOfReceiveInsideALoopFindsTheEnd)
{
    std::function<std::optional<int>(numbers const&)> const forms[] = {
        [](auto const& c) { return c.recv(20s); },
        [](auto const& c) { return c.async_recv(20s, boost::asio::use_future).get(); },
        [this](auto const&) { return numbers::open(left, "c", {.create = false}).recv(20s); },
        [](auto const& c) {
            return sluice::select(on_recv(c)).within(20s).wait().template get<0>();
        },
        [](auto const& c) {
            auto const tried = c.try_recv();
            EXPECT_NE(tried.value.has_value(), tried.closed);
            return tried.value;
        },
    };
    for (auto const& receive : forms) {
        auto const c = filled({1, 2, 3});
        c.close();
        list seen;
        for (auto const x : c) seen.insert(seen.end(), {x, receive(c).value_or(0)});
        EXPECT_EQ(seen, (list{1, 2, 3, 0}));
        c.destroy();
    }
}

TEST_P(Bodies, NestedLoopsAndHandlersEndAndKeepTheOuterValue)
{
    auto const c = filled({1, 2, 3});
    c.close();
    list seen;
    auto const take_rest_and_fail = [&](std::optional<int>) {
        EXPECT_EQ(c.recv_batch(1, 20s).size(), seen.empty() ? 1U : 0U);
        for (auto const inner : c) seen.push_back(inner);
        throw std::runtime_error{"failed"};
    };
    auto const loop = [&] {
        for (auto const outer : c) take_rest_and_fail(outer);
    };
    EXPECT_EQ(what_of(loop), "failed");
    EXPECT_EQ(what_of([&] { sluice::select(on_recv(c, take_rest_and_fail)).wait(); }), "failed");
    EXPECT_EQ(seen, list{3});
    EXPECT_EQ(rest_of(c), list{1});
}

TEST_P(Bodies, TwoWorkersThatWaitInsideTheirLoopsSeeALaterClose)
{
    auto const c = filled({1, 2});
    auto const other = numbers::open(right, "c", {.create = false});
    auto const mine = c.begin();
    std::promise<void> holds;
    auto worker = std::async(std::launch::async, [&] {
        auto const theirs = other.begin();
        holds.set_value();
        return *theirs + other.recv(20s).value_or(0);
    });
    holds.get_future().wait();
    auto closer = std::async(std::launch::async, [&] {
        while (c.state().waiting_receivers == 0) std::this_thread::sleep_for(1ms);
        c.close();
    });
    EXPECT_EQ(*mine + c.recv(20s).value_or(0), 1);
    EXPECT_EQ(worker.get(), 2);
}

TEST_P(Bodies, AReceiveOnAnotherThreadStillWaitsForTheLoopsValue)
{
    auto const c = filled({1});
    c.close();
    std::future<std::optional<int>> other;
    auto const loop = [&] {
        for (auto const job : c) {
            other = std::async(std::launch::async, [&] { return c.recv(20s); });
            EXPECT_EQ(other.wait_for(300ms), std::future_status::timeout);
            throw std::runtime_error{std::to_string(job)};
        }
    };
    EXPECT_EQ(what_of(loop), "1");
    EXPECT_EQ(other.get(), 1);
}

TEST_P(Bodies, ALoopTakesPairsFromTheSmallestChannels)
{
    for (auto const capacity : {0U, 1U}) {
        auto const c = numbers::open(left, "c", {.capacity = capacity});
        auto const sender = numbers::open(right, "c", {.create = false});
        auto sent = std::async(std::launch::async, [&] {
            for (auto const v : {1, 2, 3}) sender.send(v, 20s);
            sender.close();
        });
        list seen;
        for (auto const x : c) seen.insert(seen.end(), {x, c.recv(20s).value_or(0)});
        sent.get();
        EXPECT_EQ(seen, (list{1, 2, 3, 0}));
        c.destroy();
    }
}

TEST_P(Bodies, AStopInsideABodyDoesNotRepeatItsJob)
{
    auto const c = filled({1, 2, 3, 4});
    auto const later = numbers::open(right, "c", {.create = false});
    auto const by_hand = c.recv_ack();
    for (auto const job : c) {
        EXPECT_EQ(job, 2);
        c.stop();
        break;
    }
    auto const second = numbers::open(left, "c", {.create = false});
    EXPECT_EQ(second.recv(20s).value() + second.recv(20s).value(), 1 + 3);
    sluice::select(on_recv(second, [&](std::optional<int>) { second.stop(); })).wait();
    EXPECT_EQ(rest_of(later), list{});
}

TEST_P(Bodies, AStopFromAnotherThreadEndsTheCallsAndLeavesTheValue)
{
    auto const c = filled({1});
    auto const later = numbers::open(right, "c", {.create = false});
    auto const idle = numbers::open(left, "idle");
    auto const loop = [&] {
        for ([[maybe_unused]] auto const job : c) {
            std::jthread{[&] {
                auto waiting = c.async_recv(boost::asio::use_future);
                std::promise<std::pair<client::error_code, std::size_t>> picked;
                sluice::select(on_recv(idle), on_recv(c))(
                    [&](client::error_code code, auto s) { picked.set_value({code, s.index}); });
                c.stop();
                EXPECT_EQ(error_of([&] { waiting.get(); }), errc::channel_stopped);
                auto const [code, index] = picked.get_future().get();
                EXPECT_EQ(code, errc::channel_stopped);
                EXPECT_EQ(index, 1U);
            }}.join();
            EXPECT_EQ(later.state().unacknowledged, 1U);
        }
    };
    EXPECT_EQ(error_of(loop), errc::channel_stopped);
    EXPECT_EQ(rest_of(later), list{});
}

TEST_P(Bodies, AJobThatFailsAfterAStopReturns)
{
    auto const c = filled({1});
    auto const later = numbers::open(right, "c", {.create = false});
    auto const loop = [&] {
        for (auto const job : c) {
            c.stop();
            throw std::runtime_error{std::to_string(job)};
        }
    };
    EXPECT_EQ(what_of(loop), "1");
    EXPECT_EQ(rest_of(later), list{1});
}

TEST_P(Bodies, AHandlerDoesNotRunForAValueThatAStopHasReturned)
{
    auto const c = filled({1});
    auto const later = numbers::open(right, "c", {.create = false});
    boost::asio::io_context loop;
    client::error_code result;
    sluice::select(on_recv(c, [](std::optional<int>) { ADD_FAILURE() << "the job runs twice"; }))(
        boost::asio::bind_executor(loop, [&](client::error_code code, auto) { result = code; }));
    while (c.state().unacknowledged == 0) {}
    c.stop();
    loop.run();
    EXPECT_EQ(result, errc::channel_stopped);
    EXPECT_EQ(rest_of(later), list{1});
}

INSTANTIATE_TEST_SUITE_P(, Bodies, all_backends());

}  // namespace
}  // namespace sluice::channels::bodies_test
