// The account at the top of the summary and the page: why traffic ended or stopped, and where the
// messages went.
#pragma once

#include "tools/audit/report/facts.hpp"

#include <array>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace sluice::tools {

/// Keeps the most serious facts of each kind, so that no kind can displace another.
class audit_account {
public:
    static constexpr std::size_t shown_max = 40;  ///< of each kind
    static constexpr std::size_t kept_max = 2000;

    /// @param facts_max of each kind
    explicit audit_account(std::size_t facts_max) : facts_max_{facts_max} {}

    void add(fact f);
    std::uint64_t count(fact_kind kind) const noexcept { return of(kind).count; }

    /// What people see, in order. `more` gets a text such as "3 more errors not listed".
    void show(std::function<void(fact const&)> const& entry,
              std::function<void(std::string const&)> const& more) const;
    /// For the terminal. Each fact has an indented second line.
    std::vector<std::string> lines() const;
    /// The first `count` facts of a kind, but at most shown_max, one on each line.
    std::string text(fact_kind kind, std::uint64_t count) const;
    std::uint64_t links_with_rejections() const noexcept { return links_with_rejections_; }
    /// "1 error, 2 stalls"; empty if nothing serious has happened.
    std::string totals() const;
    /// One object on each line.
    std::string json_lines() const;

private:
    struct list {
        std::multimap<decltype(fact::weight), fact, std::greater<>> facts;
        std::uint64_t count = 0;
    };

    list const& of(fact_kind kind) const noexcept { return lists_[static_cast<std::size_t>(kind)]; }

    std::size_t facts_max_;
    std::array<list, static_cast<std::size_t>(fact_kind::accepted) + 1> lists_;
    std::map<std::size_t, std::int64_t> repeats_;  ///< by the hash of an error; at most kept_max
    std::uint64_t links_with_rejections_ = 0;
};

}  // namespace sluice::tools
