// Numbers that a peer chooses, as high as it likes.
#include <sluice/codec/number_map.hpp>

#include <gtest/gtest.h>

#include <array>

namespace sluice::test::number_map_test {
namespace {

TEST(NumberMap, HoldsTheHighestNumberWithoutRoomForAllBelowIt)
{
    number_map<std::array<std::byte, 65'536>> map;  // 2^48 octets, if it had
    map[0xffff'ffff][0] = std::byte{7};
    ASSERT_NE(map.find(0xffff'ffff), nullptr);
    EXPECT_EQ((*map.find(0xffff'ffff))[0], std::byte{7});
    EXPECT_EQ(map.find(0xffff'fffe), nullptr);
}

TEST(NumberMap, ForgetsLowAndHighNumbersAlike)
{
    number_map<int> map;
    for (auto const n : {0u, 255u, 256u, 65'535u, 0x8000'0000u}) {
        EXPECT_EQ(map.get(n), 0) << n;
        map[n] = 5;
        EXPECT_EQ(map.get(n), 5) << n;
        map.erase(n);
        EXPECT_EQ(map.get(n), 0) << n;
    }
}

}  // namespace
}  // namespace sluice::test::number_map_test
