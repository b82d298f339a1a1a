// The pauses of a dispatcher's consumers, and its records of messages that are back at the peer.
#include "dispatch/failure_backoff.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <random>

namespace sluice::test::failure_backoff_test {
namespace {

using namespace std::chrono_literals;
using dispatch::detail::failure_backoff;
using dispatch::detail::retry_share;
using dispatch::detail::time_point;
using std::chrono::milliseconds;

constexpr time_point start{1h};

/// Lets the only pause pass. @returns its length
milliseconds pass_pause(failure_backoff& backoff, time_point& now)
{
    auto const began = std::exchange(now, backoff.next_due());
    EXPECT_FALSE(backoff.take_due(now - 1ms));
    EXPECT_TRUE(backoff.take_due(now));
    return std::chrono::floor<milliseconds>(now - began);
}

TEST(FailureBackoff, DoublesWithAMessagesFailuresWhateverSucceedsInBetween)
{
    failure_backoff backoff{50ms};
    auto now = start;
    std::uint64_t tries = 0;
    for (auto const pause : {10ms, 20ms, 40ms, 50ms, 50ms}) {
        backoff.on_success(1, now);
        backoff.on_failure({.of = 1, .tries = ++tries}, now);
        EXPECT_EQ(pass_pause(backoff, now), pause);
    }
    backoff.on_success(1, now);
    backoff.on_failure({.of = 1}, now);
    EXPECT_EQ(pass_pause(backoff, now), 10ms);
}

TEST(FailureBackoff, AlsoDoublesWhileOneMessageAfterAnotherFails)
{
    failure_backoff backoff{5s};
    auto now = start;
    for (auto const pause : {10ms, 20ms, 40ms}) {
        backoff.on_failure({.of = 1}, now);
        EXPECT_EQ(pass_pause(backoff, now), pause);
    }
}

TEST(FailureBackoff, OfAnOvertakenMessageDoesNotDelayTheOthers)
{
    failure_backoff backoff{5s};
    auto now = start;
    backoff.on_failure({.of = 1, .tries = 50, .is_overtaken = true, .cost = 1min}, now);
    EXPECT_EQ(pass_pause(backoff, now), 10ms);
}

TEST(FailureBackoff, LetsABatchOfAnyLengthCommitBesideAMessageThatAlwaysFails)
{
    for (auto const batch : {100ms, 2'000ms, 6'000ms, 60'000ms})
        for (auto const failing_call : {0ms, 30'000ms}) {
            failure_backoff backoff{5s};
            milliseconds at_risk{};
            milliseconds committed{};
            std::uint64_t tries = 0;
            for (auto now = start; now < start + 1h;) {
                if (tries == 0 || backoff.take_due(now)) {
                    now += failing_call;
                    auto const cost = failing_call + std::exchange(at_risk, {});
                    backoff.on_failure({.of = 1, .tries = ++tries, .cost = cost}, now);
                }
                backoff.on_success(2, now += 100ms);
                if ((at_risk += 100ms) >= batch)
                    committed += std::exchange(at_risk, {});
            }
            EXPECT_GT(committed, 27min) << batch.count() << ", " << failing_call.count();
        }
}

TEST(FailureBackoff, EndsWithinTheLongestPauseAfterAnyCall)
{
    std::minstd_rand draw{1};
    failure_backoff backoff{5s};
    auto now = start;
    for (std::uint64_t call = 1; call < 10'000; ++call) {
        auto const took = milliseconds{1 << (draw() % 18)};
        auto const id = draw() % 4;
        now += took;
        if (!backoff.is_paused(id) && draw() % 2 == 0)
            backoff.on_failure({.of = id, .tries = 1 + draw() % call, .cost = took}, now);
        else
            backoff.on_success(4, now);
        auto idle = backoff;
        while (idle.take_due(now + 5s)) {}
        ASSERT_FALSE(idle.any_paused()) << call;
        while (backoff.take_due(now)) {}
    }
}

TEST(RetryShare, FailedRetriesTakeAQuarterOfTheTimeWhileOthersSucceed)
{
    std::mt19937 random{test::test_seed()};
    for (auto const longest : {10U, 1'000U, 60'000U}) {
        retry_share share{5s};
        milliseconds now{};
        milliseconds spent{};
        for (int i = 0; i < 1'000; ++i) {
            auto const started = now = std::max(now, share.next_retry());
            ASSERT_LE(4 * spent, now + retry_share::burst);
            now += milliseconds{random() % longest};
            spent += now - started;
            share.on_failure(started, now);
            share.on_success(now);
        }
    }
}

TEST(RetryShare, AnOutageDelaysNoRetryBeyondTheLongestPauseAndLeavesNoDebt)
{
    retry_share share{5s};
    milliseconds now{};
    for (int i = 0; i < 100; ++i) {
        share.on_failure(now, now + 30s);
        now += 30s;
        ASSERT_LE(share.next_retry(), now + 5s);
        now = share.next_retry();
    }
    share.on_success(now);
    EXPECT_LE(share.next_retry(), now);
}

}  // namespace
}  // namespace sluice::test::failure_backoff_test
