// What the probe concludes about a peer.
#pragma once

#include "tools/audit/report/history.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::tools::probe {

/// From best to worst.
enum class verdict : std::uint8_t { pass, unsupported, inconclusive, should_broken, must_broken };

inline constexpr std::array<std::string_view, 5> verdict_names{
    "pass", "unsupported", "inconclusive", "SHOULD broken", "MUST broken"};
inline std::string_view name(verdict v) { return verdict_names[static_cast<std::size_t>(v)]; }

struct fault {
    std::string check{};  ///< an auditor rule, or one of own_checks
    std::string section{};
    probe::verdict verdict = verdict::must_broken;
    std::string text{};
    sequence_diagram diagram{};
    bool needs_replay = false;  ///< the frames alone do not prove it
    std::string script{};       ///< the smallest known script that shows it
    std::uint64_t seed = 0;     ///< without a script: of the client's connection
};

/// A check that the auditor cannot make, because it needs the messages or a clock.
struct own_check {
    std::string_view name;
    std::string_view section;
    probe::verdict verdict;
    bool needs_replay;
};

namespace checks {
inline constexpr own_check content{"content", "3.2", verdict::must_broken, false};
inline constexpr own_check aborted{"aborted-delivered", "2.6.14", verdict::must_broken, false};
inline constexpr own_check drain{"drain-unanswered", "2.6.7", verdict::must_broken, true};
inline constexpr own_check echo{"echo-unanswered", "2.7.4", verdict::should_broken, true};
inline constexpr own_check echo_loop{"echo-repeated", "2.7.4", verdict::should_broken, true};
inline constexpr own_check order{"order", "2.6", verdict::should_broken, true};
inline constexpr own_check duplicate{"duplicate", "2.6.12", verdict::should_broken, true};
inline constexpr own_check partial{"delivery-stalled", "2.6.14", verdict::should_broken, true};
inline constexpr own_check missing{"no-delivery", "2.6.7", verdict::should_broken, true};
inline constexpr own_check outcome{"no-outcome", "2.6.12", verdict::should_broken, true};
inline constexpr own_check settlement{"no-settlement", "2.8.3", verdict::should_broken, true};
inline constexpr own_check refused{"legal-frames-refused", "2.8.15", verdict::should_broken, true};
}  // namespace checks

inline constexpr std::array own_checks{checks::content,    checks::aborted, checks::drain,
                                       checks::echo,       checks::order,   checks::duplicate,
                                       checks::partial,    checks::missing, checks::outcome,
                                       checks::settlement, checks::refused, checks::echo_loop};

/// Of one script, or of one client connection.
struct outcome {
    std::vector<fault> faults{};
    probe::verdict otherwise = verdict::pass;  ///< if there is no fault
    std::string note{};                        ///< why it is unsupported or inconclusive

    probe::verdict worst() const
    {
        auto out = otherwise;
        for (auto const& f : faults) out = std::max(out, f.verdict);
        return out;
    }
    fault const* find(std::string_view check) const
    {
        auto const found = std::ranges::find(faults, check, &fault::check);
        return found == faults.end() ? nullptr : &*found;
    }
};

}  // namespace sluice::tools::probe
