// Findings and facts as test cases.
#include "tools/audit/report/ci_results.hpp"

#include "tools/audit/report/account.hpp"
#include "tools/audit/report/junit.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/common/progress.hpp"

#include <format>

namespace sluice::tools {

void ci_results::add_finding(audit::finding const& f, std::string const& where)
{
    constexpr std::size_t excerpt_max = 200;
    if (++finding_count_ <= audit_account::shown_max)
        findings_ += std::format(
            "{}: {}: {} [{}]: expected {}{}, actual {}\n", where, finding_location(f),
            f.rule_name(), f.section(), f.expected,
            f.detail.empty() ? "" : std::format(" ({})", peer_excerpt(f.detail, excerpt_max)),
            peer_excerpt(f.actual, excerpt_max));
}

void ci_results::add_error(std::string const& reason)
{
    if (error_.empty())
        error_ = reason;
}

void ci_results::add_skipped(skipped_checks which, std::string const& reason)
{
    rules_skipped_ = reason;
    if (which == skipped_checks::rules_and_stalls)
        stalls_skipped_ = reason;
}

std::string ci_results::junit(audit_account const& account) const
{
    junit_suite suite{"audit"};
    auto const add = [&](char const* name, std::uint64_t count, std::string_view noun,
                         std::string const& details, std::string const& skipped) {
        if (count != 0)
            suite.add({.name = name,
                       .result = junit_result::failure,
                       .type = name,
                       .message = counted(count, noun),
                       .details = details});
        else if (!error_.empty())
            suite.add({.name = name, .result = junit_result::error, .message = error_});
        else if (!skipped.empty())
            suite.add({.name = name, .result = junit_result::skipped, .message = skipped});
        else
            suite.add({.name = name});
    };
    auto const errors = account.count(fact_kind::error);
    auto const stalls = account.count(fact_kind::blocked);
    auto const rejecting = account.links_with_rejections();  // they are first among the outcomes
    add("conformance", finding_count_, "finding", findings_, rules_skipped_);
    add("errors", errors, "error", account.text(fact_kind::error, errors), {});
    add("stalls", stalls, "stall", account.text(fact_kind::blocked, stalls), stalls_skipped_);
    add("rejections", rejecting, "link", account.text(fact_kind::outcomes, rejecting), {});
    return suite.xml("localhost");  // the format's value for an unknown host
}

}  // namespace sluice::tools
