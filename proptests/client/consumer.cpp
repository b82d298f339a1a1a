// The promises of a consumer, for generated options, brokers, messages and faults.
#include "client/consumer_scenarios.hpp"

#include <gtest/gtest.h>

namespace sluice::test::consumer_world {
namespace {

TEST(ConsumerPromise, AnOutageCostsNoGoodMessage)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        add_jobs(s, below(4));
        add_outages(s, 1 + below(2));
        auto const seen = play(s);
        RC_ASSERT(count_good(s, seen, was_given_back) == 0u);
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a good message is retried", count_good(s, seen, was_retried) > 0);
    });
}

/// The limit leaves one delivery for each reconnect or restart.
TEST(ConsumerPromise, NoPatternOfOutagesCostsAGoodMessage)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.ordered_groups = one_in(4);
        add_jobs(s, s.ordered_groups ? 0 : below(4));
        for (auto& j : s.jobs) j.fails = one_in(10) ? any_of({1u, 4u}) : 0;
        add_outages(s, below(4));
        s.partial_outages = std::exchange(s.outages, {});
        add_outages(s, below(7));
        for (auto count = below(3); count > 0; --count)
            s.restarts.push_back(any_time(5 * cycle_of(s)));
        s.delivery_limit = static_cast<std::uint32_t>(1 + s.reconnects.size() + s.restarts.size());
        auto const seen = play(s);
        RC_ASSERT(std::ranges::none_of(seen.jobs, was_given_back));
        RC_ASSERT(std::ranges::none_of(seen.jobs, &job_record::dead_lettered));
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a good message is retried", count_good(s, seen, was_retried) > 0);
    });
}

TEST(ConsumerPromise, WithoutKeepFailedEachBadMessageReachesTheDeliveryLimit)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.keep_failed = false;
        s.reconnects.clear();
        s.delivery_limit = any_of({1u, 3u});
        add_jobs(s, below(30));
        auto const seen = world{s}.run(1h, [](observations const&) { return false; });
        for (std::size_t n = 0; n < s.jobs.size(); ++n) {
            RC_ASSERT(seen.jobs[n].dead_lettered == s.jobs[n].is_bad);
            RC_ASSERT(seen.jobs[n].given_back == (s.jobs[n].is_bad ? s.delivery_limit : 0));
        }
        met.met("a message is returned", std::ranges::any_of(seen.jobs, was_given_back));
    });
}

TEST(ConsumerPromise, RollbacksInAnOutageStayWithinTheDeliveryLimit)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.keep_failed = one_in(3);
        s.rolls_back = true;
        // Otherwise a message can arrive where its earlier tries are unknown.
        s.shows_count |= s.consumers > 1 || (s.rules.workers > 1 && !s.reconnects.empty());
        s.delivery_limit = 10 + static_cast<std::uint32_t>(s.reconnects.size());
        s.delivery_limit +=
            static_cast<std::uint32_t>(s.consumers - 1);  // for the first try of each
        add_jobs(s, 0);
        add_outages(s, 1);
        auto const seen = play(s);
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a good message is retried", count_good(s, seen, was_retried) > 0);
    });
}

TEST(ConsumerPromise, AFailedMessageOfAStreamIsNeverPassed)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.keep_failed = one_in(3);
        s.is_stream = true;
        s.consumers = 1;
        s.delivery_limit = 0;
        add_jobs(s, below(2));
        add_outages(s, below(4));
        auto const seen = play(s);
        RC_ASSERT(seen.passed_in_stream == 0u);
        RC_ASSERT(std::ranges::none_of(seen.jobs, was_given_back));
        for (std::size_t n = 0; n < s.jobs.size() && !s.jobs[n].is_bad; ++n)
            RC_ASSERT(seen.jobs[n].done);
        met.met("a message is retried", std::ranges::any_of(seen.jobs, was_retried));
    });
}

TEST(ConsumerPromise, BadMessagesDoNotStopGoodOnes)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        add_jobs(s, s.rules.held_max - 1);
        add_outages(s, below(2));
        auto const seen = play(s);
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a good message follows a bad one",
                !std::ranges::is_sorted(s.jobs, {}, &job::is_bad));
    });
}

TEST(ConsumerPromise, AMessageIsRejectedAfterExactlyItsOwnAttempts)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.keep_failed = one_in(3);
        s.rules.attempts_max = any_of({1u, 3u, 10u, 15u});
        s.consumers = 1;
        s.delivery_limit = 0;
        s.reconnects.clear();
        s.rolls_back = s.has_ids && one_in(3);
        add_jobs(s, 30);
        if (one_in(2))
            for (auto& j : s.jobs) j.content = 0;
        auto const seen = world{s}.run(24h, [](observations const&) { return false; });
        for (std::size_t n = 0; n < s.jobs.size(); ++n) {
            RC_ASSERT(seen.jobs[n].rejected == s.jobs[n].is_bad);
            RC_ASSERT(seen.jobs[n].tries == (s.jobs[n].is_bad ? s.rules.attempts_max : 1));
        }
        met.met("a message is rejected", std::ranges::any_of(seen.jobs, &job_record::rejected));
    });
}

TEST(ConsumerPromise, AGroupRunsOneAtATimeAndInOrder)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.keep_failed = one_in(3);
        s.ordered_groups = true;
        s.rules.attempts_max = any_of({0u, 0u, 3u});
        s.consumers = 1;  // A broker gives a group to one consumer.
        s.rolls_back = s.rules.held_max > 100 && one_in(3);
        s.delivery_limit = 0;
        auto const bad_max = s.rolls_back ? 0 : below(3);
        add_jobs(s, bad_max);
        add_outages(s, below(3));
        auto const seen = play(s);
        // A consumer at its limit cannot reach the message that it has returned.
        RC_ASSERT(seen.passed_in_group == 0u || (!s.rules.keep_failed && seen.was_full));
        if (bad_max == 0 || s.rules.attempts_max != 0)
            RC_ASSERT(count_good(s, seen, is_pending) == 0u);
        met.met("a message is retried", std::ranges::any_of(seen.jobs, was_retried));
    });
}

TEST(ConsumerPromise, OneWorkerKeepsTheOrderAcrossRetries)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules = {.probe_interval = s.rules.probe_interval, .keep_failed = one_in(3)};
        s.ordered_groups = one_in(2);
        s.consumers = 1;
        s.returns_to_tail = false;
        s.delivery_limit = 0;
        for (auto& pause : s.pauses) pause.to = std::min(pause.to, pause.from + 5s);
        add_jobs(s, 0);
        auto const every = any_of({1u, 3u, 20u});
        for (auto& j : s.jobs) j.fails = one_in(every) ? any_of({1u, 3u}) : 0;
        auto const seen = play(s);
        RC_ASSERT(seen.passed == 0u);
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a good message is retried", count_good(s, seen, was_retried) > 0);
    });
}

TEST(ConsumerPromise, APrefetchOfOneKeepsTheOrderAcrossRollbacks)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules = {.probe_interval = s.rules.probe_interval, .prefetches_one = true};
        s.consumers = s.fixed_window = 1;
        s.rolls_back = s.has_ids = true;
        s.returns_to_tail = false;
        s.delivery_limit = 0;
        s.reconnects.clear();
        add_jobs(s, 0);
        auto const every = any_of({1u, 3u, 20u});
        for (auto& j : s.jobs) {
            j.fails = one_in(every) ? any_of({1u, 3u, 7u}) : 0;
            j.delivered_before = one_in(4) ? 1 : 0;
        }
        auto const seen = play(s);
        RC_ASSERT(seen.passed == 0u);
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a good message is retried", count_good(s, seen, was_retried) > 0);
    });
}

TEST(ConsumerPromise, ARollbackThatDoesNotComeBackStopsNoOtherMessage)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.workers = 1;
        s.rules.prefetches_one = one_in(2);
        s.rolls_back = true;
        s.reconnects.clear();
        s.delivery_limit = 1;
        add_jobs(s, 30);
        auto const seen = play(s);
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a rollback does not come back",
                std::ranges::any_of(seen.jobs, &job_record::dead_lettered));
    });
}

TEST(ConsumerPromise, HeldMessagesAreBoundedInNumberAndBytes)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.keep_failed = one_in(3);
        s.rules.held_bytes_max = any_of({1u, 3'000u, 10'000u});
        s.ordered_groups = one_in(2);
        add_jobs(s, below(12));
        add_outages(s, below(3));
        auto const seen = play(s);
        constexpr std::size_t size_max = 1'000;
        RC_ASSERT(seen.taken_most < s.rules.held_max + s.rules.workers);
        RC_ASSERT(seen.taken_bytes_most
                  <= std::max(s.rules.held_bytes_max, size_max) + s.rules.workers * size_max);
        RC_ASSERT(!s.rules.keep_failed || std::ranges::none_of(seen.jobs, was_given_back));
        met.met("a limit is reached", seen.was_full);
    });
}

TEST(ConsumerDefaults, LetGoodMessagesPassAThousandBadOnes)
{
    scenario s;
    for (std::size_t n = 0; n < 1'200; ++n) s.jobs.push_back({.is_bad = n < 1'000, .content = n});
    auto const seen =
        world{s}.run(90min, [](observations const& now) { return now.jobs.back().done; });
    EXPECT_EQ(count_good(s, seen, is_undone), 0u);
}

TEST(ConsumerDefaults, TakeFewMessagesInSearchOfRollbacksThatGoElsewhere)
{
    scenario s{.fixed_window = 10, .rolls_back = true, .has_ids = true, .delivery_limit = 1};
    for (std::size_t n = 0; n < 600; ++n) s.jobs.push_back({.is_bad = n % 2 == 0});
    auto const seen = world{s}.run(10s, [](observations const&) { return false; });
    EXPECT_EQ(count_good(s, seen, is_undone), 0u);
    EXPECT_LE(seen.taken_most, 20u);
}

/// The waits before the next eight tries of a lone message that always fails.
std::vector<long> pauses(client::detail::custody after_a_try, bool return_is_counted = true)
{
    retry_queue queue{{}};
    client::detail::message_identity same{.fingerprint = 1, .has_id = true};
    std::vector<long> waits;
    auto now = 0ms;
    for (int tries = 0; tries <= 8; ++tries) {
        auto const failed_at = now;
        auto step = queue.next(now);
        if (tries == 0 || after_a_try == client::detail::custody::released)
            step = queue.on_arrival({.identity = same}, now);
        while (step.what != retry_queue::action::run) step = queue.next(now = queue.deadline(now));
        if (tries > 0)
            waits.push_back(static_cast<long>((now - failed_at).count()));
        queue.on_failure(step.message, same, after_a_try, now);
        same.came_before = true;
        same.return_was_counted = return_is_counted;
    }
    return waits;
}

TEST(ConsumerDefaults, DoubleThePauseOfARetryAndQuadrupleThatOfAReturn)
{
    using client::detail::custody;
    EXPECT_EQ(pauses(custody::here),
              (std::vector<long>{50, 100, 200, 400, 800, 1'600, 3'200, 5'000}));
    EXPECT_EQ(pauses(custody::released),
              (std::vector<long>{50, 200, 800, 3'200, 12'800, 51'200, 204'800, 600'000}));
    EXPECT_EQ(pauses(custody::released, false),
              (std::vector<long>{50, 200, 800, 3'200, 5'000, 5'000, 5'000, 5'000}));
}

TEST(ConsumerWithoutKeepFailed, LetsTheBrokerDeadLetterMorePoisonThanCanBeHeld)
{
    for (auto const every : {10u, 2u}) {
        scenario s{.rules = {.workers = 8, .keep_failed = false, .held_max = 128},
                   .has_ids = true,
                   .delivery_limit = 3};
        for (std::size_t n = 0; n < std::size_t{300} * every; ++n)
            s.jobs.push_back({.is_bad = n % every == 0});
        auto const seen = world{s}.run(30min, [](observations const&) { return false; });
        EXPECT_EQ(count_good(s, seen, is_undone), 0u) << every;
    }
}

std::ptrdiff_t rejected_in_an_outage(std::uint32_t attempts_max, clock_time probe_interval,
                                     std::uint32_t delivered_before = 0)
{
    scenario const s{
        .rules = {.workers = 8, .probe_interval = probe_interval, .attempts_max = attempts_max},
        .shows_count = true,
        .has_ids = true,
        .jobs = std::vector<job>(3'000, {.delivered_before = delivered_before}),
        .outages = {{0s, 1min}}};
    auto const seen = world{s}.run(1min, [](observations const&) { return false; });
    EXPECT_EQ(count_good(s, seen, is_pending), 0u);
    return std::ranges::count(seen.jobs, true, &job_record::rejected);
}

TEST(ConsumerDefaults, RejectNoMoreInAnOutageOfAMinuteThanTheGuideSays)
{
    EXPECT_LE(rejected_in_an_outage(1, 50ms), 1'300);
    EXPECT_LE(rejected_in_an_outage(3, 50ms), 460);
    EXPECT_LE(rejected_in_an_outage(5, 50ms), 90);
    EXPECT_EQ(rejected_in_an_outage(10, 50ms), 0);
    EXPECT_LE(rejected_in_an_outage(1, 1s), 135);
    EXPECT_EQ(rejected_in_an_outage(3, 1s), 0);
    EXPECT_LE(rejected_in_an_outage(3, 50ms, 1), 1'300);
    EXPECT_EQ(rejected_in_an_outage(10, 50ms, 1), 0);
}

TEST(ConsumerDefaults, BrakeAHandlerThatModifiesButNotOneThatReleases)
{
    using client::detail::custody;
    auto const taken_at_once = [](custody where) {
        retry_queue queue{{}};
        std::uint64_t taken = 0;
        while (taken < 1'000 && queue.next(0s).what == retry_queue::action::take)
            queue.on_failure(queue.on_arrival({}, 0s).message, {.fingerprint = ++taken}, where, 0s);
        return taken;
    };
    EXPECT_EQ(taken_at_once(custody::modified), 65u);
    EXPECT_EQ(taken_at_once(custody::released), 1'000u);
}

TEST(ConsumerDefaults, RejectBadMessagesPromptlyIfGoodOnesHavePassedThem)
{
    scenario s{.rules = {.workers = 8, .attempts_max = 5}, .has_ids = true};
    for (std::size_t n = 0; n < 2'000; ++n) s.jobs.push_back({.is_bad = n % 10 == 5});
    auto const seen = world{s}.run(1s, [](observations const&) { return false; });
    EXPECT_TRUE(std::ranges::none_of(seen.jobs, is_pending));
}

TEST(ConsumerPromise, FewMessagesWaitUnseenForTheirGroup)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        scenario s{.rules = {.workers = any_of({2u, 4u, 8u}), .ramps = one_in(2)},
                   .fixed_window = any_of({0u, 100u}),
                   .round_trip = any_of({1ms, 60ms})};
        auto const groups = any_of({1u, 2u, 3u, 50u});
        auto const run = any_of({1u, 20u, 200u});
        for (std::size_t n = 0; n < 300; ++n)
            s.jobs.push_back({.group = 1 + n / run % groups, .content = n, .takes = 10ms});
        auto const handled = 1 + below(300);
        auto const seen = world{s}.run(10s, [&](observations const& now) {
            return count_good(s, now, is_undone) <= 300 - handled;
        });
        RC_ASSERT(count_good(s, seen, is_undone) <= 300 - handled);
        auto const workers = s.rules.workers;
        RC_ASSERT(seen.taken_most <= 17 * workers);
        RC_ASSERT(!s.rules.ramps || seen.taken_most <= handled + 2 * workers + 1);
        met.met("the limit is reached", seen.taken_most > 16 * workers);
    });
}

/// The redelivery is behind the prefetch, which a consumer at its limit would never take.
TEST(ConsumerDefaults, KeepTheOrderOfALongGroupThroughRollbacksAtTheLimit)
{
    for (auto const window : {0u, 100u}) {
        scenario s{.rules = {.workers = 4}, .fixed_window = window, .rolls_back = true};
        for (std::size_t n = 0; n < 2'500; ++n) s.jobs.push_back({.group = 1, .content = n});
        s.jobs.front().fails = 7;
        auto const seen = world{s}.run(5min, [](observations const&) { return false; });
        EXPECT_EQ(seen.passed_in_group, 0u);
        EXPECT_EQ(count_good(s, seen, is_undone), 0u);
        EXPECT_TRUE(window == 0 || seen.taken_most <= 1'024u + 8 * window) << seen.taken_most;
    }
}

}  // namespace
}  // namespace sluice::test::consumer_world
