// What can happen to a service that is left running.
#pragma once

#include "client/service_world.hpp"

namespace sluice::test::service_world {

/// Scatters the messages, so that failures sometimes follow each other.
inline bool is_one_in(std::uint64_t cases, std::int64_t n)
{
    auto mixed = static_cast<std::uint64_t>(n + 1) * 0x9e37'79b9'7f4a'7c15u;
    mixed = (mixed ^ (mixed >> 30)) * 0xbf58'476d'1ce4'e5b9u;
    return (mixed >> 32) % cases == 0;
}

inline service one_percent_bad(std::int64_t rate, clock_time lasts, std::size_t size = 100)
{
    return {.rate = rate,
            .lasts = lasts,
            .is_bad = [](std::int64_t n) { return is_one_in(100, n); },
            .size = size};
}

inline service tenant_down(std::int64_t rate, clock_time lasts)
{
    auto const is_down = [=](attempt const& a) {
        return a.now < lasts && is_one_in(10, a.message);
    };
    return {.rate = rate, .lasts = lasts, .drains = true, .is_down = is_down};
}

inline service total_outage(clock_time lasts)
{
    auto const is_down = [=](attempt const& a) { return a.now < lasts; };
    return {.rate = 1, .lasts = lasts, .drains = true, .is_down = is_down};
}

inline service outage_with_restarts(releases release)
{
    auto s = total_outage(1h);
    s.rate = 10;
    s.release = release;
    for (auto at = 5min; at < 1h; at += 5min) s.restarts.push_back({at});
    return s;
}

inline service flapping(clock_time down, clock_time up)
{
    auto const is_down = [=](attempt const& a) { return a.now < 4h && a.now % (down + up) < down; };
    return {.lasts = 4h, .drains = true, .is_down = is_down};
}

inline service nine_tries_in_ten_fail()
{
    auto const is_down = [](attempt const& a) {
        return a.now < 4h && !is_one_in(10, a.message * 100'000'007 + a.now.count());
    };
    return {.lasts = 4h, .drains = true, .is_down = is_down};
}

/// The instances gather `bad` messages, and are then replaced one after the other.
inline service deploy(std::int64_t bad, std::size_t instances)
{
    service s{.rate = 100,
              .lasts = bad * 100ms + 10min,
              .is_bad = [=](std::int64_t n) { return n < 10 * bad && n % 10 == 0; },
              .instances = instances};
    for (std::size_t i = 0; i < instances; ++i)
        s.restarts.push_back({bad * 100ms + static_cast<int>(i) * 10s, i});
    return s;
}

inline service run_of_bad(std::size_t workers)
{
    return {.backlog = 1'000,
            .rate = 1,
            .lasts = 90min,
            .is_bad = [](std::int64_t n) { return n < 1'000; },
            .workers = workers};
}

inline service slow_failures(clock_time lasts)
{
    return {.rate = 20,
            .lasts = lasts,
            .is_bad = [](std::int64_t n) { return n % 20 == 0; },
            .failure_takes = 5s};
}

inline service broken_instance()
{
    return {.is_down = [](attempt const& a) { return a.instance == 0; }, .instances = 2};
}

}  // namespace sluice::test::service_world
