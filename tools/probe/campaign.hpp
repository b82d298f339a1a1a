// Decides which faults of a broker are reported, and shrinks them. No I/O.
#pragma once

#include "tools/probe/checks.hpp"
#include "tools/probe/script.hpp"

#include <functional>

namespace sluice::tools::probe {

/// How long a script waits, and what is known about the broker.
struct run_limits {
    milliseconds timeout{};       ///< the silence that counts as a stall
    milliseconds long_timeout{};  ///< the same, until a check is in `known_stalls`
    check_names known_stalls{};
    bool router = false;  ///< the broker has no queue: a sender's outcome is the consumer's

    /// How much longer to wait after `timeout`.
    milliseconds extra_for(own_check const& check) const
    {
        return std::max(timeout / 4, known_stalls.contains(check.name) ? milliseconds{0}
                                                                       : long_timeout - timeout);
    }
};

using script_runner = std::function<outcome(script const&, run_limits const&)>;

/// A fault that the frames do not prove is reported only if it repeats, and if the broker then
/// still passes an empty script. The first stall of each check has outlasted the long timeout.
class campaign {
public:
    /// The time that one fault may take to shrink.
    static constexpr std::chrono::seconds shrink_time_max{15};

    campaign(script_runner run, run_limits limits, check_names ignored)
        : run_{std::move(run)}, limits_{std::move(limits)}, ignored_{std::move(ignored)}
    {
        limits_.known_stalls = ignored_;
    }

    outcome judge(script const& plan);
    /// The same fault with the smallest script that was found to show it.
    fault shrink(fault const& found);
    /// The number of scripts that have run to their end.
    std::uint64_t runs() const noexcept { return runs_; }

private:
    outcome attempt(script const& plan, run_limits const& limits);
    outcome first_attempt(script const& plan);
    run_limits without_long_wait(milliseconds timeout) const;
    bool repeats(script const& plan, fault& suspected);

    script_runner run_;
    run_limits limits_;
    check_names ignored_;
    std::uint64_t runs_ = 0;
};

}  // namespace sluice::tools::probe
