#include "tools/probe/campaign.hpp"

#include <format>
#include <utility>

namespace sluice::tools::probe {

outcome campaign::attempt(script const& plan, run_limits const& limits)
{
    auto result = run_(plan, limits);
    ++runs_;
    // A broker that was this slow once is not blamed for less.
    limits_.timeout =
        std::max(limits_.timeout, std::min(result.slowest_answer, limits_.long_timeout));
    drop_ignored(result, ignored_);
    return result;
}

run_limits campaign::without_long_wait(milliseconds timeout) const
{
    return {.timeout = timeout, .router = limits_.router};
}

outcome campaign::first_attempt(script const& plan)
{
    auto result = attempt(plan, limits_);
    if (!result.faults.empty())
        return result;
    if (result.needs_consumer && !limits_.router) {
        limits_.router =
            attempt(parse_script("send:1"), without_long_wait(limits_.timeout)).needs_consumer;
        return limits_.router ? attempt(plan, limits_) : result;
    }
    auto patient = limits_;
    patient.timeout *= 2;
    return result.otherwise == verdict::inconclusive ? attempt(plan, patient) : result;
}

/// A broker that fails may or may not get its close frame out, so one ending confirms another. The
/// one with an error text is kept.
bool campaign::repeats(script const& plan, fault& suspected)
{
    auto const limits = without_long_wait(2 * limits_.timeout);
    for (auto tries = suspected.evidence == evidence::silence ? 1 : 3; tries > 0; --tries) {
        for (auto const& f : attempt(plan, limits).faults) {
            auto const both_end =
                f.evidence == evidence::ending && f.evidence == suspected.evidence;
            if (f.check != suspected.check && !both_end)
                continue;
            if (suspected.check == checks::lost.name)
                suspected = f;
            auto const control = attempt({}, limits);
            return std::ranges::none_of(control.faults, &fault::needs_replay)
                   && control.worst() != verdict::inconclusive;
        }
    }
    return false;
}

outcome campaign::judge(script const& plan)
{
    auto result = first_attempt(plan);
    for (auto& f : std::exchange(result.faults, {})) {
        if (f.needs_replay() && !repeats(plan, f)) {
            result.otherwise = verdict::inconclusive;
            result.note = std::format("a replay did not confirm {}: {}", f.check, f.text);
            continue;
        }
        if (f.evidence == evidence::silence)
            limits_.known_stalls.insert(f.check);
        result.faults.push_back(std::move(f));
    }
    return result;
}

fault campaign::shrink(fault const& found)
{
    auto const deadline = probe_clock::now() + shrink_time_max;
    auto const has_time = [&] { return probe_clock::now() < deadline; };
    std::vector smaller{found};
    auto candidates = simpler_scripts(parse_script(found.script));
    // After a success the search continues at the same position, and wraps until nothing helps.
    for (std::size_t at = 0, failures = 0; failures < candidates.size() && has_time();) {
        auto const& candidate = candidates[at %= candidates.size()];
        auto const result = attempt(candidate, without_long_wait(limits_.timeout / 4));
        if (auto const* const same = result.find(found.check)) {
            smaller.push_back(*same);
            candidates = simpler_scripts(candidate);
            failures = 0;
        } else {
            ++at;
            ++failures;
        }
    }
    if (!found.needs_replay())
        return smaller.back();
    // The short timeout may have misled the search, so go back until a stall is confirmed.
    for (std::size_t back = 1; back < smaller.size(); back *= 2) {
        auto patient = limits_;
        patient.known_stalls.erase(found.check);
        auto const confirmed =
            attempt(parse_script(smaller[smaller.size() - back].script), patient);
        if (auto const* const same = confirmed.find(found.check))
            return *same;
    }
    return found;
}

}  // namespace sluice::tools::probe
