// Generates the options, brokers, messages and faults of a consumer_world.
#pragma once

#include "client/consumer_world.hpp"
#include "support/hard_cases.hpp"

#include <random>

namespace sluice::test::consumer_world {

inline std::size_t below(std::size_t end)
{
    return *rc::gen::resize(100, rc::gen::inRange<std::size_t>(0, end));
}
inline bool one_in(std::size_t cases) { return below(cases) == cases - 1; }
template <class T>
T any_of(std::initializer_list<T> values)
{
    return values.begin()[below(values.size())];
}
inline clock_time any_time(clock_time most)
{
    return clock_time{below(static_cast<std::size_t>(most.count()) + 1)};
}
inline clock_time cycle_of(scenario const& s)
{
    return s.rules.retry_for + s.rules.pause.max + 100ms;
}

/// Phases that differ in their job times and their share of bad messages.
inline void add_jobs(scenario& s, std::size_t bad_max)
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

inline void add_outages(scenario& s, std::size_t count)
{
    for (auto from = any_time(any_of({0ms, 300ms})); count > 0; --count) {
        s.outages.push_back({from, from + any_time(cycle_of(s) * any_of({1, 15}))});
        from = s.outages.back().to + any_time(any_of({20ms, cycle_of(s)}));
    }
}

/// A queue without jobs or outages.
inline scenario any_setting()
{
    scenario s{.rules = {.workers = any_of({1u, 1u, 2u, 8u, 100u}),
                         .pause = {.first = 50ms, .max = any_of({50ms, 20ms, 500ms})},
                         .retry_for = any_of({300ms, 0ms, 1'000ms}),
                         .held_max = any_of({1'024u, 4u, 20u})},
               .ordered_groups = false,
               .consumers = any_of({1u, 1u, 2u, 3u}),
               .fixed_window = any_of({0u, 0u, 1u, 100u}),
               .round_trip = any_of({1ms, 10ms, 60ms}),
               .returns_to_tail = one_in(2),
               .shows_count = one_in(2),
               .has_ids = one_in(2)};
    s.rules.probe_interval = any_of({50ms, 1ms, 200ms});
    if (one_in(4)) {
        s.rules.retry_for = retry_rules{}.retry_for;
        s.rules.pause = retry_rules{}.pause;
    }
    for (auto count = any_of({0, 0, 1, 2}); count > 0; --count)
        s.reconnects.push_back(any_time(any_of({300ms, 5 * cycle_of(s)})));
    if (auto const from = any_time(cycle_of(s)); one_in(4))
        s.pauses.push_back({from, from + any_time(5 * cycle_of(s))});
    if (one_in(2))  // Each reconnect costs a delivery, whatever the consumer does.
        s.delivery_limit = static_cast<std::uint32_t>(s.reconnects.size()) + any_of({1u, 3u, 10u});
    return s;
}

inline std::size_t count_good(scenario const& s, observations const& seen,
                              bool (*matches)(job_record const&))
{
    std::size_t count = 0;
    for (std::size_t n = 0; n < s.jobs.size(); ++n)
        count += !s.jobs[n].is_bad && matches(seen.jobs[n]) ? 1 : 0;
    return count;
}
inline bool is_undone(job_record const& r) { return !r.done; }
inline bool is_pending(job_record const& r) { return !r.has_left(); }
inline bool was_retried(job_record const& r) { return r.tries > 1; }
inline bool was_given_back(job_record const& r) { return r.given_back > 0; }

/// Runs until no good job is left, or with `attempts_max` none at all.
inline observations play(scenario const& s)
{
    auto const patience =
        s.rolls_back
            ? 30min
            : 10s + (s.rules.keep_failed ? 0s : s.rules.away_max)
                  + cycle_of(s) * (10 + 3 * std::ranges::count(s.jobs, true, &job::is_bad));
    auto seen = world{s}.run(patience, [&](observations const& now) {
        return s.rules.attempts_max == 0 ? count_good(s, now, is_pending) == 0
                                         : std::ranges::none_of(now.jobs, is_pending);
    });
    RC_ASSERT(seen.running_most <= s.rules.workers);
    for (auto const& each : seen.tries)
        for (auto const& pause : s.pauses)
            RC_ASSERT(each.start <= pause.from || each.start >= pause.to);
    return seen;
}

}  // namespace sluice::test::consumer_world
