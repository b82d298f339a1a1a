// The numbered cases. A number keeps its meaning; new cases are appended to their group.
#pragma once

#include <span>
#include <string_view>

namespace sluice::tools::probe {

struct numbered_case {
    std::string_view number;
    std::string_view section;  ///< of AMQP 1.0
    std::string_view title;
    std::string_view script;
};

std::span<numbered_case const> numbered_cases() noexcept;

}  // namespace sluice::tools::probe
