// Generated programs under generated schedules. One seed decides both.
#include "schedules/scheduler.hpp"
#include "support/seed_range.hpp"
#include "support/shutdown_runner.hpp"

#include <gtest/gtest.h>

#include <cstdint>
#include <cstdio>
#include <set>
#include <string>

namespace sluice::test::schedules::shutdown_test {
namespace {

using generator = shutdown::program (*)(std::uint64_t);

schedule_result run_seed(std::uint64_t seed, generator generate = shutdown::generate_program,
                         bool prints_steps = false)
{
    auto const program = generate(seed);
    return run_schedule(~seed, [&] {
        return shutdown::run_program(program, [&](std::string const& activity) {
            describe_thread(activity);
            if (!prints_steps)
                return;
            std::printf("%.3f ms, thread %zu: %s\n",
                        std::chrono::duration<double, std::milli>{virtual_now()}.count(),
                        thread_number(), activity.c_str());
            std::fflush(stdout);
        });
    });
}

void expect_no_faults(generator generate, std::uint64_t runs)
{
    constexpr int failures_max = 5;
    auto const seeds = seeds_from_environment(runs);
    int failures = 0;
    for (std::uint64_t i = 0; i < seeds.count && failures < failures_max; ++i) {
        auto const seed = seeds.first + i;
        auto const result = run_seed(seed, generate, seeds.count == 1);
        if (result.faults.empty())
            continue;
        ++failures;
        ADD_FAILURE() << "SLUICE_SEED=" << seed << " replays this:\n"
                      << result.faults << text_of(generate(seed));
    }
}

TEST(ScheduledShutdown, KeepsTheContract) { expect_no_faults(shutdown::generate_program, 300); }

TEST(ScheduledCancellation, KeepsTheContract)
{
    expect_no_faults(shutdown::generate_cancelling_program, 150);
}

TEST(ScheduledShutdown, AListenerStopsAgainWhileItsContainerIsDestroyed)
{
    EXPECT_EQ(run_seed(930).faults, "");
}

TEST(ScheduledShutdown, ASeedReplaysEverySwitch)
{
    constexpr std::uint64_t count = 40;
    std::set<std::uint64_t> digests;
    for (std::uint64_t seed = 0; seed < count; ++seed) {
        auto const first = run_seed(seed);
        auto const second = run_seed(seed);
        EXPECT_EQ(first.steps, second.steps) << "seed " << seed;
        EXPECT_EQ(first.digest, second.digest) << "seed " << seed;
        digests.insert(first.digest);
    }
    EXPECT_EQ(digests.size(), count);
}

}  // namespace
}  // namespace sluice::test::schedules::shutdown_test
