// The probe's decisions to blame a peer, to pass it, and to use an address.
#include "tools/probe/address_facts.hpp"
#include "tools/probe/campaign.hpp"
#include "tools/probe/client_verdict.hpp"
#include "tools/probe/expectations.hpp"

#include <gtest/gtest.h>

#include <bitset>

namespace sluice::tools::probe::decisions_test {

run_limits limits() { return {.timeout = milliseconds{100}, .long_timeout = milliseconds{1000}}; }

outcome breaking(own_check const& check) { return {.faults = {fault_of(check, "text", {})}}; }

TEST(ProbeCampaign, BlamesOnlyWhatTheFramesProveOrWhatRepeatsOnAWorkingBroker)
{
    for (auto const& check : own_checks) {
        for (unsigned n = 0; n < 32; ++n) {
            std::bitset<5> const fails{n};  // four runs of the script, and the empty script
            std::size_t run = 0;
            auto const broker = [&](script const& plan, run_limits const&) {
                return fails[plan.steps.empty() ? 4 : run++] ? breaking(check) : outcome{};
            };
            auto const result = campaign{broker, limits(), {}}.judge(parse_script("send:1"));
            auto const repeats =
                fails[1] || (check.evidence != evidence::silence && (fails[2] || fails[3]));
            auto const proven = check.evidence == evidence::frames || (repeats && !fails[4]);
            EXPECT_EQ(result.worst(), !fails[0] ? verdict::pass
                                      : proven  ? check.verdict
                                                : verdict::inconclusive)
                << check.name << ' ' << fails;
        }
    }
}

TEST(ProbeCampaign, WaitsLongOnceAndNeverBlamesAnAnswerWithinThatTime)
{
    for (milliseconds delay{50}; delay < milliseconds{2000}; delay += milliseconds{100}) {
        int long_waits = 0;
        auto const broker = [&](script const& plan, run_limits const& given) {
            auto const waited = given.timeout + given.extra_for(checks::drain);
            if (plan.steps.empty() || delay <= waited)
                return outcome{};
            long_waits += waited >= limits().long_timeout ? 1 : 0;
            return breaking(checks::drain);
        };
        campaign judge{broker, limits(), {}};
        auto const in_time = delay <= limits().long_timeout;
        for (int i = 0; i < 3; ++i)
            EXPECT_EQ(judge.judge(parse_script("drain:1")).faults.empty(), in_time);
        EXPECT_EQ(long_waits, in_time ? 0 : 1);
    }
}

TEST(ProbeChecks, CiteNoRequirementWhereTheStandardHasNone)
{
    for (auto const& check : {checks::refused, checks::partial, checks::outcome, checks::missing,
                              checks::settlement, checks::order, checks::duplicate}) {
        EXPECT_EQ(name(breaking(check).worst()), "failed");
        EXPECT_EQ(check.section, "");
    }
}

TEST(ProbeAddress, IsRefusedOnAnyEvidence)
{
    for (unsigned n = 0; n < 256; ++n) {
        std::bitset<8> const is{n};
        auto const why = refusal({n & 1, n & 2, is[2], is[3], is[4], is[5], is[6], is[7]});
        EXPECT_EQ(why.has_value(), is.any());
        EXPECT_EQ(why.value_or("").find("was consumed") != std::string::npos, is[6]);
    }
}

TEST(ProbeListener, PassesASilentClientOnlyIfItOwesNothingAndFailsOnlyALongSilence)
{
    for (unsigned n = 0; n < 16; ++n) {
        std::bitset<4> const is{n};
        client_silence silence{2, {}, n & 1, is[1], is[2], !is[3]};
        EXPECT_EQ(judge_silence(silence).worst(), is.any() ? verdict::inconclusive : verdict::pass);
        silence.seconds = 10;
        EXPECT_EQ(judge_silence(silence).worst() == verdict::failed, is[1] || is[3]);
    }
}

TEST(ProbeExpectations, ExcuseOnlyTheirCheckInTheirTests)
{
    expectations known;
    for (auto const* const entry : {"2.1:order", "3 : order", "seed-1:order", "seeds:content"})
        known.add(entry, "file");
    std::string excused;
    for (std::string const id : {"2.1", "2.10", "3.12", "seed 1", "seed 10"}) {
        for (auto const& check : {checks::order, checks::content}) {
            auto result = breaking(check);
            known.mark(id, result);
            if (result.worst() == verdict::expected)
                excused += id + " " + result.faults[0].check + ", ";
        }
    }
    EXPECT_EQ(excused, "2.1 order, 3.12 order, seed 1 order, seed 1 content, seed 10 content, ");
}

TEST(ProbeExpectations, AreFixedOnlyIfTheirTestsRanAndPassed)
{
    expectations known;
    for (auto const* const entry : {"1.1:order", "1.1:content?", "1:order", "2:order", "3.1:order"})
        known.add(entry, "file");
    known.record("1.1", {});
    known.record("1.2", breaking(checks::order));
    known.record("2.1", {});
    known.record("2.2", {.otherwise = verdict::inconclusive});
    EXPECT_EQ(known.fixed(), std::vector<std::string>{"1.1:order"});
}

}  // namespace sluice::tools::probe::decisions_test
