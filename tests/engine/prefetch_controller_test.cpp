// The bounds that the adaptive prefetch keeps. proptests/engine/prefetch.cpp judges the rates it
// reaches.
#include <sluice/engine/prefetch_controller.hpp>

#include <gmock/gmock.h>

namespace sluice::test::prefetch_controller_test {
namespace {

using namespace std::chrono_literals;
using engine::prefetch_controller;
using testing::AllOf;
using testing::Ge;
using testing::Gt;
using testing::Le;
using testing::Lt;

/// The window for an application that takes `need` messages in one round trip.
auto is_about_twice(std::uint32_t need) { return AllOf(Ge(need * 3 / 2), Le(need * 3)); }

/// A round trip of 1 ms, messages of 100 bytes, and an application that never waits. It needs 100
/// messages in a round trip.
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
    EXPECT_THAT(controller.message_size(), AllOf(Gt(100u), Le(180u))) << "of 100 and 260 bytes";
}

TEST(PrefetchController, AveragesTheTimeFromAGrantToItsMessage)
{
    prefetch_controller controller;
    controller.restart(1000us);
    controller.update({.waiting = true});
    controller.update({.now = 400us, .arrived = 1, .waiting = true});
    auto const estimate = controller.round_trip();
    EXPECT_THAT(estimate, AllOf(Gt(400us), Lt(1000us)));
    EXPECT_EQ(controller.credit_wait(), 400us);
    controller.update({.now = 9400us, .arrived = 2});  // The queue was empty.
    EXPECT_EQ(controller.round_trip(), estimate);
    EXPECT_EQ(controller.credit_wait(), 400us + estimate);
    EXPECT_THAT(controller.credit_cycle(), AllOf(Gt(estimate), Le(9000us)));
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
    EXPECT_THAT(steady_receiver{}.controller.window(), is_about_twice(100));
    EXPECT_EQ(steady_receiver{{.messages_max = 50}}.controller.window(), 50u);
    EXPECT_EQ(steady_receiver{{.bytes_max = 1000}}.controller.window(), 10u);
}

TEST(PrefetchController, ShrinksAfterTwoSlowPeriodsOnceItsGrowthHasSettled)
{
    steady_receiver it;
    auto const grown = it.controller.window();
    it.take(2, 1000us);
    EXPECT_EQ(it.controller.window(), grown);
    it.take(1, 1000us);
    EXPECT_THAT(it.controller.window(), is_about_twice(1));
    it.take(2, 100ms);
    EXPECT_EQ(it.controller.window(), 0u);
}

TEST(PrefetchController, ShrinksOnRequestButNeitherGrowsNorStops)
{
    steady_receiver it;
    it.take(99, 10us);
    it.controller.shrink_to(10);
    auto const shrunk = it.controller.window();
    EXPECT_THAT(shrunk, is_about_twice(10));
    it.controller.shrink_to(1000);
    EXPECT_EQ(it.controller.window(), shrunk);
    it.controller.shrink_to(0);
    EXPECT_EQ(it.controller.window(), 1u);
    it.take(101, 10us);  // The period that was in progress does not count.
    EXPECT_EQ(it.controller.window(), 1u);
}

TEST(PrefetchController, RenewsCreditInLargeStepsAndLeavesRoomForWhatIsQueued)
{
    steady_receiver it;
    auto const window = it.controller.window();
    EXPECT_EQ(it.grant_at(window * 3 / 4), std::nullopt);
    EXPECT_EQ(it.grant_at(100), window) << "less credit would not cover a round trip";
    EXPECT_EQ(it.grant_at(0, 23), window - 23);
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
    std::vector<unsigned> waits;
    for (int trial = 0; trial < 8; ++trial) {
        waits.push_back(it.until_trial_is(true));
        EXPECT_LE(it.until_trial_is(false), 64U) << "a useless trial is short";
    }
    EXPECT_GT(waits[1], waits[0] * 3 / 2);
    EXPECT_GT(waits.back(), waits[0] * 4);
    EXPECT_THAT(waits, testing::Each(Lt(300U))) << "a later backlog gets its trial soon";
}

TEST(PrefetchController, UndoesATrialAtARestartAndAtARequestToShrink)
{
    light_traffic it;
    auto const first_wait = it.until_trial_is(true);
    it.controller.shrink_to(100);
    EXPECT_EQ(it.controller.window(), 1U);
    EXPECT_GT(it.until_trial_is(true), first_wait * 3 / 2) << "that trial has failed";
    it.controller.restart();
    EXPECT_LT(it.controller.window(), 8U);
    EXPECT_LT(it.until_trial_is(true), first_wait * 3 / 2);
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
    EXPECT_THAT(controller.window(), AllOf(Ge(20U), Le(100U))) << "ten jobs justify no more";
}

}  // namespace
}  // namespace sluice::test::prefetch_controller_test
