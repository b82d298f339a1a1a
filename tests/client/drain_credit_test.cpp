// The credit of drains with an adaptive prefetch, on an old RabbitMQ, and across a reconnect.
#include "support/scripted_broker.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <gtest/gtest.h>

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
