// Programs whose calls overlap, against the simulated broker. proptests/README.md has the promises.
// SLUICE_SEED=n replays a program, and SLUICE_TRACE=frames shows its frames.
#include "overlap_rare_excuses.hpp"
#include "overlap_regressions.hpp"
#include "overlap_simulation.hpp"
#include "overlap_waits.hpp"
#include "support/overlap/generator.hpp"
#include "support/seed_range.hpp"

#include <gtest/gtest.h>

#include <iostream>

namespace sluice::prop::client_simulation_test::overlapping {
namespace {

#ifdef __OPTIMIZE__
constexpr unsigned programs_in_ci = 10'000;
constexpr unsigned transacted_programs_in_ci = 2'000;
#else
constexpr unsigned programs_in_ci = 200;
constexpr unsigned transacted_programs_in_ci = 1'200;
#endif

TEST(OverlappingCalls, MakeProgressHarmNoOtherAndReportTheTruth)
{
    auto const seeds = test::seeds_from_environment(programs_in_ci);

    overlap::excuse_counts counts;
    history_hashes hashes;
    shares races;
    for (std::uint64_t i = 0; i < seeds.count; ++i) {
        auto const seed = static_cast<unsigned>(seeds.first + i);
        auto const failure =
            smallest_failure(overlap::generator{seed, true}.next(), seed, counts, hashes,
                             [&](overlap::record const& r) { count_races(r, races); });
        ASSERT_TRUE(failure.empty()) << failure << "SLUICE_SEED=" << seed << " replays this.";
    }
    counts.print(std::cout);
    EXPECT_EQ(counts.above_ceilings(seeds.count), "") << "A rare exception has become common.";
    races.expect_each(1);
}

TEST(OverlappingCalls, KeepTheirPromisesWhateverHappensDuringAWait)
{
    auto const seeds = test::seeds_from_environment(programs_in_ci);
    overlap::excuse_counts counts;
    history_hashes hashes;
    shares hits;
    for (std::uint64_t i = 0; i < std::max<std::uint64_t>(seeds.count * 2 / 5, 1); ++i) {
        auto const seed = static_cast<unsigned>(seeds.first + i);
        auto const failure = smallest_failure(
            overlap::generator{seed, true}.next_with_wait(), seed, counts, hashes,
            [&](overlap::record const& r) { overlap::wait_counter{r, hits}.run(); });
        ASSERT_TRUE(failure.empty()) << failure << "SLUICE_SEED=" << seed << " replays this.";
    }
    if (seeds.count >= 10'000)  // A shorter run is likely to miss a situation that is this rare.
        hits.expect_each(0.1);
}

TEST(OverlappingCalls, KeepTheirPromisesInTransactionsAndStreams)
{
    auto const seeds = test::seeds_from_environment(transacted_programs_in_ci);
    overlap::excuse_counts counts;
    history_hashes hashes;
    for (std::uint64_t i = 0; i < seeds.count; ++i) {
        auto const seed = static_cast<unsigned>(seeds.first + i);
        auto const failure = smallest_failure(
            overlap::generator{seed, true}.next_with_transactions(), seed, counts, hashes);
        ASSERT_TRUE(failure.empty()) << failure << "SLUICE_SEED=" << seed << " replays this.";
    }
}

TEST(OverlappingCalls, BehaveAfterAFailoverAsOnNewLinks)
{
    auto const seeds = test::seeds_from_environment(programs_in_ci);
    shares compared;
    for (std::uint64_t i = 0; i < std::max<std::uint64_t>(seeds.count / 8, 1); ++i) {
        auto const seed = static_cast<unsigned>(seeds.first + i);
        auto const program = overlap::generator{seed, true}.next_with_failover();
        failover_comparison const twins{program, seed};
        compared.one_case();
        compared.met("both brokers accept the links", twins.is_comparable());
        if (twins.holds())
            continue;
        auto const smallest = overlap::shrink(program, [&](overlap::program const& simpler) {
            return !failover_comparison{simpler, seed}.holds();
        });
        FAIL() << failover_comparison{smallest, seed}.report() << "SLUICE_SEED=" << seed
               << " replays this.";
    }
    compared.expect_each(80);
}

TEST(OverlappingCalls, KeepTheirPromisesInProgramsThatOnceFailed)
{
    auto const seeds = test::seeds_from_environment(programs_in_ci);
    overlap::excuse_counts counts;
    history_hashes hashes;
    for (auto const& [name, text, rare_seed] : overlap::regressions)
        for (std::uint64_t i = 0; i < std::max<std::uint64_t>(seeds.count / 100, 5); ++i) {
            auto const seed =
                i == 0 && rare_seed != 0 ? rare_seed : static_cast<unsigned>(seeds.first + i);
            auto const failure =
                smallest_failure(overlap::parse_program(text), seed, counts, hashes);
            ASSERT_TRUE(failure.empty()) << name << ", with the seed " << seed << ":\n" << failure;
        }
}

TEST(OverlappingCalls, NeedEachRareExcuse)
{
    for (auto const& [row, text] : overlap::rare_excuses) {
        auto const fails = [program = overlap::parse_program(text)](unsigned seed,
                                                                    std::string const& withheld) {
            overlap::excuse_counts counts{withheld};
            return !overlap_simulation{seed, program, counts}.faults().empty();
        };
        auto is_needed = false;
        for (unsigned seed = 1; seed <= 100 && !is_needed; ++seed)
            is_needed = fails(seed, row) && !fails(seed, {});
        EXPECT_TRUE(is_needed) << "Its program passes without the excuse " << row;
    }
}

TEST(OverlappingCalls, ExceedTheCeilingOfARareExcuseThatBecomesCommon)
{
    overlap::excuse_counts counts;
    auto const program = overlap::parse_program(overlap::stop_before_commit);
    for (unsigned seed = 1; seed <= 300 && counts.above_ceilings(seed).empty(); ++seed)
        EXPECT_EQ(overlap_simulation(seed, program, counts).faults(), "");
    EXPECT_EQ(counts.above_ceilings(300),
              "failure: stop_awaits_commit\nlong_wait: stop_awaits_commit\n");
}

}  // namespace
}  // namespace sluice::prop::client_simulation_test::overlapping
