// The table of rules, and its copy for people.
#include <sluice/audit/rule.hpp>

#include <gtest/gtest.h>

#include <fstream>
#include <set>
#include <sstream>
#include <string>

namespace sluice::audit::rule_test {
namespace {

TEST(Rule, HasANameOfItsOwn)
{
    std::set<std::string_view> names;
    for (auto const& r : rules()) names.insert(r.name);
    EXPECT_EQ(names.size(), rule_count);
}

TEST(Rule, StandsInTheDocumentation)
{
    std::ifstream in{"docs/guides/auditing.md"};
    std::stringstream text;
    text << in.rdbuf();
    auto const document = text.str();
    auto const suspicious = document.find("### Suspicious behaviour");
    for (auto const& r : rules()) {
        auto const line = std::string{"`"}.append(r.name).append("`");
        auto const at = document.find(line, document.find("### Violations"));
        EXPECT_NE(at, std::string::npos) << "docs/guides/auditing.md should name " << line;
        EXPECT_EQ(name(r.severity), at < suspicious ? "violation" : "suspicious") << line;
    }
}

}  // namespace
}  // namespace sluice::audit::rule_test
