// What the broker and the application see of a delivery that fails, or that the client returns.
#include "client/driver/receiver_core.hpp"
#include "client/driver/receiving/give_back.hpp"
#include "support/scripted_broker.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <exception>
#include <utility>

namespace sluice::test::failure_pauses_test {
namespace {

using namespace std::chrono_literals;
using asio::use_future;
using client::detail::return_cause;

constexpr auto standard = scripted_broker::standard;
constexpr auto patience = scripted_broker::patience;

struct work_failure : std::exception {};

/// Destroys the last handle of `d` with an exception.
void fail(client::delivery d)
{
    EXPECT_THROW(
        {
            auto const last = std::move(d);
            throw work_failure{};
        },
        work_failure);
}

client::receiver_options quick_retries(std::uint32_t prefetch)
{
    return {.credit_window = prefetch, .failure_backoff_max = 1ms};
}

client::delivery receive_aged(scripted_broker& broker, std::chrono::minutes age)
{
    auto d = broker.receive();
    client::detail::delivery_core::of(d).arrived -= age;
    return d;
}

TEST(FailedDelivery, IsReleasedAfterTwentyMinutesBeforeAnOldRabbitMqEndsTheSession)
{
    scripted_broker broker{scripted_broker::old_rabbitmq, quick_retries(5)};
    fail(receive_aged(broker, 20min));
    EXPECT_EQ(broker.seen_until("0 released"), "0 released");
    EXPECT_FALSE(broker.from.try_receive());
}

TEST(FailedDelivery, IsKeptWhileNoTimeoutOfTheBrokerIsNear)
{
    for (auto const& [product, age] :
         {std::pair{scripted_broker::old_rabbitmq, 10min}, std::pair{standard, 600min}}) {
        scripted_broker broker{product, quick_retries(5)};
        fail(receive_aged(broker, age));
        broker.from.receive(patience).accept();
        EXPECT_EQ(broker.seen(), "0 accepted") << product;
    }
}

TEST(FailedDelivery, NeedsNewManualCreditIfItWasAlreadyStale)
{
    auto const forgetful = [](attach& answer) { answer.unsettled = {}; };
    scripted_broker broker{standard, quick_retries(0), recovering()};
    broker.from.add_credit(1);
    broker.await_credit();
    auto d = broker.receive();
    broker.cut();
    broker.come_back(forgetful);
    ASSERT_TRUE(d.stale());
    broker.cut();
    fail(std::move(d));
    EXPECT_EQ(error_of(broker.from.async_receive(30ms, use_future)), error::timed_out);
    broker.come_back(forgetful);
    EXPECT_EQ(error_of(broker.from.async_receive(300ms, use_future)), error::timed_out);
    broker.from.add_credit(1);
    broker.await_credit();
    EXPECT_EQ(broker.credit(), 1u);
    broker.receive().accept();
    EXPECT_EQ(broker.seen(), "0 accepted");
    EXPECT_EQ(broker.credit(), 0u);
}

TEST(GiveBack, IsRefusedForAPresettledMessage)
{
    scripted_broker broker{standard};
    broker.deliver(data_message("job"), false, true);
    EXPECT_FALSE(client::detail::give_back(broker.from.receive(patience), return_cause::unwanted));
    EXPECT_EQ(broker.seen(), "");
}

TEST(GiveBack, LeavesAMessageWithTheApplicationIfNoOtherReceiverMayGetIt)
{
    scripted_broker broker{standard};
    auto const d = broker.receive();
    EXPECT_FALSE(client::detail::give_back(d, return_cause::sharing));
    d.accept();
    EXPECT_EQ(broker.seen(), "0 accepted");
}

/// Whether a loss returns the unsettled messages of a source with this expiry.
bool loss_returns(std::string_view product, std::uint32_t timeout, std::string_view policy)
{
    client::receiver_options options;
    options.source.timeout = timeout;
    options.source.expiry_policy = policy;
    auto connecting = recovering();
    connecting.reconnect->keep_links = 0s;
    scripted_broker broker{product, options, connecting};
    broker.cut();
    broker.come_back();  // This answer repeats the source.
    return client::detail::loss_returns_messages(client::detail::receiver_core::of(broker.from));
}

TEST(LostConnection, ReturnsUnsettledMessagesUnlessTheSourceOutlivesItAndCanResume)
{
    EXPECT_TRUE(loss_returns(standard, 0, "session-end"));
    EXPECT_FALSE(loss_returns(standard, 60, "session-end"));
    EXPECT_FALSE(loss_returns(standard, 0, "never"));
    EXPECT_TRUE(loss_returns(scripted_broker::broker_j, 60, "never"));
}

}  // namespace
}  // namespace sluice::test::failure_pauses_test
