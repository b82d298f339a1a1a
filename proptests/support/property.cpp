// rc::check() can only print the generated values, so this file uses the functions beneath it, as
// RapidCheck's own GoogleTest adapter does.
#include "property.hpp"

#include <rapidcheck/shrinkable/Operations.h>

#include <cstdlib>

namespace sluice::prop {

std::string counterexample_of(std::function<void()> const& one_case,
                              rc::detail::TestParams const& parameters)
{
    auto const property = rc::detail::toProperty([&] { one_case(); });
    auto const result = rc::detail::checkProperty(property, {}, parameters);
    if (result.is<rc::detail::SuccessResult>())
        return {};
    std::ostringstream report;
    if (result.is<rc::detail::FailureResult>()) {
        auto const& failure = result.get<rc::detail::FailureResult>();
        auto const& [random, size, path] = failure.reproduce;
        auto const smallest = rc::shrinkable::walkPath(property(random, size), path);
        transcript recorded;
        if (smallest && smallest->value().result.type == rc::detail::CaseResult::Type::Failure) {
            report << "Falsifiable in case " << failure.numSuccess + 1
                   << ". The smallest failing case:\n"
                   << recorded.text(failure.description);
            return report.str();
        }
        report << "The case did not fail again, so it has no transcript.\n";
    }
    rc::detail::printResultMessage(result, report);
    return report.str() + '\n';
}

std::string repeat_line()
{
    // run.py also knows the build's folder and mutant.
    if (auto const* const line = std::getenv("SLUICE_REPEAT"))  // NOLINT(concurrency-mt-unsafe)
        return line;
    auto const& parameters = rc::detail::configuration().testParams;
    auto const& running = *testing::UnitTest::GetInstance()->current_test_info();
    std::string const suite = running.test_suite_name();
    return "Repeat: ./dev proptest --seed " + std::to_string(parameters.seed) + " --cases "
           + std::to_string(parameters.maxSuccess)
           + (suite.starts_with("Codec") ? " codec " : " engine ") + suite + "." + running.name();
}

void for_all(shares& met, std::function<void()> const& one_case)
{
    auto const counted_case = [&] {
        one_case();
        met.one_case();
    };
    auto const report = counterexample_of(counted_case, rc::detail::configuration().testParams);
    if (report.empty())
        return;
    met = {};  // Shrinking has distorted the counts.
    ADD_FAILURE() << report << repeat_line();
}

}  // namespace sluice::prop
