// Limits on what each situation costs a service with the default times.
#include "client/service_situations.hpp"

#include <gtest/gtest.h>

#include <array>
#include <cstdlib>

namespace sluice::test::service_world {
namespace {

/// Otherwise only the short situations run, at a delivery limit of 10.
bool runs_all()
{
    return std::getenv("SLUICE_ALL_SITUATIONS") != nullptr;  // NOLINT(concurrency-mt-unsafe)
}

/// Lost messages, unhandled messages and the longest wait, for delivery limits of 3, 10, 20 and
/// none. A single entry applies to all four.
using ceilings = std::vector<figures>;

/// The order of simultaneous tries moves the large figures, so they have a margin of 5 %.
void expect_at_most(service const& plan, ceilings const& all, int line = __builtin_LINE())
{
    constexpr std::array limits{3u, 10u, 20u, 0u};
    for (std::size_t i = 0; i < limits.size(); ++i) {
        if (limits[i] != 10 && !runs_all())
            continue;
        SCOPED_TRACE(testing::Message{} << "line " << line << ", limit " << limits[i]);
        auto const& most = all[i % all.size()];
        auto const seen = world{plan, limits[i]}.run();
        EXPECT_LE(seen.lost, most.lost + most.lost / 20);
        EXPECT_LE(seen.unhandled, most.unhandled + most.unhandled / 20);
        EXPECT_LE(seen.wait_s, most.wait_s + most.wait_s / 20);
    }
}

TEST(ConsumerSituations, CostNoMoreThanStated)
{
    expect_at_most(tenant_down(10, 8min), {{0, 0, 0}});
    expect_at_most(deploy(60, 1), {{0, 0, 1}});
    expect_at_most(deploy(60, 3), {{0, 0, 0}});
    expect_at_most(slow_failures(5min), {{0, 40, 2}});
    // A broken instance keeps its half of the traffic until it stops.
    expect_at_most(broken_instance(), {{0, 18'000, 0}});
    // Each of the eleven restarts costs every held message a delivery.
    expect_at_most(outage_with_restarts(releases::counted),
                   {{27000, 0, 3516}, {6000, 0, 3516}, {0, 0, 3516}, {0, 0, 3516}});
    expect_at_most(outage_with_restarts(releases::free), {{0, 0, 3013}});
    if (!runs_all())
        return;
    expect_at_most(one_percent_bad(500, 3h), {{0, 0, 0}});
    expect_at_most(tenant_down(10, 1h), {{0, 0, 0}});
    expect_at_most(tenant_down(100, 1h), {{0, 0, 1}});
    expect_at_most(total_outage(12h), {{0, 0, 42176}});
    expect_at_most(flapping(10s, 10s), {{0, 0, 10}});
    expect_at_most(flapping(1min, 5s), {{0, 0, 58}});
    expect_at_most(flapping(10min, 1min), {{0, 0, 587}});
    expect_at_most(nine_tries_in_ten_fail(), {{0, 0, 3}});
    expect_at_most(deploy(5'000, 1), {{0, 0, 1}});
    expect_at_most(deploy(5'000, 3), {{0, 0, 0}});
    expect_at_most(run_of_bad(8), {{0, 0, 4937}});
    expect_at_most(run_of_bad(1), {{0, 0, 4997}});
    expect_at_most(slow_failures(1h), {{0, 40, 2}});
    expect_at_most(tenant_down(100, 3h), {{0, 0, 4224}});
    expect_at_most(one_percent_bad(20, 12h, 100'000), {{0, 791096, 39954}});
}

TEST(ConsumerSituations, OneHealthyTenantInTenDoesNotWait)
{
    service const plan{.lasts = 3min, .is_bad = [](std::int64_t n) { return n % 10 != 0; }};
    EXPECT_EQ(world(plan, 10).run().wait_s, 0);
}

TEST(ConsumerSituations, ARestartAmidSlowFailuresCostsSeconds)
{
    auto plan = slow_failures(5min);
    plan.restarts = {{3min}};
    EXPECT_LE(world(plan, 10).run().wait_s, 15);
}

figures without_loss(service const& plan)
{
    auto const seen = world{plan, 10}.run();
    EXPECT_EQ(seen.lost, 0);
    return seen;
}

TEST(ProbeInterval, LetsGoodMessagesPassARunOfFailuresOnAnyBroker)
{
    service plan{.backlog = 201, .rate = 1, .lasts = 1min, .is_bad = [](std::int64_t n) {
                     return n > 0 && n <= 200;
                 }};
    for (auto const release : {releases::counted, releases::free}) {
        plan.release = release;
        EXPECT_LE(without_loss(plan).wait_s, 14);
    }
}

TEST(ProbeInterval, CostsOneIntervalForEachFailureAlsoBeyondAThousand)
{
    auto const seen = without_loss({.backlog = 2'000,
                                    .rate = 1,
                                    .lasts = 3min,
                                    .is_bad = [](std::int64_t n) { return n < 2'000; },
                                    .release = releases::free});
    constexpr auto braked_s = (2'000 - 64) / 20;
    EXPECT_GE(seen.wait_s, braked_s - 1);
    EXPECT_LE(seen.wait_s, braked_s + 5);
}

TEST(ProbeInterval, LetsASuccessorPassUnmarkedMessagesThatFailSlowly)
{
    service const plan{.backlog = 300,
                       .rate = 1,
                       .lasts = 20min,
                       .is_bad = [](std::int64_t n) { return n < 300; },
                       .failure_takes = 2s,
                       .release = releases::free};
    EXPECT_LE(without_loss(plan).wait_s, 123);
}

/// A failure takes the time at which the share is as on a real Artemis.
TEST(ProbeInterval, LeavesMostOfABacklogToTheHealthyInstance)
{
    auto plan = broken_instance();
    plan.backlog = 3'000;
    plan.rate = 0;
    plan.lasts = 40s;
    plan.success_takes = 100ms;
    plan.failure_takes = 6ms;
    EXPECT_LE(without_loss(plan).unhandled, plan.backlog / 4);
}

}  // namespace
}  // namespace sluice::test::service_world
