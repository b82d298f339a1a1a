#include "tools/probe/broker_probe.hpp"

#include "tools/probe/broker_connection.hpp"
#include "tools/probe/cases.hpp"

#include <format>

namespace sluice::tools::probe {
namespace {

bool is_listed(std::string_view id, std::vector<std::string> const& patterns)
{
    return std::ranges::any_of(patterns, [&](auto const& pattern) { return selects(pattern, id); });
}

/// Reports the first unexpected fault of each check, even if the run ends while it is shrunk.
void report_faults(std::vector<fault> const& faults, campaign* shrinker, report& results,
                   line_output& out)
{
    for (auto const& f : faults) {
        if (f.expected || results.has_failure(f.check))
            continue;
        out.live(std::format("shrinking {}", f.check));
        try {
            results.add_failure(shrinker != nullptr ? shrinker->shrink(f) : f);
        } catch (cannot_probe const&) {
            report_faults(faults, nullptr, results, out);
            throw;
        }
    }
}

std::string outage_text(test_result const& last, std::string_view cause)
{
    auto pattern = last.id;
    std::ranges::replace(pattern, ' ', '-');
    return std::format(
        "the broker stopped answering after {} ({}): {}{}", last.id, last.title, cause,
        last.id == "replay" ? "" : std::format(". Use --skip {} to run the other tests", pattern));
}

}  // namespace

void test_broker(broker_probe const& test, campaign& judge, report& results, line_output& out)
{
    test_result previous;
    auto const run = [&](test_result row, script const& plan) {
        if (is_listed(row.id, test.skipped)) {
            row.outcome = {.otherwise = verdict::skipped, .note = "by --skip"};
            return results.add(std::move(row));
        }
        out.live(std::format("running {}; {}", row.id, results.counts()));
        auto const started = probe_clock::now();
        auto const runs = judge.runs();
        try {
            row.outcome = judge.judge(plan);
            row.seconds = seconds_since(started);
            results.expected().mark(row.id, row.outcome);
            results.add(row);
            report_faults(row.outcome.faults, test.replay ? nullptr : &judge, results, out);
        } catch (broker_unreachable const& e) {
            auto const& last = e.after_script || judge.runs() != runs ? row : previous;
            throw cannot_probe{last.id.empty() ? e.what() : outage_text(last, e.what())};
        }
        previous = std::move(row);
    };
    if (test.replay)
        return run({.id = "replay", .title = test.replay->text()}, *test.replay);
    auto const deadline = probe_clock::now() + test.usual_length;
    for (auto const& c : numbered_cases())
        if (test.runs_cases && (test.cases.empty() || is_listed(c.number, test.cases)))
            run({.id = std::string{c.number},
                 .section = std::string{c.section},
                 .title = std::string{c.title}},
                parse_script(c.script));
    constexpr std::uint64_t sequences_min = 20;
    for (std::uint64_t i = 0; i < test.sequences.value_or(200); ++i) {
        if (!test.sequences && i >= sequences_min && probe_clock::now() > deadline)
            break;
        auto const plan = generate_script(test.seed + i);
        run({.id = std::format("seed {}", test.seed + i),
             .title = plan.text(),
             .listed_if_passed = false},
            plan);
    }
}

}  // namespace sluice::tools::probe
