// The elements of a JUnit report.
#include "tools/audit/report/junit.hpp"

#include <algorithm>

namespace sluice::tools {
namespace {

/// Escapes line by line, because markup turns a line feed into text.
markup escaped_lines(std::string_view text)
{
    markup out;
    while (!text.empty()) {
        auto const line = text.substr(0, text.find('\n'));
        out.add("{}\n", line);
        text.remove_prefix(std::min(text.size(), line.size() + 1));
    }
    return out;
}

}  // namespace

void junit_suite::add(junit_case const& test)
{
    ++counts_[static_cast<std::size_t>(test.result)];
    seconds_ += test.seconds;
    cases_.add(R"(<testcase classname="{}" name="{}" time="{:.3f}">)", subcommand_, test.name,
               test.seconds);
    switch (test.result) {
    case junit_result::passed: break;
    case junit_result::failure:
        cases_.add(R"(<failure type="{}" message="{}">{}</failure>)", test.type, test.message,
                   escaped_lines(test.details));
        break;
    case junit_result::skipped: cases_.add(R"(<skipped message="{}"/>)", test.message); break;
    case junit_result::error: cases_.add(R"(<error message="{}"/>)", test.message); break;
    }
    cases_.add("</testcase>\n");
}

std::string junit_suite::xml(std::string_view hostname) const
{
    auto const [passed, failures, skipped, errors] = counts_;
    return markup{}
        .add("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuite name=\"sluice {}\" "
             "hostname=\"{}\" tests=\"{}\" failures=\"{}\" skipped=\"{}\" errors=\"{}\" "
             "time=\"{:.3f}\">\n{}</testsuite>\n",
             subcommand_, hostname, passed + failures + skipped + errors, failures, skipped, errors,
             seconds_, cases_)
        .html();
}

}  // namespace sluice::tools
