// The promises of requeue_wait, against a generated broker that notices cuts late.
#include "support/seed_range.hpp"
#include "tools/messages/requeue_wait.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <string>
#include <vector>

namespace sluice::tools::requeue_wait_test {
namespace {

using namespace std::chrono_literals;
using time_point = requeue_wait::time_point;
using ruling = requeue_wait::ruling;

TEST(RequeueWait, ADrainCountsOnlyAfterTheBrokerHasEndedEveryCutLink)
{
    constexpr std::chrono::milliseconds hold_time = 10s;
    auto const seeds = test::seeds_from_environment(500);
    for (auto seed = seeds.first; seed < seeds.first + seeds.count && !HasFailure(); ++seed) {
        SCOPED_TRACE("SLUICE_SEED=" + std::to_string(seed));
        std::mt19937_64 random{seed};
        auto const up_to = [&](std::chrono::milliseconds most) {
            return std::chrono::milliseconds{random() % static_cast<unsigned>(most.count())};
        };
        auto const counts_consumers = random() % 2 == 0;
        auto const neighbours = random() % 2;
        requeue_wait wait{hold_time};
        time_point now;
        time_point all_noticed_by;
        std::vector<time_point> ends;  // of the cut links
        auto const cut_links = [&] {
            return static_cast<std::uint64_t>(
                std::ranges::count_if(ends, [&](time_point end) { return end > now; }));
        };
        auto is_due = true;
        std::optional<time_point> waits_since;
        for (int step = 0; step < 60; ++step) {
            if (random() % 10 == 0) {
                ends.push_back(now + up_to(counts_consumers ? 3 * hold_time : hold_time));
                all_noticed_by = now + hold_time;
                wait.on_cut(now);
                is_due = false;
            }
            auto const held_at_drain = cut_links();
            now += up_to(2s);
            auto const others =
                counts_consumers ? std::optional{neighbours + cut_links()} : std::nullopt;
            auto const result = wait.on_empty(others, now);
            EXPECT_TRUE(result == ruling::empty ? held_at_drain == 0 : !is_due);
            if (result == ruling::overdue) {
                EXPECT_GT(now - waits_since.value_or(now), 2 * hold_time);
                break;
            }
            waits_since =
                result == ruling::wait ? std::optional{waits_since.value_or(now)} : std::nullopt;
            EXPECT_LE(now - waits_since.value_or(now), 2 * hold_time);
            is_due = is_due || (others ? others == 0u : now >= all_noticed_by);
        }
    }
}

}  // namespace
}  // namespace sluice::tools::requeue_wait_test
