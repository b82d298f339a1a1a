// The retries of kept messages and their limits, without a connection.
#include "client/state/kept_messages.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <random>
#include <set>

namespace sluice::client::detail::kept_messages_test {
namespace {

using namespace std::chrono_literals;
using key = kept_messages::key;
using ending = kept_messages::ending;

enum class result : std::uint8_t { succeeds, fails, rejects };

/// One handler on a receiver that gets a message whenever its prefetch has room.
struct receiver_model {
    std::function<result(key, std::size_t failures, clock_time now)> handler;
    std::uint32_t prefetch = 100;
    key backlog = 100'000;
    clock_time failure_takes{0};
    clock_time success_takes{1};
    kept_messages kept{SIZE_MAX, 5s};

    clock_time now{0};
    std::optional<clock_time> review_due{};
    std::set<key> in_prefetch{};
    std::deque<key> inbox{};
    std::map<key, std::vector<clock_time>> failed_at{};
    key arrived = 0;
    std::size_t succeeded = 0;
    std::size_t rejected = 0;
    int stalls = 0;
    bool is_stalled = false;

    void run_for(clock_time time)
    {
        for (auto const end = now + time; now < end;) {
            if (review_due && *review_due <= now)
                review();
            for (; in_prefetch.size() < prefetch && arrived < backlog; ++arrived) {
                in_prefetch.insert(arrived);
                inbox.push_back(arrived);
            }
            if (inbox.empty())
                now = std::min(end, std::max(now, review_due.value_or(end)));
            else
                try_next();
        }
    }
    void review()
    {
        auto const due = kept.review(prefetch, now);
        for (auto const id : due.exclude) EXPECT_EQ(in_prefetch.erase(id), 1U);
        inbox.insert(inbox.end(), due.retry.begin(), due.retry.end());
        stalls += due.reports_stall ? 1 : 0;
        is_stalled = due.is_stalled;
        review_due = due.next_review;
    }
    void try_next()
    {
        auto const id = inbox.front();
        inbox.pop_front();
        auto const started = now;
        auto const what = handler(id, failed_at[id].size(), now);
        now += what == result::succeeds ? success_takes : failure_takes;
        if (what == result::fails) {
            failed_at[id].push_back(now);
            kept.on_failure(id, 10, started, now);
            review_due = now;
            return;
        }
        ++(what == result::succeeds ? succeeded : rejected);
        in_prefetch.erase(id);
        auto const how = what == result::succeeds ? ending::succeeded : ending::given_up;
        if (kept.is_watching() && kept.on_end(id, how, now))
            review_due = now;
    }
};

auto bad_below(key count)
{
    return [count](key id, std::size_t, clock_time) {
        return id < count ? result::fails : result::succeeds;
    };
}

TEST(KeptMessages, EachPauseDoublesUpToFiveSecondsWhileOthersSucceed)
{
    receiver_model r{.handler = bad_below(1), .prefetch = 2};
    r.run_for(20s);
    auto const& times = r.failed_at.at(0);
    ASSERT_EQ(times.size(), 12U);
    for (std::size_t i = 1; i < times.size(); ++i) {
        auto const pause = std::min<clock_time>(5ms * (1 << i), 5s);
        EXPECT_GE(times[i] - times[i - 1], pause);
        EXPECT_LE(times[i] - times[i - 1], pause + 3ms);
    }
}

TEST(KeptMessages, SlowFailuresLeaveMostOfTheTimeToGoodMessages)
{
    for (auto const bad : {key{30}, key{500}}) {
        receiver_model r{.handler = bad_below(bad), .failure_takes = 100ms, .success_takes = 10ms};
        r.run_for(5min);
        auto const before = r.succeeded;
        r.run_for(1min);
        EXPECT_GE(r.succeeded - before, 4'400U) << bad;
    }
}

TEST(KeptMessages, AnOutageTakesTwentyMessagesASecondUpToTheLimit)
{
    receiver_model r{.handler = bad_below(UINT64_MAX)};
    r.run_for(10s);
    EXPECT_LE(r.arrived, 301U);
    EXPECT_FALSE(r.is_stalled);
    r.run_for(2min);
    EXPECT_EQ(r.arrived, 1'024U);
    EXPECT_EQ(r.stalls, 1);
    EXPECT_TRUE(r.is_stalled);
}

TEST(KeptMessages, ASuccessRestoresTheWholePrefetch)
{
    for (auto const bad : {key{60}, key{99}, key{100}, key{150}}) {
        receiver_model r{.handler = bad_below(bad)};
        r.run_for(4s);
        EXPECT_TRUE(r.in_prefetch.empty() || *r.in_prefetch.begin() >= bad);
        EXPECT_EQ(r.kept.count(), bad);
    }
}

TEST(KeptMessages, WorkResumesWithinFiveSecondsAfterAnyOutage)
{
    std::mt19937 random{test::test_seed()};
    for (int run = 0; run < 30; ++run) {
        auto const over = clock_time{random() % 200'000};
        auto const gives_up = random() % 2 == 0;
        receiver_model r{.handler =
                             [&](key, std::size_t failures, clock_time now) {
                                 auto const failure =
                                     gives_up && failures == 3 ? result::rejects : result::fails;
                                 return now < over ? failure : result::succeeds;
                             },
                         .prefetch = static_cast<std::uint32_t>(1 + random() % 20),
                         .backlog = 1 + random() % 2'000,
                         .failure_takes = clock_time{random() % 3 * 400}};
        r.run_for(over + 5'500ms);
        EXPECT_TRUE(r.succeeded > 0 || r.rejected == r.backlog) << run;
        r.run_for(10s);
        EXPECT_EQ(r.succeeded + r.rejected, r.backlog) << run;
        EXPECT_FALSE(r.is_stalled);
    }
}

TEST(KeptMessages, AHandlerThatGivesUpRejectsOnePrefetchAndFewMoreInAnOutage)
{
    for (auto const prefetch : {1U, 100U}) {
        receiver_model r{
            .handler = [](key, std::size_t failures,
                          clock_time) { return failures == 3 ? result::rejects : result::fails; },
            .prefetch = prefetch};
        r.run_for(1min);
        EXPECT_LE(r.rejected, prefetch + 22);
    }
}

TEST(KeptMessages, InvalidMessagesInAnOutageDoNotSpeedUpTheRejectionOfGoodOnes)
{
    std::mt19937 random{test::test_seed()};
    for (int run = 0; run < 30; ++run) {
        auto const one_in = 2 + random() % 100;
        auto const tries = 1 + random() % 20;
        std::size_t good_rejected = 0;
        receiver_model r{.handler = [&](key id, std::size_t failures, clock_time) {
            if (id % one_in == 0)
                return result::rejects;
            good_rejected += failures == tries ? 1 : 0;
            return failures == tries ? result::rejects : result::fails;
        }};
        r.run_for(90s);
        EXPECT_LE(good_rejected, r.prefetch + 30) << one_in << ' ' << tries;
    }
}

TEST(KeptMessages, InvalidMessagesBehindAFullPrefetchOfFailingOnesAreNotDelayed)
{
    receiver_model r{
        .handler = [](key id, std::size_t,
                      clock_time) { return id < 100 ? result::fails : result::rejects; },
        .backlog = 5'000};
    r.run_for(1s);
    EXPECT_EQ(r.rejected, 4'900U);
}

TEST(KeptMessages, MessagesFlowUntilAStallIsReportedWithinTheLimits)
{
    std::mt19937 random{test::test_seed()};
    for (int run = 0; run < 30; ++run) {
        auto const prefetch = static_cast<std::uint32_t>(1 + random() % 50);
        std::size_t const messages_max = 1 + random() % 1'500;
        auto const one_in = 1 + random() % 4;
        receiver_model r{.handler =
                             [&](key id, std::size_t, clock_time) {
                                 return id % one_in == 0 ? result::fails : result::succeeds;
                             },
                         .prefetch = prefetch,
                         .kept = kept_messages{10 * messages_max, 5s}};
        r.run_for(1min);
        auto const limit = prefetch == 1 ? 1 : std::min<std::size_t>(messages_max, 1'024);
        ASSERT_EQ(r.stalls, 1);
        ASSERT_GE(r.arrived - r.succeeded, limit);
        ASSERT_LT(r.arrived - r.succeeded, limit + prefetch);
    }
}

}  // namespace
}  // namespace sluice::client::detail::kept_messages_test
