// One run of a generated program, as its test sees it afterwards.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace sluice::prop::forms {

/// Everything that decides a run.
struct recipe {
    std::uint64_t seed = 0;
    std::uint64_t schedule = 0;                  ///< shrinking tries several for one seed
    std::map<std::string, std::size_t> fixed{};  ///< ranks of draws, instead of the seed's
};

struct drawn_value {
    std::string name;
    std::size_t rank = 0;  ///< 0 is the simplest value
    std::string label;
};

struct run_record {
    std::vector<drawn_value> draws;  ///< in the order of their first use
    std::vector<std::string> history;
    std::set<std::string> hard_cases;
    std::string broken_promise;  ///< empty if the program passed
    std::string details;
    std::uint64_t history_hash = 0;
};

run_record run_program(recipe const& from, std::function<void()> const& program);

/// Lowers the draws of a failing program while it breaks the same promise.
run_record shrink(recipe from, run_record failed, std::function<void()> const& program);

}  // namespace sluice::prop::forms
