// The promises of growing_window.
#include "support/seed_range.hpp"
#include "tools/common/growing_window.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <string>

namespace sluice::tools::growing_window_test {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t size_max = 65'536;

TEST(GrowingWindow, ExceedsTheConfirmedMessagesByAtMostOne)
{
    auto const seeds = test::seeds_from_environment(200);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        std::mt19937_64 random{seed};
        growing_window window{size_max};
        growing_window::time_point now{};
        for (std::uint64_t step = 0, confirmed = 0; step < 100; ++step) {
            ASSERT_GE(window.room(0), 1U);
            ASSERT_LE(window.room(0), std::min(confirmed + 1, size_max));
            auto const count = 1 + random() % window.room(0);
            now += std::chrono::milliseconds{random() % 1500};
            if (seed % 2 == 0)
                window.forget_old(now);
            window.on_confirmed(count);
            confirmed += count;
        }
    }
}

TEST(GrowingWindow, DoublesWithAFastOutputAndShrinksWithASlowOne)
{
    growing_window window{size_max};
    growing_window::time_point now{};
    for (int round = 0; round < 20; ++round) {
        EXPECT_EQ(window.room(0), std::min(std::uint64_t{1} << round, size_max));
        window.on_confirmed(window.room(0));
    }
    for (int message = 0; message < 30; ++message) {
        window.forget_old(now += 100ms);
        window.on_confirmed(1);
    }
    EXPECT_LE(window.room(0), 21U);
}

TEST(GrowingWindow, HasNoRoomForMoreThanItsLimitOnceItIsOpen)
{
    growing_window window{10};
    window.open_fully();
    EXPECT_EQ(window.room(3), 7U);
    EXPECT_EQ(window.room(11), 0U);
}

}  // namespace
}  // namespace sluice::tools::growing_window_test
