// When the handler pool gets more threads than there are CPUs.
#include "client/state/pool_growth.hpp"
#include "client/threads/handler_pool.hpp"
#include "net/platform/thread_state.hpp"
#include "support/eventually.hpp"

#include <gtest/gtest.h>

#include <future>
#include <thread>
#include <vector>

namespace sluice::test::pool_growth_test {
namespace {

using namespace std::chrono_literals;
using client::detail::handler_pool;
using client::detail::pool_sample;

/// The threads that two CPUs get in 100 intervals, over which `samples` repeat.
int added_for(std::vector<pool_sample> const& samples)
{
    client::detail::pool_growth growth{2};
    auto added = 0;
    for (std::size_t i = 0; i < 100; ++i)
        added += growth.needs_thread(samples[i % samples.size()]) ? 1 : 0;
    return added;
}

constexpr pool_sample computing{.awake = 2, .took_task = true};

TEST(PoolGrowth, AddsAThreadInEachIntervalWhileACpuIsSpare)
{
    EXPECT_EQ(added_for({{.awake = 0, .took_task = false}}), 100);
    EXPECT_GE(added_for({{.awake = 1, .took_task = true}}), 95);
}

TEST(PoolGrowth, AddsNoneForHandlersThatCompute)
{
    EXPECT_EQ(added_for({computing}), 0);
    pool_sample const at_a_lock{.awake = 1, .took_task = true};
    EXPECT_EQ(added_for({computing, at_a_lock}), 0);
}

TEST(PoolGrowth, AddsOneForEachIntervalWithoutProgressAlsoIfAllCpusAreBusy)
{
    EXPECT_EQ(added_for({{.awake = 2}}), 100);
    EXPECT_EQ(added_for({{.awake = 2}, computing}), 50);  // a third thread runs handlers of 10 ms
}

TEST(PoolGrowth, TakesThreadsOfUnknownStateForAsleepWhileNoneTakesATask)
{
    EXPECT_EQ(added_for({{.unknown = 2, .took_task = true}}), 0);
    EXPECT_EQ(added_for({{.unknown = 2, .took_task = false}}), 100);
}

unsigned more_than_cpus() { return std::thread::hardware_concurrency() + 8; }

TEST(PoolGrowth, RunsTasksThatSpinUntilAllHaveStarted)
{
    auto const count = more_than_cpus();
    std::atomic<unsigned> started{0};
    auto const pool = handler_pool::make(count, nullptr);
    for (unsigned i = 0; i < count; ++i)
        pool->get_executor().execute([&] {
            for (++started; started < count;) std::this_thread::yield();
        });
    EXPECT_TRUE(eventually([&] { return started == count; }));
    started = count;
    pool->stop();
}

#ifndef _WIN32  // The tests for Windows run under Wine, which need not know a thread's state.

TEST(PoolGrowth, TheSystemTellsASleepingThreadFromARunningOne)
{
    using platform::thread_state;
    EXPECT_EQ(platform::state_of(platform::this_thread_id()), thread_state::awake);
    std::atomic<platform::thread_id> id{platform::this_thread_id()};
    std::promise<void> done;
    std::thread sleeper{[&id, woken = done.get_future()] {
        id = platform::this_thread_id();
        woken.wait();
    }};
    EXPECT_TRUE(eventually([&] { return platform::state_of(id) == thread_state::asleep; }));
    done.set_value();
    sleeper.join();
    EXPECT_TRUE(eventually([&] { return platform::state_of(id) == thread_state::unknown; }));
}

TEST(PoolGrowth, ReachesItsLimitForTasksThatSleepBriefly)
{
    auto const limit = more_than_cpus();
    std::atomic<bool> done{false};
    auto const pool = handler_pool::make(limit, nullptr);
    std::function<void()> const nap = [&] {
        std::this_thread::sleep_for(2ms);
        if (!done)
            pool->get_executor().execute(nap);
    };
    for (unsigned i = 0; i < 2 * limit; ++i) pool->get_executor().execute(nap);
    EXPECT_TRUE(eventually([&] { return pool->threads() >= limit; }));
    std::this_thread::sleep_for(30ms);
    EXPECT_EQ(pool->threads(), limit);
    done = true;
    pool->stop();
}

#endif

}  // namespace
}  // namespace sluice::test::pool_growth_test
