// JUnit XML, for the auditor and the probe.
#pragma once

#include "tools/audit/report/html.hpp"

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace sluice::tools {

enum class junit_result : std::uint8_t { passed, failure, skipped, error };

struct junit_case {
    std::string name{};
    double seconds = 0;
    junit_result result = junit_result::passed;
    std::string type{};  ///< of a failure
    std::string message{};
    std::string details{};  ///< of a failure; may have several lines
};

/// One test suite. All text is escaped, including the characters that XML forbids.
class junit_suite {
public:
    explicit junit_suite(std::string_view subcommand) : subcommand_{subcommand} {}

    void add(junit_case const& test);
    std::string xml(std::string_view hostname) const;

private:
    std::string subcommand_;
    markup cases_;
    std::array<std::size_t, 4> counts_{};  // by result
    double seconds_ = 0;
};

}  // namespace sluice::tools
