// A consumer among poison messages, outages, groups and other consumers.
#include "support/delay_relay.hpp"
#include "support/node_rig.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <latch>

namespace sluice::test::consumer_failures_test {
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

struct ConsumerFailures : testing::Test, node_rig {
    ConsumerFailures() : node_rig{{.handler_threads_max = 6}} {}

    /// Four in a row have the same group.
    void fill_orders(int count, std::size_t padding = 0, int groups = 0) const
    {
        auto const to = session.open_sender("q");
        for (int i = 0; i < count; ++i) {
            message m{std::to_string(i) + std::string(padding, ' ')};
            m.properties.message_id = "order-" + std::to_string(i) + ".";
            if (groups > 0)
                m.properties.group_id = std::to_string(i / 4 % groups);
            to.send(m).or_throw();
        }
    }
    void limit_deliveries(std::uint32_t most)
    {
        std::ignore = broker.declare("q", {.dead_letter = "dead", .deliveries_max = most});
    }
    client::consumer consume_unless_down(client::consumer_options const& options)
    {
        return connection.consume("q", [this](delivery const&) { fail_if(down); }, options);
    }
    void finish(client::consumer const& consuming) const
    {
        EXPECT_TRUE(eventually([&] { return length("q") == 0; }));
        consuming.stop();
    }

    std::atomic<bool> down{true};
};

TEST_F(ConsumerFailures, ADischargeFollowsTheDispositionsOfAnotherSession)
{
    fill_orders(60);
    client::receiver_options options;
    options.credit_window = 100;
    auto const from = connection.begin().open_receiver("q", options);
    for (auto const commits : {false, true}) {
        std::vector<delivery> all;
        while (all.size() < 60) all.push_back(from.receive(10s));
        auto const work = session.begin_transaction();
        for (std::size_t i = 0; i < 60; ++i) work.accept(all[i * 7 % 60]);  // a frame for each
        commits ? work.commit() : work.rollback();
        EXPECT_EQ(length("q"), commits ? 0u : 60u);
    }
}

TEST_F(ConsumerFailures, GoodMessagesPassManyBadOnesWithAnyPrefetch)
{
    limit_deliveries(3);
    for (auto const adaptive : {true, false}) {
        fill("q", 212);
        client::consumer_options options{.retry_for = 30ms,
                                         .backoff_max = 5ms,
                                         .adaptive_prefetch = adaptive,
                                         .keep_failed = false};
        options.receiver.credit_window = 1;
        auto const consuming =
            connection.consume("q", [](delivery const& d) { fail_if(number(d) < 12); }, options);
        EXPECT_TRUE(eventually([&] { return length("dead") == (adaptive ? 12u : 24u); }));
        finish(consuming);
        EXPECT_EQ(consuming.status().accepted, 200u);
    }
    EXPECT_EQ(length("dead"), 24u);
}

TEST_F(ConsumerFailures, AnOutageStallsItAndCostsNoDelivery)
{
    limit_deliveries(1);
    fill_orders(200);
    auto const handle = [&](delivery const&) -> asio::awaitable<void> {
        fail_if(down);
        co_return;
    };
    client::consumer_options options{.retry_for = 0ms, .backoff_max = 1ms, .probe_interval = 1ms};
    options.receiver.release_surplus = client::surplus_release::never;
    auto const consuming = connection.consume("q", handle, options);
    for (std::size_t held = 50; held <= 200; held += 50)
        EXPECT_TRUE(eventually([&] { return consuming.status().set_aside >= held; }));
    auto const state = consuming.status();
    EXPECT_TRUE(state.stalled);
    EXPECT_EQ(state.set_aside, 200u);
    EXPECT_EQ(state.oldest_failed, "order-0.");
    EXPECT_FALSE(state.last_success);
    down = false;
    finish(consuming);
    EXPECT_EQ(consuming.status().accepted, 200u);
    EXPECT_TRUE(consuming.status().last_success);
}

TEST_F(ConsumerFailures, FailedMessagesCountAgainstALimitInBytes)
{
    fill_orders(40, 10'000);
    client::consumer_options options{.retry_for = 0ms, .backoff_max = 1ms};
    options.receiver.release_surplus = client::surplus_release::never;
    options.receiver.prefetch_bytes_max = 80'000;
    auto const consuming = consume_unless_down(options);
    EXPECT_TRUE(eventually([&] { return consuming.status().set_aside >= 8; }));
    EXPECT_TRUE(eventually(
        [&] { return consuming.status().stalled && consuming.status().failed_tries > 100; }));
    EXPECT_EQ(consuming.status().set_aside, 8u);
    EXPECT_LE(consuming.status().unsettled, 17u);
    consuming.stop();
}

TEST_F(ConsumerFailures, ARejectionByTheHandlerIsNoSignThatAnOutageIsOver)
{
    limit_deliveries(1);
    fill_orders(40);
    auto const handle = [&](delivery const& d) {
        number(d) > 0 ? d.reject({.condition = "app:invalid", .description = "no such item"})
                      : fail_if(down);
    };
    auto const consuming = connection.consume("q", handle, {.retry_for = 0ms, .backoff_max = 1ms});
    EXPECT_TRUE(
        eventually([&] { return length("dead") >= 39 && consuming.status().failed_tries > 50; }));
    down = false;
    finish(consuming);
    EXPECT_EQ(consuming.status().accepted, 1u);
    EXPECT_THAT(log.wait_for("order-1."), HasSubstr("no such item; the message is rejected"));
}

TEST_F(ConsumerFailures, ARollbackIsFollowedByABackoff)
{
    limit_deliveries(10);
    fill("q", 20);
    int tries = 0;
    auto const handle = [&](delivery const& d) {
        auto const transaction = session.begin_transaction();
        transaction.accept(d);
        fail_if(++tries <= 45);
        transaction.commit();
    };
    finish(connection.consume("q", handle, {.retry_for = 30ms, .backoff_max = 5ms}));
    EXPECT_EQ(length("dead"), 0u);
}

TEST_F(ConsumerFailures, AGroupOrAPrefetchOfOneKeepsTheOrderAcrossRollbacks)
{
    for (auto const window : {0u, 1u, 10u}) {
        fill_orders(40, 0, window == 1 ? 0 : 1);
        client::consumer_options options{.adaptive_prefetch = window == 0};
        options.receiver.credit_window = window;
        std::vector<int> handled;
        int tries = 0;
        auto const handle = [&](delivery const& d) {
            auto const transaction = session.begin_transaction();
            transaction.accept(d);
            fail_if(++tries % 15 == 3 || tries == 5);
            transaction.commit();
            handled.push_back(number(d));
        };
        finish(connection.consume("q", handle, options));
        EXPECT_EQ(handled.size(), 40u);
        EXPECT_TRUE(std::ranges::is_sorted(handled)) << window << testing::PrintToString(handled);
    }
}

TEST_F(ConsumerFailures, AFailedMessageIsNotPassedIfItsSourceDoesNotRedeliver)
{
    fill_orders(5);
    client::consumer_options options{.retry_for = 0ms, .backoff_max = 1ms};
    options.receiver.source.distribution_mode = "copy";
    std::string handled;
    int tries = 0;
    auto const handle = [&](delivery const& d) {
        fail_if(number(d) == 1 && ++tries < 30);
        handled += std::to_string(number(d));
    };
    auto const consuming = connection.consume("q", handle, options);
    EXPECT_THAT(log.wait_for("does not redeliver"), HasSubstr("order-1."));
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 5; }));
    consuming.stop();
    EXPECT_EQ(handled, "01234");
}

TEST_F(ConsumerFailures, EveryRejectionIsLoggedWithItsIdAfterExactlyItsAttempts)
{
    fill_orders(30);
    auto const consuming = consume_unless_down(
        {.concurrency = 4, .retry_for = 4ms, .backoff_max = 1ms, .attempts_max = 10});
    finish(consuming);
    EXPECT_EQ(consuming.status().failed_tries, 300u);
    container.reset();  // writes the rest of the log
    for (int i = 0; i < 30; ++i)
        EXPECT_THAT(log.lines(),
                    testing::Contains(testing::AllOf(
                        HasSubstr("rejected"), HasSubstr("order-" + std::to_string(i) + "."))));
}

TEST_F(ConsumerFailures, AFailedMessageHoldsUpOnlyItsOwnGroup)
{
    fill_orders(24, 0, 3);
    std::array<std::vector<int>, 3> handled;
    auto const handle = [&](delivery const& d) {
        fail_if(number(d) == 1 && down);
        handled.at(static_cast<std::size_t>(number(d) / 4 % 3)).push_back(number(d));
    };
    auto const consuming =
        connection.consume("q", handle, {.concurrency = 4, .retry_for = 0ms, .backoff_max = 2ms});
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 17; }));
    EXPECT_THAT(log.wait_for("its group waits"), HasSubstr("order-1."));
    EXPECT_EQ(consuming.status().waiting_for_group, 6u);
    down = false;
    finish(consuming);
    for (auto const& group : handled)
        EXPECT_TRUE(group.size() == 8 && std::ranges::is_sorted(group));
}

TEST_F(ConsumerFailures, WithoutOrderedGroupsAGroupRunsInParallel)
{
    fill_orders(24, 0, 3);
    std::latch both{2};
    auto const handle = [&](delivery const& d) {
        if (number(d) < 2)
            both.arrive_and_wait();
    };
    finish(connection.consume("q", handle, {.concurrency = 4, .ordered_groups = false}));
}

TEST_F(ConsumerFailures, APauseKeepsItsMessagesAndStartsNoTry)
{
    limit_deliveries(1);
    fill("q", 10);
    auto const consuming = consume_unless_down({.retry_for = 0ms, .backoff_max = 1ms});
    EXPECT_TRUE(eventually([&] { return consuming.status().set_aside > 2; }));
    consuming.pause();
    EXPECT_TRUE(eventually([&] { return consuming.status().running == 0; }));
    down = false;
    std::this_thread::sleep_for(50ms);
    EXPECT_TRUE(consuming.status().paused);
    EXPECT_EQ(length("q"), 10u);
    consuming.resume();
    finish(consuming);
    EXPECT_EQ(consuming.status().accepted, 10u);
}

TEST_F(ConsumerFailures, APausedConsumerEndsWithItsLink)
{
    fill("q", 3);
    auto const consuming = consume_unless_down({});
    EXPECT_TRUE(eventually([&] { return consuming.status().retrying == 1; }));
    consuming.pause();
    std::ignore = broker.remove("q");
    EXPECT_EQ(consuming.ended().next(20s).value()->code, error::link_detached_by_peer);
}

TEST_F(ConsumerFailures, ABrokenInstanceLeavesUntriedMessagesToOthers)
{
    fill("q", 1'000);
    delay_relay relay{broker.listen("127.0.0.1", 0).value(), 40ms};
    auto const distant = container->connect("amqp://127.0.0.1:" + std::to_string(relay.port()));
    auto const broken = distant.consume("q", [](delivery const& d) { fail_if(number(d) >= 500); },
                                        {.concurrency = 2});
    EXPECT_TRUE(eventually([&] { return broken.status().failed_tries > 0; }));
    auto const healthy = connection.consume("q", [](delivery const&) {});
    EXPECT_TRUE(eventually([&] { return length("q") <= broken.status().retrying + 3; }));
    EXPECT_LE(length("q"), 250u);
    EXPECT_EQ(broken.status().modified, 0u);
    distant.close();
}

TEST_F(ConsumerFailures, BusyConsumersLeaveAThreadToAnother)
{
    std::atomic<int> running{0};
    auto const endless = [&, to = session.open_sender("q")](delivery const&) {
        ++running;
        std::this_thread::sleep_for(100ms);
        to.send("0").or_throw();
        --running;
    };
    fill("q", 400);
    client::consumer_options const options{.concurrency = 5, .adaptive_prefetch = false};
    std::array const busy{connection.consume("q", endless, options),
                          connection.consume("q", endless, options)};
    EXPECT_TRUE(eventually([&] { return running == 6; }));
    fill("other", 1);
    auto const third = connection.consume("other", [](delivery const&) {});
    EXPECT_TRUE(eventually([&] { return third.status().accepted == 1; }));
    EXPECT_THAT(log.wait_for("take turns"), HasSubstr("handler_threads_max"));
    for (auto const& each : busy) each.stop();
}

}  // namespace
}  // namespace sluice::test::consumer_failures_test
