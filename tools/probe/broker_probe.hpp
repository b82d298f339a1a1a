// `sluice probe URL`: the numbered cases, then generated sequences.
#pragma once

#include "tools/probe/campaign.hpp"
#include "tools/probe/report.hpp"

#include <optional>

namespace sluice::tools::probe {

struct broker_probe {
    std::vector<std::string> cases{};    ///< numbers or groups; empty: all
    std::vector<std::string> skipped{};  ///< as for selects()
    bool runs_cases = true;
    std::optional<script> replay{};
    std::uint64_t seed = 1;
    /// If absent, up to 200 sequences run until the whole test has taken `usual_length`.
    std::optional<std::uint64_t> sequences{};
    std::chrono::seconds usual_length{60};
};

/// @throws cannot_probe
void test_broker(broker_probe const& test, campaign& judge, report& results, line_output& out);

}  // namespace sluice::tools::probe
