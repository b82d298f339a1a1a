// `sluice probe URL`: the numbered cases, then generated sequences.
#pragma once

#include "tools/probe/campaign.hpp"
#include "tools/probe/report.hpp"

#include <optional>

namespace sluice::tools::probe {

struct broker_probe {
    std::vector<std::string> cases{};  ///< numbers or groups; empty: all
    bool runs_cases = true;
    std::optional<script> replay{};
    std::uint64_t seed = 1;
    /// If absent, up to 200 sequences run until the whole test has taken `usual_length`.
    std::optional<std::uint64_t> sequences{};
    std::chrono::seconds usual_length{60};
};

/// Whether `number` is one of the selected cases, or in one of the selected groups.
bool is_selected(std::string_view number, std::vector<std::string> const& selection);

/// @throws cannot_probe
void test_broker(broker_probe const& test, campaign& judge, report& results, line_output& out,
                 std::function<bool()> const& interrupted);

}  // namespace sluice::tools::probe
