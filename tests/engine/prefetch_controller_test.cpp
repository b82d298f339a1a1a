// The arithmetic of the adaptive prefetch. proptests/engine/prefetch.cpp judges the rates it
// reaches.
#include <sluice/engine/prefetch_controller.hpp>

#include <gtest/gtest.h>

namespace sluice::test::prefetch_controller_test {
namespace {

using namespace std::chrono_literals;
using engine::prefetch_controller;

/// A round trip of 1 ms, messages of 100 bytes, and an application that never waits.
struct steady_receiver {
    explicit steady_receiver(engine::prefetch_limits limits = {}) : controller{limits}
    {
        controller.restart(1000us);
        take(102, 10us);  // The first two begin a period of 1 ms.
    }
    void take(int messages, std::chrono::microseconds each)
    {
        for (auto i = 0; i < messages; ++i) {
            seen.now += each;
            ++seen.arrived;
            seen.arrived_bytes += 100;
            controller.update(seen);
        }
    }
    std::optional<std::uint32_t> grant_at(std::uint32_t credit, std::uint32_t queued = 0)
    {
        auto now = seen;
        now.credit = credit;
        now.queued = queued;
        now.queued_bytes = std::size_t{100} * queued;
        return controller.update(now);
    }

    prefetch_controller controller;
    engine::prefetch_observation seen{.credit = 1000};
};

TEST(PrefetchController, AsksForOneMessageAndThenForOneForEachWorkerThatWaits)
{
    prefetch_controller controller;
    EXPECT_EQ(controller.update({}), std::nullopt);
    EXPECT_EQ(controller.update({.waiting = true, .waiters = 3}), 1u);
    EXPECT_EQ(
        controller.update(
            {.now = 400us, .arrived = 1, .arrived_bytes = 100, .waiting = true, .waiters = 2}),
        2u);
    EXPECT_EQ(controller.workers(), 3u);
    EXPECT_EQ(controller.round_trip(), 400us);
    EXPECT_EQ(controller.message_size(), 100u);
    controller.update({.now = 800us, .arrived = 2, .arrived_bytes = 360});
    EXPECT_EQ(controller.message_size(), 110u);
}

TEST(PrefetchController, AveragesTheTimeFromAGrantToItsMessage)
{
    prefetch_controller controller;
    controller.restart(1000us);
    controller.update({.waiting = true});
    controller.update({.now = 400us, .arrived = 1, .waiting = true});
    EXPECT_EQ(controller.round_trip(), 850us);
    EXPECT_EQ(controller.credit_wait(), 400us);
    controller.update({.now = 9400us, .arrived = 2});  // The queue was empty.
    EXPECT_EQ(controller.round_trip(), 850us);
    EXPECT_EQ(controller.credit_wait(), 400us + 850us);
    EXPECT_EQ(controller.credit_cycle(), 2887us);
    controller.restart(2000us);
    EXPECT_EQ(controller.credit_cycle(), 2000us);
}

TEST(PrefetchController, MeasuresNoRoundTripAcrossADrainOrARestart)
{
    for (auto const drains : {false, true}) {
        prefetch_controller controller;
        controller.restart(1000us);
        controller.update({.waiting = true});
        drains ? controller.on_drain() : controller.restart();
        controller.update({.now = 400us, .credit = 1});
        controller.update({.now = 400us, .arrived = 1});
        EXPECT_EQ(controller.round_trip(), 1000us);
    }
}

TEST(PrefetchController, GrowsToAboutTwiceTheNeedWithinItsLimits)
{
    EXPECT_EQ(steady_receiver{}.controller.window(), 223u);
    EXPECT_EQ(steady_receiver{{.messages_max = 50}}.controller.window(), 50u);
    EXPECT_EQ(steady_receiver{{.bytes_max = 1000}}.controller.window(), 10u);
}

TEST(PrefetchController, ShrinksAfterTwoSlowPeriodsOnceItsGrowthHasSettled)
{
    steady_receiver it;
    it.take(2, 1000us);
    EXPECT_EQ(it.controller.window(), 223u);
    it.take(1, 1000us);
    EXPECT_EQ(it.controller.window(), 3u);
    it.take(2, 100ms);
    EXPECT_EQ(it.controller.window(), 0u);
}

TEST(PrefetchController, ShrinksOnRequestButNeitherGrowsNorStops)
{
    steady_receiver it;
    it.take(99, 10us);
    for (auto const& [need, window] : {std::pair{10.0, 23u}, {1000.0, 23u}, {0.0, 1u}}) {
        it.controller.shrink_to(need);
        EXPECT_EQ(it.controller.window(), window) << need;
    }
    it.take(101, 10us);  // The period that was in progress does not count.
    EXPECT_EQ(it.controller.window(), 1u);
}

TEST(PrefetchController, RenewsCreditInLargeStepsAndLeavesRoomForWhatIsQueued)
{
    steady_receiver it;
    EXPECT_EQ(it.grant_at(140), std::nullopt);
    EXPECT_EQ(it.grant_at(139), 223u);
    EXPECT_EQ(it.grant_at(0, 23), 200u);
}

TEST(PrefetchController, TakesCreditBackOnlyIfItWouldExceedTheBytesTwiceOver)
{
    steady_receiver it{{.bytes_max = 1000}};
    EXPECT_EQ(it.grant_at(20), std::nullopt);
    EXPECT_EQ(it.grant_at(21), 10u);
}

/// A message comes every 10 ms, and its job takes no time. A larger window cannot help.
struct light_traffic {
    light_traffic() { controller.restart(100us); }
    void take_one()
    {
        seen.waiting = true;
        seen.credit = controller.update(seen).value_or(seen.credit);
        seen.now += 10ms;
        ++seen.arrived;
        --seen.credit;
        seen.waiting = false;
        seen.credit = controller.update(seen).value_or(seen.credit);
    }
    /// @returns the number of messages until a trial has begun, or has ended; at most 1,000
    unsigned until_trial_is(bool running)
    {
        unsigned count = 0;
        for (; count < 1000 && (controller.window() >= 8) != running; ++count) take_one();
        return count;
    }

    prefetch_controller controller;
    engine::prefetch_observation seen;
};

TEST(PrefetchController, UndoesATrialThatDoesNotHelpAndWaitsLongerForTheNext)
{
    light_traffic it;
    for (auto const messages : {32U, 64U, 128U, 256U, 256U}) {
        EXPECT_NEAR(it.until_trial_is(true), messages, 8);
        EXPECT_LE(it.until_trial_is(false), 48U);
    }
}

TEST(PrefetchController, UndoesATrialAtARestartAndAtARequestToShrink)
{
    light_traffic it;
    it.until_trial_is(true);
    it.controller.shrink_to(100);
    EXPECT_EQ(it.controller.window(), 1U);
    EXPECT_NEAR(it.until_trial_is(true), 64, 8) << "that trial has failed";
    it.controller.restart();
    EXPECT_LT(it.controller.window(), 8U);
    EXPECT_NEAR(it.until_trial_is(true), 32, 8);
}

TEST(PrefetchController, GrowsAtOnceIfItsWindowIsDoneWithinOneRoundTrip)
{
    prefetch_controller controller{{.messages_min = 10}};
    engine::prefetch_observation seen{.waiting = true};
    controller.update(seen);
    seen.waiting = false;
    seen.now = 60ms;
    seen.arrived = 10;
    for (seen.queued = 10; seen.queued > 0; --seen.queued, seen.now += 10us)
        controller.update(seen);
    EXPECT_EQ(controller.window(), 10U);
    seen.waiting = true;
    controller.update(seen);
    EXPECT_EQ(controller.window(), 72U);
}

}  // namespace
}  // namespace sluice::test::prefetch_controller_test
