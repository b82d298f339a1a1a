// Runs the programs of one test, and shrinks and reports the first that fails.
#include "forms/program.hpp"
#include "forms/record.hpp"
#include "support/history_hashes.hpp"
#include "support/seed_range.hpp"
#include "support/shares.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>

namespace sluice::prop::forms {
namespace {

std::string environment_variable(char const* name)
{
    auto const* const value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
    return value ? value : "";
}

std::string running_test()
{
    auto const& info = *testing::UnitTest::GetInstance()->current_test_info();
    return text(info.test_suite_name(), ".", info.name());
}

std::string failure_report(std::uint64_t seed, run_record const& failed)
{
    constexpr std::size_t lines_max = 120;
    auto report = text("Seed ", seed, " fails. The program, without draws at their first value:\n");
    for (auto const& d : failed.draws)
        if (d.rank > 0)
            report += text("  ", d.name, ": ", d.label, "\n");
    auto const omitted = failed.history.size() - std::min(failed.history.size(), lines_max);
    report += text("Its history from line ", omitted + 1, ", with the thread in brackets:\n");
    for (auto i = omitted; i < failed.history.size(); ++i)
        report += text("  ", failed.history[i], "\n");
    return text(report, "Broken promise: ", failed.broken_promise, "\n", failed.details,
                "\nReplay: SLUICE_SEED=", seed, " ./dev proptest --cases 1 forms ", running_test());
}

}  // namespace

run_record shrink(recipe from, run_record failed, std::function<void()> const& program)
{
    auto runs_left = 400;
    // Any change to a program also changes its schedule, so a race may need another one.
    auto const lower = [&](std::string const& name, std::size_t rank, unsigned schedule_count) {
        auto smaller = from;
        smaller.fixed[name] = rank;
        for (unsigned i = 0; i < schedule_count && runs_left-- > 0; ++i, ++smaller.schedule) {
            if (auto const r = run_program(smaller, program);
                r.broken_promise == failed.broken_promise) {
                from = smaller;
                failed = r;
                return true;
            }
        }
        return false;
    };
    for (auto const schedule_count : {1U, 3U}) {
        for (std::size_t i = 0; i < failed.draws.size(); ++i) {
            auto const name = failed.draws[i].name;
            for (std::size_t least = 0, next = 0, rank = failed.draws[i].rank; least < rank;
                 next = (least + rank) / 2) {
                if (lower(name, next, schedule_count))
                    rank = next;
                else
                    least = next + 1;
            }
        }
    }
    return failed;
}

void check_programs(std::uint64_t count, std::vector<hard_case> const& hard_cases,
                    std::function<void()> const& program)
{
    history_hashes hashes;
    auto const shrinks = environment_variable("RC_PARAMS").find("noshrink=1") == std::string::npos;
    auto const seeds = test::seeds_from_environment(count);
    std::vector<shares> counted(hard_cases.size());
    constexpr std::string_view excuse = "excused: ";
    std::map<std::string, unsigned> excused;
    for (auto seed = seeds.first; seed - seeds.first < seeds.count; ++seed) {
        auto const record = run_program({seed}, program);
        hashes.add(seed, record.history_hash);
        if (!record.broken_promise.empty())
            FAIL() << failure_report(seed, shrinks ? shrink({seed}, record, program) : record);
        for (std::size_t i = 0; i < counted.size(); ++i) {
            counted[i].one_case();
            counted[i].met(hard_cases[i].name, record.hard_cases.contains(hard_cases[i].name));
        }
        for (auto const& name : record.hard_cases)
            if (name.starts_with(excuse))
                ++excused[name.substr(excuse.size())];
    }
    for (auto const& [name, programs] : excused) {
        std::cout << "excused " << programs << "  " << name << '\n';
        // Each applies to about 1 % of the programs, unless a test aims at it as a hard case. The
        // constant covers chance in a short run.
        auto const is_aim = [name = name](hard_case const& c) { return c.name.ends_with(name); };
        EXPECT_TRUE(programs <= 10 + seeds.count / 25 || std::ranges::any_of(hard_cases, is_aim))
            << "A rare exception has become common: " << name;
    }
    for (std::size_t i = 0; i < counted.size() && seeds.count >= count; ++i)
        counted[i].expect_each(hard_cases[i].percent);
}

}  // namespace sluice::prop::forms
