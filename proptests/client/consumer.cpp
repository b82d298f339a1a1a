// The promises of a consumer, for generated options, brokers, messages and faults.
#include "client/consumer_world.hpp"
#include "support/hard_cases.hpp"

#include <gtest/gtest.h>

#include <random>

namespace sluice::test::consumer_world {
namespace {

std::size_t below(std::size_t end)
{
    return *rc::gen::resize(100, rc::gen::inRange<std::size_t>(0, end));
}
bool one_in(std::size_t cases) { return below(cases) == cases - 1; }
template <class T>
T any_of(std::initializer_list<T> values)
{
    return values.begin()[below(values.size())];
}
clock_time any_time(clock_time most)
{
    return clock_time{below(static_cast<std::size_t>(most.count()) + 1)};
}
clock_time cycle_of(scenario const& s) { return s.rules.retry_for + s.rules.backoff_max + 100ms; }

/// Phases that differ in their job times and their share of bad messages.
void add_jobs(scenario& s, std::size_t bad_max)
{
    std::minstd_rand random{static_cast<std::uint32_t>(1 + below(1'000'000))};
    auto const groups = any_of({1u, 3u, 10u});
    for (auto phases = 1 + below(4); phases > 0; --phases) {
        auto const percent_bad = any_of({0u, 0u, 10u, 50u, 100u});
        auto const time_max = any_of({1u, 10u, 100u});
        for (auto count = 1 + below(20); count > 0; --count) {
            auto const is_bad = bad_max > 0 && random() % 100 < percent_bad;
            bad_max -= is_bad ? 1 : 0;
            s.jobs.push_back({.is_bad = is_bad,
                              .group = random() % groups,
                              .content = s.jobs.size(),
                              .size = 1 + random() % 1'000,
                              .takes = clock_time{random() % time_max}});
        }
    }
}

void add_outages(scenario& s, std::size_t count)
{
    for (auto from = any_time(any_of({0ms, 300ms})); count > 0; --count) {
        s.outages.push_back({from, from + any_time(cycle_of(s) * any_of({1, 15}))});
        from = s.outages.back().to + any_time(any_of({20ms, cycle_of(s)}));
    }
}

/// A queue without jobs or outages.
scenario any_setting()
{
    scenario s{.rules = {.concurrency = any_of({1u, 1u, 2u, 8u, 100u}),
                         .retry_for = any_of({300ms, 0ms, 1'000ms}),
                         .backoff_max = any_of({50ms, 20ms, 500ms}),
                         .ordered_groups = false,
                         .held_max = any_of({1'024u, 4u, 20u})},
               .consumers = any_of({1u, 1u, 2u, 3u}),
               .fixed_window = any_of({0u, 0u, 1u, 100u}),
               .round_trip = any_of({1ms, 10ms, 60ms}),
               .returns_to_tail = one_in(2),
               .shows_count = one_in(2),
               .has_ids = one_in(2)};
    s.may_release = one_in(2);
    s.rules.probe_interval = any_of({50ms, 1ms, 200ms});
    if (one_in(4)) {
        s.rules.retry_for = consumer_rules{}.retry_for;
        s.rules.backoff_max = consumer_rules{}.backoff_max;
    }
    for (auto count = any_of({0, 0, 1, 2}); count > 0; --count)
        s.reconnects.push_back(any_time(any_of({300ms, 5 * cycle_of(s)})));
    if (auto const from = any_time(cycle_of(s)); one_in(4))
        s.pauses.push_back({from, from + any_time(5 * cycle_of(s))});
    if (one_in(2))  // Each reconnect costs a delivery, whatever the consumer does.
        s.delivery_limit = static_cast<std::uint32_t>(s.reconnects.size()) + any_of({1u, 3u, 10u});
    return s;
}

std::size_t count_good(scenario const& s, observations const& seen,
                       bool (*matches)(job_record const&))
{
    std::size_t count = 0;
    for (std::size_t n = 0; n < s.jobs.size(); ++n)
        count += !s.jobs[n].is_bad && matches(seen.jobs[n]) ? 1 : 0;
    return count;
}
bool is_undone(job_record const& r) { return !r.done; }
bool is_pending(job_record const& r) { return !r.has_left(); }
bool was_retried(job_record const& r) { return r.tries > 1; }
bool was_given_back(job_record const& r) { return r.given_back > 0; }

/// Runs until no good job is left, or with `attempts_max` none at all.
observations play(scenario const& s)
{
    auto const patience =
        s.rolls_back
            ? 30min
            : 10s + cycle_of(s) * (10 + 3 * std::ranges::count(s.jobs, true, &job::is_bad));
    auto seen = world{s}.run(patience, [&](observations const& now) {
        return s.rules.attempts_max == 0 ? count_good(s, now, is_pending) == 0
                                         : std::ranges::none_of(now.jobs, is_pending);
    });
    RC_ASSERT(seen.running_most <= s.rules.concurrency);
    RC_ASSERT(seen.steps_in_pause == 0u);
    RC_ASSERT(seen.takes_without_backoff == 0u);
    return seen;
}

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

/// The limit leaves one delivery for each reconnect or restart, and one in all for counted
/// releases.
TEST(ConsumerPromise, NoPatternOfOutagesCostsAGoodMessage)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.ordered_groups = one_in(4);
        s.counts_release = s.may_release && one_in(2);
        add_jobs(s, s.rules.ordered_groups ? 0 : below(4));
        for (auto& j : s.jobs) j.fails = one_in(10) ? any_of({1u, 4u}) : 0;
        add_outages(s, below(4));
        s.partial_outages = std::exchange(s.outages, {});
        add_outages(s, below(7));
        for (auto count = below(3); count > 0; --count)
            s.restarts.push_back(any_time(5 * cycle_of(s)));
        s.delivery_limit = static_cast<std::uint32_t>(1 + s.reconnects.size() + s.restarts.size()
                                                      + (s.counts_release ? 1 : 0));
        auto const seen = play(s);
        RC_ASSERT(std::ranges::none_of(seen.jobs, was_given_back));
        RC_ASSERT(std::ranges::none_of(seen.jobs, &job_record::dead_lettered));
        RC_ASSERT(count_good(s, seen, is_undone) == 0u);
        met.met("a good message is retried", count_good(s, seen, was_retried) > 0);
        met.met("a message is released", seen.releases > 0);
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
        s.shows_count |= s.consumers > 1;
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
        constexpr auto job_time_max = 100ms;
        for (auto const& each : seen.jobs)
            if (each.blocked && s.consumers == 1 && s.pauses.empty())
                RC_ASSERT(each.blocked->to - each.blocked->from
                          <= s.rules.retry_for + job_time_max);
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
        s.rules.ordered_groups = true;
        s.rules.attempts_max = any_of({0u, 0u, 3u});
        s.consumers = 1;  // A broker gives a group to one consumer.
        s.rolls_back = s.rules.held_max > 100 && one_in(3);
        s.rules.returns_to_head = !s.returns_to_tail;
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

TEST(ConsumerPromise, OneWorkerKeepsTheOrderAcrossRetriesAndRollbacks)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules = {.ordered_groups = one_in(2),
                   .keep_failed = one_in(3),
                   .probe_interval = s.rules.probe_interval};
        s.consumers = 1;
        s.rolls_back = !one_in(4);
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

TEST(ConsumerPromise, ARollbackThatDoesNotComeBackStopsNoOtherMessage)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = any_setting();
        s.rules.concurrency = 1;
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
        s.rules.ordered_groups = one_in(2);
        add_jobs(s, below(12));
        add_outages(s, below(3));
        auto const seen = play(s);
        constexpr std::size_t size_max = 1'000;
        RC_ASSERT(seen.taken_most < s.rules.held_max + s.rules.concurrency);
        RC_ASSERT(seen.taken_bytes_most
                  <= std::max(s.rules.held_bytes_max, size_max) + s.rules.concurrency * size_max);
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

TEST(ConsumerDefaults, ReturnARejectedMessageWithoutATryAtOnceAndLaterWithAPause)
{
    using action = consumer_policy::action;
    consumer_policy policy{{.attempts_max = 3}};
    policy.expect_rejected({.fingerprint = 1});
    client::detail::message_identity again{.fingerprint = 1};
    auto now = 0ms;
    while (++again.delivery_count <= 138) {
        ASSERT_EQ(policy.next(now).what, action::take);
        auto step = policy.on_arrival({.identity = again}, now);
        EXPECT_FALSE(policy.count().oldest_failed);
        while (step.what == action::wait || step.what == action::take)
            step = policy.next(now = policy.deadline(now).value());
        ASSERT_EQ(step.what, action::give_back);
        ASSERT_TRUE(again.delivery_count > 100 || now == 0ms);
    }
    EXPECT_EQ(now, 5min);
}

/// The waits before the next eight tries of a lone message that always fails.
std::vector<long> backoffs(consumer_policy::custody after_a_try)
{
    consumer_policy policy{{}};
    client::detail::message_identity same{.fingerprint = 1, .has_id = true};
    std::vector<long> waits;
    auto now = 0ms;
    for (int tries = 0; tries <= 8; ++tries) {
        auto const failed_at = now;
        auto step = policy.next(now);
        if (tries == 0 || after_a_try == consumer_policy::custody::returned)
            step = policy.on_arrival({.identity = same}, now);
        while (step.what != consumer_policy::action::run) {
            now = policy.deadline(now).value();
            step = policy.next(now);
        }
        if (tries > 0)
            waits.push_back(static_cast<long>((now - failed_at).count()));
        policy.on_failure(step.message, same, after_a_try, now, 0);
        same.came_before = same.return_was_counted = true;
    }
    return waits;
}

TEST(ConsumerDefaults, DoubleTheBackoffOfARetryAndQuadrupleThatOfAReturn)
{
    EXPECT_EQ(backoffs(consumer_policy::custody::here),
              (std::vector<long>{50, 100, 200, 400, 800, 1'600, 3'200, 5'000}));
    EXPECT_EQ(backoffs(consumer_policy::custody::returned),
              (std::vector<long>{50, 200, 800, 3'200, 12'800, 51'200, 204'800, 600'000}));
}

TEST(ConsumerDefaults, KeepToBackoffMaxIfAReturnUsesNoDelivery)
{
    using action = consumer_policy::action;
    for (auto const is_counted : {false, true}) {
        consumer_policy policy{{}};
        client::detail::message_identity same{.fingerprint = 1, .has_id = true};
        auto now = 0ms;
        for (int i = 0; i < 10; ++i) {
            ASSERT_EQ(policy.next(now).what, action::take);
            auto step = policy.on_arrival({.identity = same}, now);
            while (step.what != action::run) {
                now = policy.deadline(now).value();
                step = policy.next(now);
            }
            policy.on_failure(step.message, same, consumer_policy::custody::returned, now, 0);
            same.came_before = true;
            same.return_was_counted = is_counted;
        }
        EXPECT_TRUE(is_counted ? now > 20min : now < 10 * 5s) << now.count();
    }
}

TEST(ConsumerWithoutKeepFailed, LetsTheBrokerDeadLetterMorePoisonThanCanBeHeld)
{
    for (auto const every : {10u, 2u}) {
        scenario s{.rules = {.concurrency = 8, .keep_failed = false, .held_max = 128},
                   .has_ids = true,
                   .delivery_limit = 3};
        for (std::size_t n = 0; n < std::size_t{300} * every; ++n)
            s.jobs.push_back({.is_bad = n % every == 0});
        auto const seen = world{s}.run(30min, [](observations const&) { return false; });
        EXPECT_EQ(count_good(s, seen, is_undone), 0u) << every;
    }
}

TEST(ConsumerDefaults, ReportASilentBrokerAsAStallOnlyNearItsLimit)
{
    for (auto const has_limit : {false, true}) {
        for (auto const size : {1'000u, 20'000'000u}) {
            consumer_policy policy{{.concurrency = 8, .broker_limits_unsettled_bytes = has_limit}};
            policy.next(0s);
            EXPECT_FALSE(policy.is_starved(1h));
            policy.on_failure(policy.on_arrival({.size = size}, 0s).message, {},
                              consumer_policy::custody::here, 0s);
            ASSERT_EQ(policy.next(0s).what, consumer_policy::action::take);
            EXPECT_FALSE(policy.is_starved(29s) || policy.is_stalled(29s));
            EXPECT_EQ(policy.is_starved(30s), has_limit && size > 1'000);
            EXPECT_EQ(policy.is_stalled(30s), has_limit && size > 1'000);
            policy.on_arrival({}, 31s);
            EXPECT_FALSE(policy.is_starved(31s) || policy.is_stalled(31s));
        }
    }
}

using client::detail::outage_detector;

TEST(OutageDetector, SlowsDownAfterTwoNewFailuresUntilOneSuccess)
{
    outage_detector detector{consumer_rules{}.pause()};
    detector.on_failure({.is_first = true}, 0s);
    detector.on_failure({}, 1s);
    EXPECT_EQ(detector.state(false, 1h), outage_detector::health::healthy);
    detector.on_failure({.is_first = true}, 2s);
    EXPECT_EQ(detector.next_take(), 2'050ms);
    EXPECT_EQ(detector.state(false, 29s), outage_detector::health::probing);
    EXPECT_EQ(detector.state(false, 30s), outage_detector::health::outage);
    detector.on_success(detector.next_event());
    EXPECT_EQ(detector.state(true, 1h), outage_detector::health::healthy);
    EXPECT_EQ(detector.next_take(), 0s);
}

TEST(OutageDetector, IgnoresAPredecessorsMessagesUnlessTriesAreCostly)
{
    auto const slows_down = [](outage_detector::failed_try what) {
        outage_detector detector{consumer_rules{}.pause()};
        what.is_first = true;
        for (clock_time now{}; now < 1h; now += 1s) detector.on_failure(what, now);
        return detector.is_probing();
    };
    EXPECT_FALSE(slows_down({.came_before = true}));
    EXPECT_TRUE(slows_down({.came_before = true, .is_rollback = true}));
    EXPECT_TRUE(slows_down({.came_before = true, .is_final = true}));
}

TEST(ConsumerPromise, AnOutageOfAMinuteRejectsAtMostThirtyMessages)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        scenario s{.rules = {.concurrency = any_of({1u, 2u, 8u, 16u})},
                   .fixed_window = any_of({0u, 100u}),
                   .has_ids = true};
        (one_in(2) ? s.rules.attempts_max : s.rejects_at_try) = any_of({2u, 3u, 5u, 10u, 14u});
        auto const groups = any_of({0u, 8u, 50u});
        auto const takes = any_of({0ms, 1ms, 100ms, 3'000ms});
        for (std::size_t n = 0; n < 200; ++n)
            s.jobs.push_back({.group = groups == 0 ? 0 : 1 + n % groups, .takes = takes});
        auto const from = any_of({0ms, 3 * takes});
        s.outages = {{from, from + 1min}};
        auto const seen = world{s}.run(1min, [](observations const&) { return false; });
        RC_ASSERT(count_good(s, seen, is_undone) <= 30u);
        RC_ASSERT(count_good(s, seen, is_pending) == 0u);
        met.met("a message is rejected", count_good(s, seen, is_undone) > 0);
    });
}

TEST(ConsumerDefaults, RejectBadMessagesPromptlyIfGoodOnesHavePassedThem)
{
    scenario s{.rules = {.concurrency = 8, .attempts_max = 5}, .has_ids = true};
    for (std::size_t n = 0; n < 2'000; ++n) s.jobs.push_back({.is_bad = n % 10 == 5});
    auto const seen = world{s}.run(1s, [](observations const&) { return false; });
    EXPECT_TRUE(std::ranges::none_of(seen.jobs, is_pending));
}

TEST(ConsumerPromise, FewMessagesWaitUnseenForTheirGroup)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        scenario s{.rules = {.concurrency = any_of({2u, 4u, 8u}), .ramps = one_in(2)},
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
        auto const workers = s.rules.concurrency;
        RC_ASSERT(seen.taken_most <= 17 * workers);
        RC_ASSERT(!s.rules.ramps || seen.taken_most <= handled + 2 * workers + 1);
        met.met("the limit is reached", seen.taken_most > 16 * workers);
    });
}

/// The redelivery is behind the prefetch, which a consumer at its limit would never take.
TEST(ConsumerDefaults, KeepTheOrderOfALongGroupThroughRollbacksAtTheLimit)
{
    for (auto const window : {0u, 100u}) {
        scenario s{.rules = {.concurrency = 4}, .fixed_window = window, .rolls_back = true};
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
