// The connection's spare buffers keep to their budget, and go when they are not used.
#include "engine/detail/spare_buffers.hpp"

#include <gtest/gtest.h>

namespace sluice::test::spare_buffers_test {
namespace {

using engine::detail::spare_buffers;

bytes buffer_of(std::size_t capacity)
{
    bytes made;
    made.reserve(capacity);
    made.push_back({});
    return made;
}

TEST(SpareBuffers, AreHandedOutEmptyAndOnlyWithinTheAskedBounds)
{
    spare_buffers spare{100'000};
    spare.give(buffer_of(4096));  // A delivery keeps one this small itself.
    spare.give(buffer_of(10'000));
    EXPECT_EQ(spare.size(), 10'000u);
    EXPECT_EQ(spare.take(10'001, 20'000).capacity(), 0u);
    EXPECT_EQ(spare.take(5000, 9999).capacity(), 0u);
    auto const taken = spare.take(10'000, 10'000);
    EXPECT_EQ(taken.capacity(), 10'000u);
    EXPECT_TRUE(taken.empty());
    EXPECT_EQ(spare.size(), 0u);
}

TEST(SpareBuffers, FillTheirBudgetExactlyAndThenLoseTheLargest)
{
    spare_buffers spare{30'000};
    spare.give(buffer_of(30'000));
    spare.give(buffer_of(30'001));
    EXPECT_EQ(spare.size(), 30'000u);
    for (auto const size : {10'000u, 20'000u}) spare.give(buffer_of(size));
    EXPECT_EQ(spare.size(), 30'000u);
    spare.give(buffer_of(5000));
    EXPECT_EQ(spare.size(), 15'000u);
}

TEST(SpareBuffers, CountALoanAgainstTheBudgetUntilItEnds)
{
    spare_buffers spare{30'000};
    auto const lent = spare.lend(20'000);
    EXPECT_EQ(lent.capacity(), 20'000u);
    EXPECT_EQ(spare.lend(10'001).capacity(), 0u);
    EXPECT_FALSE(spare.end_loan(buffer_of(20'000)));
    EXPECT_TRUE(spare.end_loan(lent));
    EXPECT_FALSE(spare.end_loan(lent));
    spare.give(spare.lend(30'000));
    EXPECT_EQ(spare.size(), 30'000u);
}

TEST(SpareBuffers, GoAfterAWholePeriodWithoutUse)
{
    spare_buffers spare{100'000};
    for (auto const size : {10'000u, 20'000u}) spare.give(buffer_of(size));
    spare.free_unused();
    EXPECT_EQ(spare.size(), 30'000u);
    spare.give(spare.take(20'000, 20'000));
    spare.free_unused();
    EXPECT_EQ(spare.size(), 20'000u);
    EXPECT_TRUE(spare.awaits_freeing());
    spare.free_unused();
    EXPECT_EQ(spare.size(), 0u);
    EXPECT_FALSE(spare.awaits_freeing());
}

TEST(SpareBuffers, ThatAreLentBecomeOverdueAfterAWholePeriod)
{
    spare_buffers spare{100'000};
    auto const lent = spare.lend(20'000);
    spare.free_unused();
    EXPECT_FALSE(spare.is_overdue(lent));
    EXPECT_TRUE(spare.awaits_freeing());
    spare.free_unused();
    EXPECT_TRUE(spare.is_overdue(lent));
    EXPECT_FALSE(spare.is_overdue({}));
    EXPECT_FALSE(spare.awaits_freeing());
}

}  // namespace
}  // namespace sluice::test::spare_buffers_test
