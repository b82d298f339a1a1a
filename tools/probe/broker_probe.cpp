#include "tools/probe/broker_probe.hpp"

#include "tools/probe/cases.hpp"

#include <fmt/format.h>

namespace sluice::tools::probe {

bool is_selected(std::string_view number, std::vector<std::string> const& selection)
{
    return selection.empty() || std::ranges::any_of(selection, [&](std::string const& wanted) {
               return number == wanted || number.starts_with(wanted + ".");
           });
}

void test_broker(broker_probe const& test, campaign& judge, report& results, line_output& out,
                 std::function<bool()> const& interrupted)
{
    auto const run = [&](test_result row, script const& plan) {
        if (interrupted())
            throw cannot_probe{"interrupted"};
        out.live(fmt::format("running {}; {}", row.id, results.counts()));
        row.outcome = judge.judge(plan);
        auto const faults = row.outcome.faults;
        results.add(std::move(row));
        for (auto const& f : faults) {
            if (results.has_failure(f.check))
                continue;
            out.live(fmt::format("shrinking {}", f.check));
            results.add_failure(test.replay ? f : judge.shrink(f));
        }
    };
    if (test.replay)
        return run({.id = "replay", .title = test.replay->text()}, *test.replay);
    auto const deadline = probe_clock::now() + test.usual_length;
    for (auto const& c : numbered_cases())
        if (test.runs_cases && is_selected(c.number, test.cases))
            run({.id = std::string{c.number},
                 .section = std::string{c.section},
                 .title = std::string{c.title}},
                parse_script(c.script));
    constexpr std::uint64_t sequences_min = 20;
    for (std::uint64_t i = 0; i < test.sequences.value_or(200); ++i) {
        if (!test.sequences && i >= sequences_min && probe_clock::now() > deadline)
            break;
        auto const plan = generate_script(test.seed + i);
        run({.id = fmt::format("seed {}", test.seed + i),
             .title = plan.text(),
             .listed_if_passed = false},
            plan);
    }
}

}  // namespace sluice::tools::probe
