// What the probe concludes about a peer.
#pragma once

#include "tools/audit/report/history.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::tools::probe {

using probe_clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

inline double seconds_since(probe_clock::time_point start)
{
    return std::chrono::duration<double>{probe_clock::now() - start}.count();
}

/// From best to worst. `failed` is for faults for which the standard has no MUST or SHOULD.
enum class verdict : std::uint8_t {
    pass,
    skipped,
    unsupported,
    inconclusive,
    expected,
    failed,
    should_broken,
    must_broken
};

inline constexpr std::array<std::string_view, 8> verdict_names{
    "pass",   "skipped",       "unsupported", "inconclusive", "expected failure",
    "failed", "SHOULD broken", "MUST broken"};
inline std::string_view name(verdict v) { return verdict_names[static_cast<std::size_t>(v)]; }

/// What a fault rests on. All but `frames` must repeat before a broker is blamed.
enum class evidence : std::uint8_t {
    frames,
    behaviour,
    silence,  ///< something did not come
    ending,   ///< a link, session or connection ended
};

struct fault {
    std::string check{};    ///< an auditor rule, or one of own_checks
    std::string section{};  ///< of the MUST or SHOULD
    probe::verdict verdict = verdict::must_broken;
    std::string_view rule{};  ///< one sentence, in static storage
    std::string text{};
    sequence_diagram diagram{};
    probe::evidence evidence = evidence::frames;
    std::string script{};    ///< the smallest known script that shows it
    std::uint64_t seed = 0;  ///< without a script: of the client's connection
    std::string settings{};  ///< of that connection
    bool expected = false;
    std::string_view hint{};  ///< what to try next, in static storage

    bool needs_replay() const noexcept { return evidence != evidence::frames; }
};

/// Of one script, or of one client connection.
struct outcome {
    std::vector<fault> faults{};
    probe::verdict otherwise = verdict::pass;  ///< if there is no fault
    std::string note{};                        ///< why it is unsupported or inconclusive
    bool needs_consumer = false;  ///< an outcome came only after the probe had received the message
    milliseconds slowest_answer{};  ///< the longest silence beyond the timeout that an answer ended

    probe::verdict worst() const
    {
        auto out = otherwise;
        for (auto const& f : faults)
            out = std::max(out, f.expected ? verdict::expected : f.verdict);
        return out;
    }
    fault const* find(std::string_view check) const
    {
        auto const found = std::ranges::find(faults, check, &fault::check);
        return found == faults.end() ? nullptr : &*found;
    }
};

}  // namespace sluice::tools::probe
