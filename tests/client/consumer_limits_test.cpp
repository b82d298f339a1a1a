// What a consumer holds, skips and gives up when its messages have groups and expiry times.
#include "support/node_rig.hpp"
#include "support/relay.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::test::consumer_limits_test {
namespace {

using namespace std::chrono_literals;
using client::delivery;
using testing::HasSubstr;

int number(delivery const& d) { return std::stoi(d.message().body_text().value()); }

void fail_if(bool condition)
{
    if (condition)
        throw std::runtime_error{"not possible"};
}

struct ConsumerLimits : testing::Test, node_rig {
    /// @param group_of a message's number
    template <class Group>
    void fill_groups(int count, Group group_of, std::size_t padding = 0)
    {
        for (int i = 0; i < count; ++i) {
            message m{std::to_string(i) + std::string(padding, ' ')};
            m.properties.message_id = "order-" + std::to_string(i);
            m.properties.group_id = std::to_string(group_of(i));
            ASSERT_FALSE(broker.put("q", m));
        }
    }
    /// Waits until so many wait for their group. @returns how many do so a little later
    static std::size_t waiting_after(client::consumer const& of, std::size_t least)
    {
        EXPECT_TRUE(eventually([&] { return of.status().waiting_for_group >= least; }));
        std::this_thread::sleep_for(100ms);
        return of.status().waiting_for_group;
    }
    client::connection connect_through(relay const& line) const
    {
        return container->connect(
            "amqp://127.0.0.1:" + std::to_string(line.port()),
            {.reconnect = client::reconnect_options{.initial_delay = 5ms, .max_delay = 20ms}});
    }
    static void cut(relay& line, client::connection const& of)
    {
        line.set_shut(true);
        line.reset_all();
        ASSERT_TRUE(eventually([&] { return of.state() == client::connection_state::recovering; }));
        std::this_thread::sleep_for(100ms);
    }
    void bring_up()
    {
        down = false;
        down.notify_all();
    }

    std::atomic<bool> down{true};
    std::atomic<int> tries{0};
};

TEST_F(ConsumerLimits, GoodMessagesPassOneBadOneThatExceedsTheLimitInBytes)
{
    ASSERT_FALSE(broker.put("q", message{"-1" + std::string(20'000, ' ')}));
    fill("q", 3);
    client::consumer_options options{.concurrency = 2, .keep_failed = true};
    options.receiver.prefetch_bytes_max = 10'000;
    auto const consuming =
        connection.consume("q", [](delivery const& d) { fail_if(number(d) < 0); }, options);
    ASSERT_TRUE(eventually([&] { return consuming.status().failed_tries > 0; }));
    fill("q", 3);
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 6; }));
    consuming.stop();
}

TEST_F(ConsumerLimits, LooksAheadBySixteenMessagesForEachWorkerOrByItsCreditWindow)
{
    for (auto const window : {std::optional<std::uint32_t>{}, std::optional{300U}}) {
        down = true;
        fill_groups(600, [](int n) { return n % 2; });
        client::consumer_options options{.concurrency = 4};
        options.receiver.credit_window = window;
        relay line{{.port = broker.listen("127.0.0.1", 0).value(), .round_trip = 10ms}};
        auto const distant = connect_through(line);
        auto const consuming =
            distant.consume("q", [&](delivery const&) { down.wait(true); }, options);
        EXPECT_EQ(waiting_after(consuming, window.value_or(64)), window.value_or(64));
        EXPECT_LE(consuming.status().unsettled, window ? 360U : 100U);
        EXPECT_FALSE(consuming.status().stalled);
        bring_up();
        EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
        distant.close();
    }
}

TEST_F(ConsumerLimits, HoldsAThousandMessagesBehindAFailedOneAndReportsTheStall)
{
    fill_groups(2'500, [](int n) { return n < 2'400 ? 0 : 1; });
    relay line{{.port = broker.listen("127.0.0.1", 0).value(), .round_trip = 20ms}};
    auto const distant = connect_through(line);
    auto const consuming =
        distant.consume("q", [&](delivery const& d) { fail_if(down && number(d) == 0); },
                        {.concurrency = 2, .backoff_max = 20ms});
    EXPECT_EQ(waiting_after(consuming, 1'024), 1'024U);
    EXPECT_LE(consuming.status().unsettled, 1'024U + 2 * 32);
    EXPECT_TRUE(consuming.status().stalled);
    EXPECT_THAT(log.wait_for("at its limit"), HasSubstr("order-0"));
    bring_up();
    EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
    EXPECT_FALSE(consuming.status().stalled);
    distant.close();
}

TEST_F(ConsumerLimits, IsStalledWhileAGroupWaitsBehindAMessageThatKeepsFailing)
{
    fill_groups(10, [](int n) { return n % 2; });
    auto const consuming =
        connection.consume("q", [&](delivery const& d) { fail_if(number(d) == 0); },
                           {.concurrency = 2, .retry_for = 50ms, .backoff_max = 20ms});
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 5; }));
    EXPECT_TRUE(eventually([&] { return consuming.status().stalled; }, 10s));
    consuming.stop();
}

TEST_F(ConsumerLimits, KeepFailedAndAttemptsMaxEachEndTheStallOfAGroup)
{
    std::ignore = broker.declare("q", {.dead_letter = "dead", .deliveries_max = 2});
    client::consumer_options const patient{.retry_for = 100ms, .backoff_max = 20ms};
    auto returns = patient;
    returns.keep_failed = false;
    auto rejects = patient;
    rejects.attempts_max = 20;
    for (std::uint64_t run = 1; auto const& options : {returns, rejects}) {
        fill_groups(1'300, [](int n) { return n < 1'200 ? 0 : 1; });
        std::vector<int> handled;
        auto const handle = [&](delivery const& d) {
            fail_if(number(d) == 0);
            if (number(d) < 1'200)
                handled.push_back(number(d));
        };
        auto const consuming = connection.consume("q", handle, options);
        ASSERT_TRUE(eventually([&] { return length("q") == 0; }, 60s)) << run;
        consuming.stop();
        EXPECT_EQ(length("dead"), run++);
        EXPECT_EQ(handled.size(), 1'199U);
        EXPECT_TRUE(std::ranges::is_sorted(handled));
    }
}

TEST_F(ConsumerLimits, GoodMessagesPassARunOfMessagesThatAreGivenUp)
{
    for (auto const attempts_max : {3U, 0U}) {
        auto const queue = "q" + std::to_string(attempts_max);
        fill(queue, 60);
        auto const handle = [&](delivery const& d) {
            if (attempts_max == 0 && number(d) < 40)
                d.reject();
            fail_if(number(d) < 40);
        };
        auto const consuming = connection.consume(queue, handle, {.attempts_max = attempts_max});
        EXPECT_TRUE(eventually([&] { return length(queue) == 0; }));
        consuming.stop();
        EXPECT_EQ(consuming.status().accepted, 20U);
    }
}

TEST_F(ConsumerLimits, AHandlerCanCountTheTriesOfAMessageWithoutAnId)
{
    fill("q", 1);
    auto const handle = [&](delivery const& d) {
        ++tries;
        d.attempts() == 100 ? d.reject() : fail_if(true);
    };
    auto const consuming = connection.consume("q", handle, {.retry_for = 0ms, .backoff_max = 20ms});
    EXPECT_TRUE(eventually([&] { return length("q") == 0; }, 30s));
    consuming.stop();
    EXPECT_EQ(tries, 101);
}

TEST_F(ConsumerLimits, StartsNoHandlerAndNoRetryWhileItIsCutOff)
{
    for (auto const fails : {false, true}) {
        down = true;
        fill_groups(40, [](int n) { return n % 2; });
        relay line{{.port = broker.listen("127.0.0.1", 0).value()}};
        auto const distant = connect_through(line);
        auto const handle = [&](delivery const&) {
            ++tries;
            fails ? fail_if(down) : down.wait(true);
        };
        auto const consuming = distant.consume("q", handle, {.concurrency = 4, .backoff_max = 5ms});
        EXPECT_TRUE(eventually([&] { return consuming.status().waiting_for_group == 38; }));
        cut(line, distant);
        EXPECT_TRUE(eventually([&] { return !fails || consuming.status().running == 0; }));
        int const before = tries;
        bring_up();
        std::this_thread::sleep_for(300ms);
        EXPECT_EQ(tries, before);
        line.set_shut(false);
        EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
        distant.close();
    }
}

TEST_F(ConsumerLimits, AStopThatOutlastsItsTimeoutNamesTheHandler)
{
    fill("q", 1);
    relay line{{.port = broker.listen("127.0.0.1", 0).value()}};
    auto const distant = connect_through(line);
    auto const results = distant.open_sender("results");
    auto const consuming = distant.consume("q", [&](delivery const&) {
        ++tries;
        down.wait(true);
        results.send("result");
    });
    ASSERT_TRUE(eventually([&] { return tries == 1; }));
    cut(line, distant);
    bring_up();
    EXPECT_THAT(get(in_background([&] { consuming.stop(200ms); })).what,
                HasSubstr("a handler of the"));
    distant.close();
}

TEST_F(ConsumerLimits, DoesNotAdviseRejectingWhenTheQueueIsMerelyEmpty)
{
    fill("q", 1);
    auto const consuming =
        connection.consume("q", [](delivery const&) { fail_if(true); },
                           {.concurrency = 2, .retry_for = 0ms, .backoff_max = 10ms});
    std::this_thread::sleep_for(1'300ms);
    consuming.stop();
    EXPECT_THAT(log.lines(), testing::Each(testing::Not(HasSubstr("reject them"))));
}

TEST_F(ConsumerLimits, GoodMessagesWaitForOnlyTheFirstOfManyBadOnesWithOneWorker)
{
    fill("q", 1'000);
    auto const consuming = connection.consume(
        "q", [](delivery const& d) { fail_if(number(d) % 10 == 0); }, {.retry_for = 1s});
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 900; }, 40s));
    consuming.stop();
}

}  // namespace
}  // namespace sluice::test::consumer_limits_test
