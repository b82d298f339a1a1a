// A consumer that is left running: partial outages, restarts, and failures without an exception.
#include "support/node_rig.hpp"

#include <boost/asio/post.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

namespace sluice::test::consumer_service_test {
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

struct ConsumerService : testing::Test, node_rig {
    void limit_deliveries(std::uint32_t most)
    {
        std::ignore = broker.declare("q", {.dead_letter = "dead", .deliveries_max = most});
    }
    client::consumer fail_every_second(client::consumer_options const& options,
                                       std::string const& queue = "q")
    {
        return connection.consume(
            queue, [this](delivery const& d) { fail_if(down && number(d) % 2 == 0); }, options);
    }
    /// In steps, so that a slow machine has enough time.
    static void await_accepted(client::consumer const& consuming, std::uint64_t count)
    {
        for (std::uint64_t seen = 0; seen < count; seen = consuming.status().accepted)
            EXPECT_TRUE(eventually([&] { return consuming.status().accepted > seen; }));
    }
    /// The handler fails twice by `fail`. A slow machine only lengthens the backoff.
    void expect_backoff(std::function<void(delivery const&)> const& fail, char const* logged,
                        client::consumer_options const& options = {})
    {
        fill("q", 1);
        std::vector<std::chrono::steady_clock::time_point> tries;
        auto const handle = [&](delivery const& d) {
            tries.push_back(std::chrono::steady_clock::now());
            if (tries.size() < 3)
                fail(d);
        };
        auto const consuming = connection.consume("q", handle, options);
        EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
        consuming.stop();
        ASSERT_EQ(tries.size(), 3u);
        EXPECT_GE(tries[2] - tries[1], 190ms);
        ASSERT_EQ(consuming.status().failed_tries, 2u);
        EXPECT_THAT(log.wait_for(logged), HasSubstr("backoff"));
    }

    std::atomic<bool> down{true};
};

TEST_F(ConsumerService, KeepsMoreThanAThousandFailedMessagesThroughAPartialOutage)
{
    limit_deliveries(1);
    fill("q", 2'200);
    auto const consuming = fail_every_second({.retry_for = 0ms, .backoff_max = 500ms});
    await_accepted(consuming, 1'100);
    EXPECT_EQ(consuming.status().set_aside, 1'100u);
    down = false;
    await_accepted(consuming, 2'200);
    consuming.stop();
    EXPECT_EQ(consuming.status().modified, 0u);
}

TEST_F(ConsumerService, TakesOneMessageForEachProbeIntervalInARunOfFailures)
{
    fill("q", 105);
    auto const handle = [](delivery const& d) { fail_if(number(d) < 104); };
    EXPECT_THAT(get(in_background([&] {
                    std::ignore = connection.consume("q", handle, {.probe_interval = 0ms});
                })).what,
                HasSubstr("probe_interval must be positive"));
    auto const began = std::chrono::steady_clock::now();
    auto const consuming = connection.consume(
        "q", handle, {.retry_for = 0ms, .backoff_max = 1h, .probe_interval = 5ms});
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 1; }));
    EXPECT_GE(std::chrono::steady_clock::now() - began, 38 * 5ms);
    consuming.stop();
}

TEST_F(ConsumerService, AReleasedMessageStallsAFixedPrefetchOfOneAndNoOther)
{
    for (auto const window : {1u, 2u}) {
        auto const queue = "q" + std::to_string(window);
        fill(queue, 5);
        client::consumer_options options{
            .retry_for = 20ms, .backoff_max = 10ms, .adaptive_prefetch = false};
        options.receiver.credit_window = window;
        auto const release_two = [](delivery const& d) {
            if (number(d) < 2)
                d.release();
        };
        auto const consuming = connection.consume(queue, release_two, options);
        EXPECT_TRUE(eventually(
            [&] { return window == 1 ? consuming.status().stalled : length(queue) == 2; }));
        consuming.stop();
        EXPECT_EQ(consuming.status().accepted, window == 1 ? 0u : 3u);
    }
}

TEST_F(ConsumerService, WithoutKeepFailedALoneMessageReachesTheDeliveryLimit)
{
    limit_deliveries(3);
    fill("q", 1);
    auto const consuming =
        fail_every_second({.retry_for = 20ms, .backoff_max = 5ms, .keep_failed = false});
    EXPECT_TRUE(eventually([&] { return length("dead") == 1; }));
    consuming.stop();
    EXPECT_EQ(consuming.status().modified, 3u);
    EXPECT_THAT(log.wait_for("retry_for is over"), HasSubstr("failed delivery"));
}

TEST_F(ConsumerService, AStallNamesTheRemedy)
{
    client::consumer_options options{.retry_for = 0ms, .backoff_max = 1ms};
    options.receiver.prefetch_bytes_max = 1'000;
    auto const to = session.open_sender("large");
    for (int i = 0; i < 2; ++i) to.send("0" + std::string(600, ' ')).or_throw();
    auto const full = fail_every_second(options, "large");
    EXPECT_THAT(log.wait_for("at its limit"), HasSubstr("reject()"));
    full.stop();
}

TEST_F(ConsumerService, AReleaseOrModifyHasABackoffAndUsesNoAttempt)
{
    expect_backoff([](delivery const& d) { d.release(); }, "release()", {.attempts_max = 1});
    expect_backoff([](delivery const& d) { d.modify({}); }, "modify()", {.attempts_max = 1});
}

TEST_F(ConsumerService, MessagesThatTheHandlerReturnsDelayNoOthers)
{
    fill("q", 60);
    auto const skip_the_first_half = [](delivery const& d) {
        if (number(d) < 30)
            d.modify({});
    };
    // If they counted as an outage, it would wait for hours.
    auto const consuming = connection.consume("q", skip_the_first_half, {.probe_interval = 1h});
    await_accepted(consuming, 30);
    consuming.stop();
    EXPECT_GE(consuming.status().failed_tries, 30u);
}

TEST_F(ConsumerService, ARollbackWithoutAnExceptionHasABackoff)
{
    for (auto const is_explicit : {true, false}) {
        auto const roll_back = [&](delivery const& d) {
            auto const transaction = session.begin_transaction();
            transaction.accept(d);
            if (is_explicit)
                transaction.rollback();
        };
        expect_backoff(roll_back, "not committed");
    }
}

TEST_F(ConsumerService, ARollbackIsAFailureOfEachMessageOfItsBatch)
{
    fill("q", 3);
    auto const batch = session.begin_transaction();
    int tries = 0;
    auto const consuming = connection.consume("q", [&](delivery const& d) {
        if (++tries <= 3)
            batch.accept(d);
        if (tries == 3)
            batch.rollback();
    });
    EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
    consuming.stop();
    EXPECT_EQ(consuming.status().failed_tries, 3u);
}

TEST_F(ConsumerService, AGroupGoesOnIfItsHandlerThrowsAfterTheCommit)
{
    message m{"0"};
    m.properties.group_id = "g";
    for (auto const* const id : {"a", "b"}) {
        m.properties.message_id = id;
        session.open_sender("q").send(m).or_throw();
    }
    auto const handle = [&](delivery const& d) {
        auto const transaction = session.begin_transaction();
        transaction.accept(d);
        transaction.commit();
        fail_if(true);
    };
    auto const consuming = connection.consume("q", handle, {.retry_for = 1h});
    EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
    consuming.stop();
    EXPECT_THAT(log.wait_for("message a,"), HasSubstr("it had settled the message"));
}

TEST_F(ConsumerService, AGroupKeepsItsOrderIfTheRedeliveryOvertakesItsHandler)
{
    for (auto const attempts_max : {0u, 1u}) {
        std::string tried;
        client::consumer consuming;
        auto const handle = [&](delivery const& d) {
            tried += std::to_string(number(d));
            if (tried.size() > 1)
                return;
            EXPECT_TRUE(eventually([&] { return consuming.status().waiting_for_group == 2; }));
            auto const transaction = session.begin_transaction();
            transaction.accept(d);
            transaction.rollback();
            EXPECT_TRUE(eventually([&] { return consuming.status().waiting_for_group == 3; }));
        };
        consuming =
            connection.consume("q", handle, {.concurrency = 4, .attempts_max = attempts_max});
        auto const to = session.open_sender("q");
        for (int i = 0; i < 3; ++i) {
            message m{std::to_string(i)};
            m.properties.group_id = "g";
            to.send(m).or_throw();
        }
        EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
        consuming.stop();
        EXPECT_EQ(tried, attempts_max == 0 ? "0012" : "012");
    }
}

TEST_F(ConsumerService, IsStalledOnlyWhileAMessageIsUnfinishedAfterTheRetryTime)
{
    fill("q", 3);
    auto const patient = fail_every_second({.retry_for = 1h, .backoff_max = 1ms});
    EXPECT_TRUE(eventually([&] { return patient.status().failed_tries > 2; }));
    EXPECT_FALSE(patient.status().stalled);
    patient.stop();

    auto const broken =
        connection.consume("q", [&](delivery const&) { fail_if(down); },
                           {.concurrency = 4, .retry_for = 5ms, .backoff_max = 1ms});
    EXPECT_TRUE(eventually([&] { return broken.status().stalled; }));
    down = false;
    await_accepted(broken, 3);
    EXPECT_TRUE(eventually([&] { return !broken.status().stalled; }));
    broken.stop();
}

TEST_F(ConsumerService, TheRetriesOfOneDoNotHideTheFirstFailureOfAnother)
{
    fill("q", 1);
    fill("other", 1);
    auto const noisy = fail_every_second({.backoff_max = 1ms});
    EXPECT_TRUE(eventually([&] { return noisy.status().failed_tries > 30; }));
    auto const other = connection.consume("other", [first = true](delivery const&) mutable {
        if (std::exchange(first, false))
            throw std::runtime_error{"a rare fault"};
    });
    EXPECT_THAT(log.wait_for("a rare fault"), HasSubstr("tried again"));
    other.stop();
    noisy.stop();
}

TEST_F(ConsumerService, ACoroutineHandlerThatLeavesWorkOnItsExecutorSharesItWithNoLaterOne)
{
    fill("q", 300);
    std::vector<asio::any_io_executor> kept;
    int in_order = 0;
    auto const handle = [&](delivery const& d) -> asio::awaitable<void> {
        auto const own = co_await asio::this_coro::executor;
        EXPECT_EQ(std::ranges::count(kept, own), 0);
        in_order += number(d) == in_order ? 1 : 0;
        if (in_order % 7 == 0)
            co_await asio::post(own, asio::use_awaitable);
        if (in_order % 10 == 0) {
            asio::post(own, [] {});
            kept.push_back(own);
        }
    };
    auto const consuming = connection.consume("q", handle, {.adaptive_prefetch = false});
    await_accepted(consuming, 300);
    consuming.stop();
    EXPECT_EQ(in_order, 300);
}

}  // namespace
}  // namespace sluice::test::consumer_service_test
