// Ranking and listing facts.
#include "tools/audit/report/account.hpp"

#include "tools/common/comma_list.hpp"
#include "tools/common/progress.hpp"
#include "tools/json/text.hpp"

#include <format>
#include <iterator>

namespace sluice::tools {
namespace {

std::string subject_text(link_description const& about)
{
    if (!about.is_link)
        return about.connection->label;
    auto const [words, name] = link_words(about);
    return name.empty() ? std::format("{} on {}", words, about.connection->label)
                        : std::format("{} '{}' on {}", words, name, about.connection->label);
}

}  // namespace

void audit_account::add(fact f)
{
    // A client that retries repeats one error many times, which must not hide a different one.
    if (f.kind == fact_kind::error) {
        auto const key = std::hash<std::string>{}(f.about.address + f.text);
        if (repeats_.size() < kept_max || repeats_.contains(key))
            f.weight.first = -repeats_[key]++;
    }
    if (f.kind == fact_kind::outcomes && f.weight.first != 0)
        ++links_with_rejections_;
    auto& to = lists_[static_cast<std::size_t>(f.kind)];
    ++to.count;
    auto const weight = f.weight;
    to.facts.emplace(weight, std::move(f));
    if (to.facts.size() > facts_max_)
        to.facts.erase(std::prev(to.facts.end()));
}

void audit_account::show(std::function<void(fact const&)> const& entry,
                         std::function<void(std::string const&)> const& more) const
{
    for (auto const& [kind, noun] :
         {std::pair{fact_kind::error, "more error"}, std::pair{fact_kind::blocked, "more stall"},
          std::pair{fact_kind::outcomes, "more outcome count"},
          std::pair{fact_kind::pause, "more pause"}}) {
        std::size_t shown = 0;
        for (auto at = of(kind).facts.begin(); at != of(kind).facts.end() && shown != shown_max;
             ++at, ++shown)
            entry(at->second);
        if (count(kind) > shown)
            more(counted(count(kind) - shown, noun) + " not listed");
    }
}

std::vector<std::string> audit_account::lines() const
{
    std::vector<std::string> out;
    show(
        [&](fact const& f) {
            out.push_back(std::format("{}: {}{}:", f.prefix, subject_text(f.about), f.when));
            out.push_back("   " + f.text);
        },
        [&](std::string const& text) { out.push_back(text); });
    return out;
}

std::string audit_account::text(fact_kind kind, std::uint64_t count) const
{
    std::string out;
    std::size_t shown = 0;
    for (auto const& [weight, f] : of(kind).facts) {
        if (++shown > count || shown > shown_max)
            break;
        out += std::format("{}{}: {}\n", subject_text(f.about), f.when, f.text);
    }
    return out;
}

std::string audit_account::totals() const
{
    std::vector<std::string> parts;
    if (count(fact_kind::error) != 0)
        parts.push_back(counted(count(fact_kind::error), "error"));
    if (count(fact_kind::blocked) != 0)
        parts.push_back(counted(count(fact_kind::blocked), "stall"));
    if (links_with_rejections_ != 0)
        parts.push_back("rejections on " + counted(links_with_rejections_, "link"));
    return comma_list(parts);
}

std::string audit_account::json_lines() const
{
    std::string out;
    std::uint64_t omitted = 0;
    for (auto const& l : lists_) {
        for (auto const& [weight, f] : l.facts) out.append(f.json).append("\n");
        omitted += l.count - l.facts.size();
    }
    json_object summary;
    summary.add("type", "summary").add("errors", count(fact_kind::error));
    summary.add("blocked", count(fact_kind::blocked));
    summary.add("links_with_rejections", links_with_rejections_).add("omitted", omitted);
    return out + summary.text() + "\n";
}

}  // namespace sluice::tools
