// The scheduler itself, on small programs with known faults.
#include "schedules/scheduler.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <future>
#include <mutex>
#include <string>
#include <thread>

namespace sluice::test::schedules::scheduler_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

std::string first_fault(std::function<std::string()> const& program)
{
    for (std::uint64_t seed = 0; seed < 300; ++seed)
        if (auto const result = run_schedule(seed, program); !result.faults.empty())
            return result.faults;
    return {};
}

TEST(Scheduler, ReportsADeadlockWithWhatEachThreadWaitsFor)
{
    auto const fault = first_fault([] {
        std::mutex a;
        std::mutex b;
        std::jthread const other{[&] {
            describe_thread("b, then a");
            std::lock_guard const first{b};
            std::lock_guard const second{a};
        }};
        std::lock_guard const first{a};
        std::lock_guard const second{b};
        return "";
    });
    EXPECT_THAT(fault, HasSubstr("no thread can run"));
    EXPECT_THAT(fault, HasSubstr("thread 1 waits for a mutex: b, then a"));
}

TEST(Scheduler, FindsALostNotification)
{
    auto const fault = first_fault([] {
        std::mutex mutex;
        std::condition_variable changed;
        std::jthread const other{[&] { changed.notify_one(); }};
        std::unique_lock lock{mutex};
        changed.wait(lock);
        return "";
    });
    EXPECT_THAT(fault, HasSubstr("thread 0 waits for a condition variable"));
}

TEST(Scheduler, SleepsAndTimesOutInVirtualTime)
{
    auto const fault = first_fault([] {
        auto const start = std::chrono::steady_clock::now();
        auto const slow = std::async(std::launch::async, [] { std::this_thread::sleep_for(300s); });
        if (slow.wait_for(200s) != std::future_status::timeout)
            return "the wait did not time out";
        slow.wait();
        auto const elapsed = std::chrono::steady_clock::now() - start;
        return elapsed >= 300s && elapsed < 301s ? "" : "the clock is wrong";
    });
    EXPECT_EQ(fault, "");
}

TEST(Scheduler, ReportsAThreadThatOutlivesTheProgram)
{
    auto const fault = first_fault([] {
        std::thread{[] {
            while (true) std::this_thread::sleep_for(10s);
        }}.detach();
        return "";
    });
    EXPECT_THAT(fault, HasSubstr("only timers have run"));
    EXPECT_THAT(fault, HasSubstr("thread 0 waits for thread 1"));
}

}  // namespace
}  // namespace sluice::test::schedules::scheduler_test
