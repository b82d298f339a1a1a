// One failing handler in receive(), on_message(), consume() and a dispatcher.
#include "support/node_rig.hpp"

#include <sluice/dispatch/dispatcher.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <mutex>
#include <thread>

namespace sluice::test::four_ways_test {
namespace {

using namespace std::chrono_literals;
using client::delivery;
using testing::HasSubstr;
using clock = std::chrono::steady_clock;

enum class way : std::uint8_t { receive, on_message, consume, dispatcher };

struct FourWays : testing::TestWithParam<way>, node_rig {
    using handler = std::function<void(delivery const&)>;

    void SetUp() override
    {
        std::ignore = broker.declare("orders", {.dead_letter = "dead", .deliveries_max = 1});
    }
    void TearDown() override
    {
        stops = true;
        if (loop.joinable())
            loop.join();
        dispatching.reset();
        connection.close();
    }
    void put(std::string const& id)
    {
        message m{id};
        m.properties.message_id = id;
        m.properties.group_id = "customer";
        ASSERT_FALSE(broker.put("orders", m));
    }
    /// Each way accepts a message when `handle` returns without an outcome.
    /// @param keeps_order no message may pass a failed one
    void start(handler const& handle, bool keeps_order = false)
    {
        auto const accepting = [handle](delivery const& d) {
            handle(d);
            std::ignore = d.try_accept();
        };
        client::receiver_options options;
        if (keeps_order)
            options.credit_window = 1;
        switch (GetParam()) {
        case way::receive:
            from = session.open_receiver("orders", options);
            loop = std::thread{[this, accepting] { receive_until_stopped(accepting); }};
            return;
        case way::on_message:
            from = session.open_receiver("orders", options);
            return from.on_message(accepting);
        case way::consume:
            consuming = connection.consume("orders", handle,
                                           {.concurrency = 2,
                                            .retry_for = keeps_order ? 2s : 30s,
                                            .ordered_groups = keeps_order});
            return;
        case way::dispatcher:
            options.credit_window = 0;
            from = session.open_receiver("orders", options);
            dispatching.emplace(session);
            dispatching->register_consumer(from, {}, handle);
            return dispatching->start();
        }
    }
    void receive_until_stopped(handler const& handle)
    {
        while (!stops) {
            try {
                handle(from.receive(20ms));
            } catch (std::exception const&) {  // A timeout, or the handler's failure.
                continue;
            }
        }
    }
    bool is_stalled() const
    {
        return consuming ? consuming.status().stalled : from.counters().stalled;
    }

    std::mutex mutex;
    std::vector<std::uint32_t> counted;
    std::vector<clock::time_point> tried;
    std::atomic<bool> stops{false};
    client::receiver from;
    client::consumer consuming;
    std::optional<dispatch::dispatcher> dispatching;
    std::thread loop;
};

TEST_P(FourWays, ThePauseDoublesWhileOthersSucceedAndTheHandlerCanCount)
{
    put("order-13");
    start([this](delivery const& d) {
        if (d.message().body_text() != "order-13")
            return;
        std::lock_guard const lock{mutex};
        counted.push_back(d.attempts());
        tried.push_back(clock::now());
        if (d.attempts() == 6)
            return d.reject();
        put("good");
        throw std::runtime_error{"no such customer"};
    });
    ASSERT_TRUE(eventually([&] { return length("dead") == 1 && length("orders") == 0; }, 30s));
    std::lock_guard const lock{mutex};
    EXPECT_THAT(counted, testing::ElementsAre(0, 1, 2, 3, 4, 5, 6));
    for (std::size_t i = 1; i < tried.size(); ++i)
        EXPECT_GE(tried[i] - tried[i - 1], 5ms * (1 << i) - 2ms) << i;
}

TEST_P(FourWays, TheOperatorCanFindTheMessageThatStallsTheQueue)
{
    put("order-13");
    put("order-14");
    start(
        [this](delivery const&) {
            if (!stops)
                throw std::runtime_error{"no such customer"};
        },
        true);
    auto const line = log.wait_for("try 4");
    EXPECT_THAT(
        line, testing::AllOf(HasSubstr("'orders'"), HasSubstr("order-13"), HasSubstr("reject()")));
    if (GetParam() != way::receive) {  // The loop's exception is caught outside the library.
        EXPECT_THAT(line, HasSubstr("no such customer"));
    }
    EXPECT_TRUE(eventually([&] { return is_stalled(); }, 60s));  // A receiver needs 30 s.
    EXPECT_EQ(length("dead"), 0U);
}

TEST_P(FourWays, WorkResumesAfterAnOutageAndNothingIsADeadLetter)
{
    for (int i = 0; i < 300; ++i) put("order-" + std::to_string(i));
    auto const over = clock::now() + 1s;
    start([over](delivery const&) {
        if (clock::now() < over)
            throw std::runtime_error{"the database is down"};
    });
    EXPECT_TRUE(eventually([&] { return length("orders") == 0; }));
    EXPECT_EQ(length("dead"), 0U);
    EXPECT_TRUE(eventually([&] { return !is_stalled(); }, 10s));
    EXPECT_LE(log.lines().size(), 45U);
}

std::string name_of(testing::TestParamInfo<way> const& of)
{
    constexpr std::array names{"Receive", "OnMessage", "Consume", "Dispatcher"};
    return names.at(static_cast<std::size_t>(of.param));
}

INSTANTIATE_TEST_SUITE_P(Receiving, FourWays,
                         testing::Values(way::receive, way::on_message, way::consume,
                                         way::dispatcher),
                         name_of);

}  // namespace
}  // namespace sluice::test::four_ways_test
