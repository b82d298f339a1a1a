// Reading and matching entries.
#include "tools/audit/report/known_findings.hpp"

#include "tools/audit/report/subject.hpp"
#include "tools/common/entry_file.hpp"

#include <sluice/codec/printable.hpp>

#include <algorithm>
#include <format>
#include <stdexcept>

namespace sluice::tools {

void known_findings::add(std::string_view text, std::string_view origin)
{
    bool const intermittent = text.ends_with('?');
    text.remove_suffix(intermittent ? 1 : 0);
    auto const colon = text.find(':');
    auto const side = without_blanks(text.substr(0, colon));
    if (colon == std::string_view::npos || (side != "client" && side != "server"))
        throw std::invalid_argument{std::format(
            "{}: write client:RULE or server:RULE, such as client:delivery-count-early, not '{}'",
            origin, printable(text, 80))};
    auto const name = without_blanks(text.substr(colon + 1));
    auto const all = audit::rules();
    auto const rule = std::ranges::find(all, name, &audit::rule_info::name);
    if (rule == all.end())
        throw std::invalid_argument{std::format("{}: there is no rule '{}'; --rules lists them",
                                                origin, printable(name, 80))};
    auto const d = side == "client" ? audit::direction::from_client : audit::direction::from_server;
    std::erase_if(entries_,
                  [&](entry const& e) { return e.direction == d && e.rule == rule->rule; });
    entries_.push_back({d, rule->rule, !intermittent});
}

bool known_findings::match(audit::finding const& f) noexcept
{
    auto const found = std::ranges::find_if(
        entries_, [&](entry const& e) { return e.direction == f.direction && e.rule == f.rule; });
    if (found == entries_.end())
        return false;
    found->needed = false;
    return true;
}

std::vector<std::string> known_findings::unmatched() const
{
    std::vector<std::string> out;
    for (auto const& e : entries_)
        if (e.needed)
            out.push_back(std::format("{}:{}", sender_name(e.direction), audit::info(e.rule).name));
    return out;
}

}  // namespace sluice::tools
