// The credit of drains with an adaptive prefetch, on an old RabbitMQ, and across a reconnect.
#include "support/held_thread.hpp"
#include "support/scripted_broker.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <thread>

namespace sluice::test::drain_credit_test {
namespace {

using asio::use_future;

constexpr auto standard = scripted_broker::standard;

TEST(AdaptiveReceiver, GoesOnAfterARequestForAFlow)
{
    scripted_broker broker{standard, {.adaptive_prefetch = true, .prefetch_max = 1}};
    broker.from.request_flow();
    for (int i = 0; i < 3; ++i) {
        auto receiving = broker.from.async_receive(use_future);
        broker.await_credit();
        broker.deliver(data_message("job"));
        get(receiving).accept();
    }
}

TEST(AdaptiveReceiver, DrainsOnlyItsManualCreditOnceItHasBeenGivenSome)
{
    scripted_broker broker{standard, {.adaptive_prefetch = true}};
    broker.from.set_credit(1);
    broker.synchronise();
    broker.receive().accept();
    auto draining = broker.from.async_drain(use_future);
    EXPECT_EQ(broker.credit(), 0u);
}

TEST(AdaptiveReceiver, WithoutManualCreditRequestsOneMessageToEmptyTheQueue)
{
    scripted_broker broker{standard, {.adaptive_prefetch = true}};
    broker.from.set_credit(0);
    broker.synchronise();
    auto receiving = broker.from.async_receive_unless_empty(use_future);
    broker.seen_until("drain");
    EXPECT_EQ(broker.credit(), 1u);
    broker.answer_drain();
    EXPECT_FALSE(get(receiving));
    EXPECT_EQ(broker.credit(), 0u);
}

TEST(AdaptiveReceiver, AsksForItsPrefetchInADrainThatBeginsDuringAnOutage)
{
    scripted_broker broker{standard, {.adaptive_prefetch = true}, recovering()};
    broker.await_credit();
    auto first = broker.from.async_drain(use_future);
    broker.seen_until("drain");
    broker.answer_drain();
    EXPECT_EQ(error_of(std::move(first)), error_code{});
    broker.cut();
    auto second = broker.from.async_drain(use_future);
    broker.come_back();
    ASSERT_GT(broker.credit(), 0u);
    broker.deliver(data_message("job"));
    broker.answer_drain();
    EXPECT_EQ(error_of(std::move(second)), error_code{});
    EXPECT_TRUE(broker.from.try_receive());
}

TEST(DrainOnOldRabbitMq, SucceedsWithoutAFrameIfThereIsNoCredit)
{
    scripted_broker broker{scripted_broker::old_rabbitmq, with_credit(0)};
    EXPECT_EQ(error_of(broker.from.async_drain(use_future)), error_code{});
    EXPECT_EQ(broker.seen(), "");
}

TEST(DrainOnOldRabbitMq, IsRefusedDuringAnOutageToo)
{
    scripted_broker broker{scripted_broker::old_rabbitmq, with_credit(5), recovering()};
    broker.cut();
    EXPECT_EQ(error_of(broker.from.async_drain(use_future)), error::invalid_state);
}

/// Leaves a check running, whose answer the broker has not sent yet.
void leave_check_running(scripted_broker& broker)
{
    asio::cancellation_signal stop;
    auto receiving = broker.from.async_receive_unless_empty(
        asio::bind_cancellation_slot(stop.slot(), use_future));
    broker.seen_until("drain");
    stop.emit(asio::cancellation_type::all);
    EXPECT_EQ(error_of(std::move(receiving)), error::operation_aborted);
}

void expect_drain_to_outlast_earlier_answer(scripted_broker& broker)
{
    auto draining = broker.from.async_drain(use_future);
    // The client has taken the call, and the broker has read nothing since the earlier drain.
    all_at_once(broker.container, [] {});
    broker.answer_drain();
    ASSERT_GT(broker.credit(), 0u);
    ASSERT_EQ(draining.wait_for(std::chrono::seconds{0}), std::future_status::timeout);
    broker.deliver(data_message("job"));
    while (draining.wait_for(std::chrono::seconds{0}) != std::future_status::ready) {
        broker.answer_drain();
        broker.synchronise();
    }
    EXPECT_EQ(error_of(std::move(draining)), error_code{});
    EXPECT_TRUE(broker.from.try_receive());
}

TEST(DrainDuringACheckForAnEmptyQueue, FetchesWhatHasArrivedSinceTheChecksAnswer)
{
    for (auto const& options :
         {with_credit(5), with_credit(0), client::receiver_options{.adaptive_prefetch = true}}) {
        scripted_broker broker{standard, options};
        leave_check_running(broker);
        if (options.credit_window == 0u)
            broker.from.add_credit(3);
        expect_drain_to_outlast_earlier_answer(broker);
    }
}

TEST(AdaptiveReceiver, DoesNotEndADrainByTheAnswerToItsOwn)
{
    scripted_broker broker{scripted_broker::broker_j, {.adaptive_prefetch = true}};
    // The prefetch grows while the application waits for a distant broker.
    for (int round = 0; broker.credit() < 32; ++round) {
        ASSERT_LT(round, 100) << broker.credit();
        auto first = broker.from.async_receive(use_future);
        broker.await_credit();
        std::this_thread::sleep_for(std::chrono::milliseconds{20});
        auto const count = broker.credit();
        broker.seen();  // The messages end a drain that a stall has caused.
        for (auto i = count; i > 0; --i) broker.deliver(data_message("job"));
        get(first).accept();
        for (auto i = count; i > 1; --i) broker.from.receive(scripted_broker::patience).accept();
    }
    broker.seen_until("drain");  // An idle receiver gives its credit back.
    expect_drain_to_outlast_earlier_answer(broker);
}

TEST(DrainDuringACheckForAnEmptyQueue, KeepsNoLentCreditAcrossAReconnect)
{
    scripted_broker broker{standard, with_credit(0), recovering()};
    leave_check_running(broker);
    auto const draining = broker.from.async_drain(use_future);
    broker.seen();
    broker.cut();
    broker.come_back();
    EXPECT_EQ(broker.credit(), 0u);
}

TEST(DrainDuringACheckForAnEmptyQueue, ContinuesAfterAReconnect)
{
    asio::cancellation_signal stop;
    scripted_broker broker{standard, with_credit(5), recovering()};
    auto receiving = broker.from.async_receive_unless_empty(
        asio::bind_cancellation_slot(stop.slot(), use_future));
    broker.seen_until("drain");
    auto draining = broker.from.async_drain(use_future);
    stop.emit(asio::cancellation_type::all);  // The call would start further checks.
    EXPECT_EQ(error_of(std::move(receiving)), error::operation_aborted);
    broker.seen();
    broker.cut();
    broker.come_back();
    broker.seen_until("drain");
    broker.from.add_credit(2);
    EXPECT_EQ(broker.credit(), 5u);
    broker.answer_drain();
    EXPECT_EQ(error_of(std::move(draining)), error_code{});
    EXPECT_EQ(broker.credit(), 2u);
}

}  // namespace
}  // namespace sluice::test::drain_credit_test
