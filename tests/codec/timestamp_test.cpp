#include <sluice/codec/types.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <limits>

namespace sluice::test::timestamp_test {
namespace {

using namespace std::chrono;
using limits = std::numeric_limits<std::int64_t>;

TEST(Timestamp, ConvertsBothWays)
{
    auto const noon = sys_days{2024y / February / 29} + 12h + 5ms;
    EXPECT_EQ(timestamp::from(noon).milliseconds, 1'709'208'000'005);
    EXPECT_EQ(timestamp{1'709'208'000'005}.to_sys_time(), noon);
    EXPECT_EQ(timestamp{1'709'208'000'005}.to_sys_time<nanoseconds>(), noon);
    for (auto const count : {limits::min(), std::int64_t{-1}, limits::max()})
        EXPECT_EQ(timestamp::from(timestamp{count}.to_sys_time()).milliseconds, count);
}

TEST(Timestamp, BecomesTheNearestTimeThatAUnitCanHold)
{
    auto const distant = timestamp::from(sys_days{9999y / December / 31});
    EXPECT_EQ(distant.to_sys_time<nanoseconds>(), sys_time<nanoseconds>::max());
    EXPECT_EQ(distant.to_sys_time<microseconds>(), sys_days{9999y / December / 31});
    EXPECT_EQ(timestamp{limits::min()}.to_sys_time<nanoseconds>(), sys_time<nanoseconds>::min());
}

}  // namespace
}  // namespace sluice::test::timestamp_test
