// One property for each of the ten rules in docs/guides/failures.md. They look only at the tries,
// returns and counters that a program can see.
#include "client/consumer_scenarios.hpp"

#include <gtest/gtest.h>

#include <ranges>

namespace sluice::test::consumer_world::sentences {
namespace {

/// One consumer with any options, on a quick line that stays up, and a queue without a limit.
scenario undisturbed()
{
    auto s = any_setting();
    s.rules.held_max = retry_rules{}.held_max;
    return {.rules = s.rules,
            .ordered_groups = false,
            .fixed_window = 100,
            .returns_to_tail = s.returns_to_tail,
            .shows_count = true,
            .has_ids = true};
}

observations run_for(scenario const& s, clock_time time)
{
    return world{s}.run(time, [](observations const&) { return false; });
}

std::vector<try_record> tries_of(observations const& seen, std::size_t job)
{
    return seen.tries | std::views::filter([job](auto const& t) { return t.job == job; })
           | std::ranges::to<std::vector>();
}

clock_time grown(clock_time first, std::int64_t factor, std::size_t times, clock_time most)
{
    for (; times > 0 && first < most; --times) first *= factor;
    return std::min(first, most);
}

TEST(RetrySentence, AnOutcomeIsCarriedOutAtOnce)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        auto const limit = any_of({1U, 3U, 10U});
        (one_in(2) ? s.rules.attempts_max : s.rejects_at_try) = limit;
        add_jobs(s, 80);
        auto const seen = run_for(s, 1h);
        for (std::size_t n = 0; n < s.jobs.size(); ++n) {
            RC_ASSERT(seen.jobs[n].rejected == s.jobs[n].is_bad);
            RC_ASSERT(seen.jobs[n].tries == (s.jobs[n].is_bad ? limit : 1));
            RC_ASSERT(seen.jobs[n].left_at == tries_of(seen, n).back().end);
        }
        met.met("several in a row are rejected",
                std::ranges::count(seen.jobs, true, &job_record::rejected) > 5);
    });
}

TEST(RetrySentence, AMessageThatThrowsIsKeptAndItsPauseDoubles)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.rules.workers = any_of({1U, 100U});
        s.rules.retry_for = 1h;
        s.delivery_limit = 1;
        add_jobs(s, 0);
        for (auto& j : s.jobs | std::views::take(30)) {
            j.fails = one_in(3) ? static_cast<std::uint32_t>(below(12)) : 0;
            j.takes = 1ms;
        }
        auto const seen = run_for(s, 1h);
        RC_ASSERT(count_good(s, seen, is_undone) == 0U);
        for (std::size_t n = 0; n < s.jobs.size(); ++n) {
            auto const tries = tries_of(seen, n);
            for (std::size_t i = 1; i < tries.size(); ++i)
                RC_ASSERT(tries[i].start - tries[i - 1].end
                          == grown(50ms, 2, i - 1, s.rules.pause.max));
        }
        met.met("a message is retried", count_good(s, seen, was_retried) > 0);
    });
}

TEST(RetrySentence, OthersPassExceptInAGroupAStreamOrAPrefetchOfOne)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.rules.workers = any_of({1U, 1U, 2U, 8U});
        s.ordered_groups = true;
        s.is_stream = one_in(5);
        s.rules.prefetches_one = one_in(5);
        s.jobs.push_back({.is_bad = true, .group = 1, .takes = 0ms});
        for (auto count = 10 + below(10); count > 0; --count)
            s.jobs.push_back({.group = below(3), .takes = 2ms});
        auto const seen = run_for(s, 2 * cycle_of(s));
        auto const failure = seen.tries.front();
        auto const waits_until = failure.end + (s.rules.workers == 1 ? s.rules.retry_for : 0ms);
        auto const is_impassable = s.is_stream || s.rules.prefetches_one;
        for (auto const& t : seen.tries) {
            if (t.job == 0 || t.start_event < failure.end_event)
                continue;
            RC_ASSERT(!is_impassable && s.jobs[t.job].group != 1);
            RC_ASSERT(t.start >= waits_until && t.start <= waits_until + 100ms);
        }
        for (std::size_t n = 1; n < s.jobs.size() && !is_impassable; ++n)
            RC_ASSERT(seen.jobs[n].done == (s.jobs[n].group != 1));
        met.met("nothing may pass", is_impassable);
        met.met("a single worker waits", !is_impassable && waits_until > failure.end);
    });
}

TEST(RetrySentence, OthersPassOnceTheSourceProvesToBeAQueue)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.rules.workers = any_of({1U, 1U, 2U, 8U});
        s.seems_a_stream_until = 20ms + any_time(s.rules.pause.max);
        s.jobs.push_back({.is_bad = true, .takes = 0ms});
        for (auto count = 20 + below(10); count > 0; --count) s.jobs.push_back({.takes = 2ms});
        auto const seen = run_for(s, 3 * cycle_of(s));
        auto const failure = seen.tries.front();
        auto const waits = s.rules.workers == 1 ? s.rules.retry_for : 0ms;
        for (auto const& t : seen.tries)
            if (t.job != 0 && t.start_event > failure.end_event)
                RC_ASSERT(t.start >= std::max(s.seems_a_stream_until, failure.end + waits));
        for (std::size_t n = 1; n < s.jobs.size(); ++n) RC_ASSERT(seen.jobs[n].done);
        met.met("a single worker waits", waits > 0ms);
    });
}

TEST(RetrySentence, RetriesGetHalfOfTheWorkersWhichRestAfterAFailure)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.rules.workers = any_of({1U, 2U, 3U, 8U});
        s.rules.retry_for = 0ms;
        for (auto count = 1 + below(30); count > 0; --count)
            s.jobs.push_back(
                {.is_bad = !one_in(3), .takes = 1ms + any_time(2 * s.rules.pause.max)});
        auto const seen = run_for(s, 70 * s.rules.pause.max);
        auto const half = std::max<std::size_t>(1, s.rules.workers / 2);
        std::size_t most = 0;
        for (auto const& retry : seen.tries) {
            auto const occupies_a_worker = [&](try_record const& t) {
                auto const rest = t.has_failed ? std::min(t.end - t.start, s.rules.pause.max) : 0ms;
                return t.number > 1 && t.start <= retry.start && retry.start < t.end + rest;
            };
            auto const occupied = std::ranges::count_if(seen.tries, occupies_a_worker);
            most = std::max(most, static_cast<std::size_t>(occupied));
        }
        RC_ASSERT(most <= half);
        RC_ASSERT(std::ranges::count(s.jobs, true, &job::is_bad) < 12 || most == half);
        met.met("retries use all that they get", most == half);
    });
}

TEST(RetrySentence, TheBrakeAppliesAfter64FirstFailuresUntilASuccess)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.rules.workers = any_of({1U, 2U, 8U});
        s.rules.retry_for = 0ms;
        auto const run = any_of({20U, 63U, 64U, 90U});
        for (std::size_t n = 0; n < run + 20; ++n)
            s.jobs.push_back({.is_bad = n < run, .takes = 0ms});
        s.fixed_window = 200;
        auto const seen = play(s);
        std::map<std::size_t, std::pair<try_record const*, bool>> events;  // true: it starts
        for (auto const& t : seen.tries) {
            events[t.start_event] = {&t, true};
            events[t.end_event] = {&t, false};
        }
        std::size_t failures = 0;
        std::array<std::optional<clock_time>, 2> braked_start{};  // of a new message, of a retry
        clock_time new_start = seen.tries.front().start;
        for (auto const& [t, starts] : events | std::views::values) {
            if (!starts && t->has_succeeded)
                braked_start = {};
            if (!starts) {
                failures = t->has_succeeded ? 0 : failures + (t->number == 1 ? 1 : 0);
                continue;
            }
            auto& previous = braked_start.at(t->number == 1 ? 0 : 1);
            if (previous)
                RC_ASSERT(t->start - *previous >= s.rules.probe_interval);
            if (t->number == 1)
                RC_ASSERT(t->start - std::exchange(new_start, t->start)
                          == (previous ? s.rules.probe_interval : 0ms));
            if (failures >= 64)
                previous = t->start;
        }
        met.met("new messages are slowed", new_start > seen.tries.front().start);
    });
}

TEST(RetrySentence, ARedeliveryDuringARunCountsAsARetry)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.rules.workers = any_of({2U, 8U});
        s.rules.probe_interval = 1min;
        auto const inherited = 1 + below(300);
        s.jobs.assign(inherited, {.is_bad = true, .takes = 20ms, .delivered_before = 1});
        s.jobs.push_back({});
        auto const seen = run_for(s, 1s);
        RC_ASSERT(seen.jobs.back().done && seen.jobs.back().left_at < 100ms);
        for (auto const& later : seen.tries) {
            auto const runs_with_it = [&](try_record const& t) {
                return t.job < inherited && t.start > seen.tries.front().start
                       && t.start <= later.start && later.start < t.end;
            };
            RC_ASSERT(std::cmp_less_equal(std::ranges::count_if(seen.tries, runs_with_it),
                                          s.rules.workers / 2));
        }
        met.met("as new messages they would apply the brake", inherited > 70);
    });
}

TEST(RetrySentence, AMessageThatGoesBackKeepsItsCountAndItsPlace)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.ordered_groups = true;
        s.rules.attempts_max = 6;
        s.shows_count = one_in(2);
        s.fixed_window = any_of({0U, 100U});
        s.rolls_back = one_in(2);
        if (!s.rolls_back) {  // Nothing stays in the prefetch, where it has no place.
            s.takes_back_after = 150ms + any_time(s.rules.pause.max);
            s.rules.workers = any_of({2U, 8U});
            s.sent_every = any_of({0ms, 20ms, 100ms});
        } else if (one_in(3)) {
            s.delivery_limit = 2;
        }
        add_jobs(s, 5);
        for (auto& j : s.jobs) j.takes = s.rolls_back ? j.takes * any_of({1, 500}) : 0ms;
        if (auto const from = any_time(1s); s.rolls_back && one_in(3))
            s.pauses.push_back({from, from + 1min});
        auto const seen = run_for(s, 1h);
        RC_ASSERT(seen.passed_early_in_group == 0U);
        for (std::size_t n = 0; n < s.jobs.size(); ++n) {
            auto const tries = tries_of(seen, n);
            RC_ASSERT(seen.jobs[n].has_left());
            RC_ASSERT(!seen.jobs[n].rejected || tries.size() == 6U);
            for (std::size_t i = 1; i < tries.size() && s.rolls_back; ++i)
                RC_ASSERT(tries[i].start - tries[i - 1].end >= grown(50ms, 4, i - 1, 10min));
        }
        met.met("the broker takes a held message back", seen.taken_back > 0);
        met.met("a message is rolled back",
                s.rolls_back && std::ranges::any_of(seen.jobs, was_retried));
    });
}

TEST(RetrySentence, AGroupGoesOnIfAMessageStaysAwayFor30Seconds)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.ordered_groups = s.rolls_back = true;
        s.delivery_limit = 1;
        s.jobs = {{.is_bad = true, .group = 1}, {.group = 1}};
        s.jobs.resize(any_of({2U, 500U}), {.takes = 100ms * s.rules.workers});
        s.fixed_window = 1;
        auto const seen = run_for(s, 1min);
        auto const waited = tries_of(seen, 1).at(0).start - seen.jobs[0].left_at;
        RC_ASSERT(waited >= 30s && waited <= 31s + 2 * s.jobs.back().takes);
        met.met("other messages keep coming", s.jobs.size() > 2);
    });
}

TEST(RetrySentence, AtALimitItTakesNoMoreAndIsStalled)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.is_sampled = true;
        s.ordered_groups = one_in(2);
        s.rules.held_max = any_of({4U, 1'000U});
        s.rules.held_bytes_max = any_of({3'000U, 1'000'000U});
        add_jobs(s, below(12));
        s.jobs.front().takes = any_of({1ms, 2 * s.rules.retry_for});
        add_outages(s, below(2));
        auto const seen = run_for(s, 3 * cycle_of(s));
        auto was_at_limit = false;
        auto is_late = false;
        for (auto const& now : seen.samples) {
            RC_ASSERT(!(was_at_limit && now.has_taken));
            was_at_limit = now.held >= s.rules.held_max
                           || (now.held > 1 && now.held_bytes >= s.rules.held_bytes_max);
            auto const age = now.now - std::min(now.now, now.oldest_try);
            RC_ASSERT(age == s.rules.retry_for
                      || now.is_stalled == (was_at_limit || age > s.rules.retry_for));
            is_late |= age > s.rules.retry_for;
        }
        met.met("a limit is reached", seen.was_full);
        met.met("a message is unfinished after retry_for", is_late);
    });
}

TEST(RetrySentence, ItReturnsAMessageOnlyBeforeTheBrokerWouldTakeItOrIfAnOptionSaysSo)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.is_sampled = true;
        s.is_stream = one_in(5);
        s.ordered_groups = one_in(2);
        s.rules.keep_failed = !one_in(3);
        if (s.rules.keep_failed && one_in(2))
            s.rules.hold_max = cycle_of(s);
        add_jobs(s, 1 + below(5));
        add_outages(s, below(2));
        auto const seen = run_for(s, 3 * cycle_of(s));
        auto const has_timeout = s.rules.hold_max != clock_time::max();
        RC_ASSERT(seen.returns.empty() || (!s.is_stream && (has_timeout || !s.rules.keep_failed)));
        for (auto const& [n, when] : seen.returns) {
            auto const earliest =
                has_timeout ? s.rules.hold_max : tries_of(seen, n).at(0).end + s.rules.retry_for;
            RC_ASSERT(when >= earliest);
        }
        for (auto const& now : seen.samples)
            RC_ASSERT(s.is_stream
                      || now.now - std::min(now.now, now.oldest_arrival) <= s.rules.hold_max
                      || now.has_taken);
        met.met("a message is returned", !seen.returns.empty());
    });
}

TEST(RetrySentence, NoTryStartsWhileItIsPausedOrCutOff)
{
    prop::check_with_shares(10, [](prop::shares& met) {
        auto s = undisturbed();
        s.ordered_groups = one_in(2);
        s.rules.keep_failed = one_in(2);
        add_jobs(s, 0);
        add_outages(s, 1);
        auto const from = any_time(100ms);
        interval const halt{from, from + 1ms + any_time(2 * cycle_of(s))};
        s.pauses = {halt};
        auto const seen = run_for(s, 1h);
        auto const is_halted = [&](clock_time t) { return t > halt.from && t < halt.to; };
        RC_ASSERT(std::ranges::none_of(seen.tries, is_halted, &try_record::start));
        RC_ASSERT(std::ranges::none_of(seen.returns | std::views::values, is_halted));
        RC_ASSERT(count_good(s, seen, is_undone) == 0U);
        met.met("work is left for afterwards", seen.tries.back().start >= halt.to);
    });
}

}  // namespace
}  // namespace sluice::test::consumer_world::sentences
