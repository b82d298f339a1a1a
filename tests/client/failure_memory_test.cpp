// Which deliveries count as the same message.
#include "client/retries/failure_memory.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/message.hpp>

#include <gtest/gtest.h>

namespace sluice::client::detail::failure_memory_test {
namespace {

using namespace std::chrono_literals;

TEST(FailureMemory, GivesAttemptsOnlyToTheMessageThatMadeThem)
{
    auto const attempts = [](message_identity const& arrived) {
        failure_memory memory{10};
        memory.remember({.fingerprint = 7, .delivery_count = 1}, {.attempts = 5}, 0s);
        return memory.recall(arrived, 0s).value_or(failure_history{}).attempts;
    };
    EXPECT_EQ(attempts({.fingerprint = 7, .delivery_count = 1, .has_id = true}), 5U);
    EXPECT_EQ(attempts({.fingerprint = 7, .delivery_count = 2}), 5U);
    EXPECT_EQ(attempts({.fingerprint = 7, .delivery_count = 1, .redelivered = true}), 5U);
    EXPECT_EQ(attempts({.fingerprint = 7, .delivery_count = 1}), 0U);
    EXPECT_EQ(attempts({.fingerprint = 7, .has_id = true}), 0U);
    EXPECT_EQ(attempts({.fingerprint = 7, .delivery_count = 2, .redelivered = false}), 0U);
    EXPECT_EQ(attempts({.fingerprint = 6, .delivery_count = 1, .has_id = true}), 0U);
}

TEST(FailureMemory, HandsARecordToOneDelivery)
{
    failure_memory memory{10};
    message_identity const order{.fingerprint = 7, .has_id = true};
    memory.remember(order, {.failures = 5}, 0s);
    EXPECT_TRUE(memory.recall(order, 0s));
    EXPECT_FALSE(memory.recall(order, 0s));
}

TEST(FailureMemory, RecallsARejectionOnlyForALaterDelivery)
{
    failure_memory memory{10};
    memory.remember({.fingerprint = 7, .delivery_count = 2}, {.is_rejected = true}, 0s);
    EXPECT_FALSE(memory.recall({.fingerprint = 7, .delivery_count = 2, .has_id = true}, 0s));
    EXPECT_TRUE(memory.recall({.fingerprint = 7, .delivery_count = 3}, 0s));
}

TEST(FailureMemory, RecallsTheRejectionOfEachOfSeveralEqualMessages)
{
    failure_memory memory{10};
    for (auto const count : {3U, 0U})
        memory.remember({.fingerprint = 7, .delivery_count = count}, {.is_rejected = true}, 0s);
    EXPECT_TRUE(memory.recall({.fingerprint = 7, .delivery_count = 4}, 0s));
    EXPECT_TRUE(memory.recall({.fingerprint = 7, .delivery_count = 1}, 0s));
    EXPECT_TRUE(memory.empty());
}

TEST(FailureMemory, IsBoundedInNumberAndTime)
{
    failure_memory memory{2};
    for (std::uint64_t n = 0; n < 3; ++n) memory.remember({.fingerprint = n}, {}, 0s);
    EXPECT_FALSE(memory.recall({.fingerprint = 0}, 0s));
    EXPECT_TRUE(memory.recall({.fingerprint = 1}, 24h));
    EXPECT_FALSE(memory.recall({.fingerprint = 2}, 24h + 1s));
    EXPECT_TRUE(memory.empty());
}

TEST(FailureMemory, ReadsTheDeliveryCountOfAMalformedMessage)
{
    auto wire = encoded(header{.delivery_count = 3});
    wire.push_back(std::byte{0xff});
    EXPECT_EQ(identity_of(wire, {}).delivery_count, 3U);
}

}  // namespace
}  // namespace sluice::client::detail::failure_memory_test
