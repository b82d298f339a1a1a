// The generated programs of tests/schedules with free-running threads. The scheduler orders all
// memory accesses, so only this form shows data races to ThreadSanitizer.
#include "support/seed_range.hpp"
#include "support/shutdown_runner.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <string>

namespace sluice::test::random_shutdown_test {
namespace {

void expect_no_faults(shutdown::program (*generate)(std::uint64_t), std::uint64_t runs)
{
    auto const seeds = seeds_from_environment(runs);
    for (std::uint64_t i = 0; i < seeds.count; ++i) {
        auto const program = generate(seeds.first + i);
        auto const description =
            "SLUICE_SEED=" + std::to_string(seeds.first + i) + " runs: " + text_of(program);
        auto run = std::async(std::launch::async, [&] { return shutdown::run_program(program); });
        if (run.wait_for(std::chrono::seconds{120}) != std::future_status::ready) {
            std::fprintf(stderr, "the program hangs; %s", description.c_str());
            std::abort();  // its threads cannot be joined
        }
        ASSERT_EQ(run.get(), "") << description;
    }
}

TEST(RandomShutdown, KeepsTheContract) { expect_no_faults(shutdown::generate_program, 100); }

TEST(RandomShutdown, KeepsTheContractWithCancellations)
{
    expect_no_faults(shutdown::generate_cancelling_program, 30);
}

}  // namespace
}  // namespace sluice::test::random_shutdown_test
