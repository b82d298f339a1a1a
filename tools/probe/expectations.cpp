#include "tools/probe/expectations.hpp"

#include "tools/common/entry_file.hpp"
#include "tools/probe/cases.hpp"

#include <sluice/codec/printable.hpp>

#include <format>
#include <stdexcept>

namespace sluice::tools::probe {
namespace {

constexpr std::string_view seed_prefix = "seed-";

}  // namespace

bool selects(std::string_view pattern, std::string_view id)
{
    if (id.starts_with("seed "))
        return pattern == "seeds"
               || (pattern.starts_with(seed_prefix)
                   && pattern.substr(seed_prefix.size()) == id.substr(seed_prefix.size()));
    return pattern == id || pattern == id.substr(0, id.find('.'));
}

bool is_test_pattern(std::string_view pattern)
{
    if (pattern.starts_with(seed_prefix)) {
        auto const digits = pattern.substr(seed_prefix.size());
        return digits == "0"
               || (digits.find_first_of("123456789") == 0
                   && digits.find_first_not_of("0123456789") == std::string_view::npos);
    }
    return pattern == "seeds" || pattern == "replay"
           || std::ranges::any_of(numbered_cases(),
                                  [&](auto const& c) { return selects(pattern, c.number); });
}

void expectations::add(std::string_view text, std::string_view origin)
{
    auto const refuse = [&](std::string_view why, std::string_view part) {
        throw std::invalid_argument{std::format("{}: {} '{}'", origin, why, printable(part, 80))};
    };
    auto const intermittent = text.ends_with('?');
    text.remove_suffix(intermittent ? 1 : 0);
    auto const colon = text.find(':');
    if (colon == std::string_view::npos)
        refuse("write TEST:CHECK, such as 2.10:session-window, not", text);
    auto const test = without_blanks(text.substr(0, colon));
    auto const check = without_blanks(text.substr(colon + 1));
    if (!is_test_pattern(test))
        refuse("there is no test", test);
    if (!is_check(check))
        refuse("there is no check", check);
    entries_.push_back({std::string{test}, std::string{check}, intermittent});
}

void expectations::mark(std::string_view id, outcome& result) const
{
    for (auto& f : result.faults)
        f.expected = std::ranges::any_of(
            entries_, [&](entry const& e) { return e.check == f.check && selects(e.test, id); });
}

void expectations::record(std::string_view id, outcome const& result)
{
    for (auto& e : entries_) {
        if (!selects(e.test, id))
            continue;
        // A test without a conclusion may be the one of a group that fails.
        e.still_needed = e.still_needed || result.find(e.check) != nullptr
                         || result.worst() == verdict::inconclusive
                         || result.worst() == verdict::skipped;
        e.passed = e.passed || result.worst() == verdict::pass;
    }
}

std::vector<std::string> expectations::fixed() const
{
    std::vector<std::string> out;
    for (auto const& e : entries_)
        if (e.passed && !e.still_needed)
            out.push_back(e.test + ":" + e.check);
    return out;
}

}  // namespace sluice::tools::probe
