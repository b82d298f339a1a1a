// The promises of empty_check, on generated sequences of events.
#include "client/state/empty_check.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <random>
#include <vector>

namespace sluice::client::detail::empty_check_test {
namespace {

using namespace std::chrono_literals;

TEST(EmptyCheck, FindsASourceEmptyExactlyAfterEnoughUndisturbedDrains)
{
    std::mt19937_64 random{test::test_seed()};
    for (int run = 0; run < 500; ++run) {
        empty_check::time_point now;
        auto needs_second = run % 2 == 0;
        empty_check check{{.drains_early = needs_second}};
        std::vector<empty_check::time_point> answers;  // since the last disturbance
        auto const may_disturb = [&] {
            auto const event = random() % 8;
            if (event > 1)
                return false;
            event == 0 ? check.on_traffic() : check.on_lost();
            needs_second = needs_second || event == 1;
            answers.clear();
            return true;
        };
        while (!check.is_empty()) {
            ASSERT_TRUE(check.begin());
            auto const is_disturbed = may_disturb();
            auto const answered = random() % 5 != 0;
            now += 1ms * static_cast<int>(random() % 900);
            check.on_drained(answered, now);
            needs_second = needs_second || !answered;
            if (answered && !is_disturbed)
                answers.push_back(now);
            may_disturb();
            ASSERT_EQ(check.is_empty(),
                      !answers.empty() && (!needs_second || answers.back() - answers.front() > 1s));
        }
    }
}

}  // namespace
}  // namespace sluice::client::detail::empty_check_test
