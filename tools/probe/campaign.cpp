#include "tools/probe/campaign.hpp"

#include "tools/probe/script_run.hpp"

#include <fmt/format.h>

#include <random>

namespace sluice::tools::probe {

broker_runner::broker_runner(broker_target target) : target_{std::move(target)}
{
    std::random_device entropy;
    token_ = fmt::format("probe-{:08x}{:08x}", entropy(), entropy());
    purge();
}

void broker_runner::purge()
{
    script const defaults;
    script_run run{target_, defaults, {token_, ++runs_}, broker_connection::patience};
    run.purge();
    product_ = run.product();
}

outcome broker_runner::run(script const& plan, milliseconds timeout)
{
    auto result = script_run{target_, plan, {token_, ++runs_}, timeout}.execute();
    if (!target_.address.empty() && result.worst() != verdict::pass)
        purge();
    return result;
}

outcome campaign::judge(script const& plan)
{
    auto const attempt = [&](milliseconds timeout) {
        auto result = run_(plan, timeout);
        auto const dropped = std::erase_if(
            result.faults, [&](fault const& f) { return ignored_.contains(f.check); });
        if (dropped > 0 && result.faults.empty())
            result = {.otherwise = verdict::unsupported, .note = "it breaks an ignored check"};
        return result;
    };
    auto first = attempt(timeout_);
    if (first.faults.empty() && first.otherwise == verdict::inconclusive)
        first = attempt(2 * timeout_);
    if (std::ranges::none_of(first.faults, &fault::needs_replay))
        return first;
    auto const second = attempt(2 * timeout_);
    std::erase_if(first.faults, [&](fault const& f) {
        if (!f.needs_replay || second.find(f.check) != nullptr)
            return false;
        first.otherwise = verdict::inconclusive;
        first.note = fmt::format("a replay did not confirm {}", f.check);
        return true;
    });
    return first;
}

fault campaign::shrink(fault const& found)
{
    auto const deadline = probe_clock::now() + shrink_time_max;
    auto const has_time = [&] { return probe_clock::now() < deadline && !interrupted_(); };
    std::vector smaller{found};
    auto candidates = simpler_scripts(parse_script(found.script));
    // After a success the search continues at the same position, and wraps until nothing helps.
    for (std::size_t at = 0, failures = 0; failures < candidates.size() && has_time();) {
        auto const& candidate = candidates[at %= candidates.size()];
        auto const result = run_(candidate, timeout_ / 4);
        if (auto const* const same = result.find(found.check)) {
            smaller.push_back(*same);
            candidates = simpler_scripts(candidate);
            failures = 0;
        } else {
            ++at;
            ++failures;
        }
    }
    if (!found.needs_replay)
        return smaller.back();
    // The short timeout may have misled the search, so go back until a stall is confirmed.
    for (std::size_t back = 1; back < smaller.size() && !interrupted_(); back *= 2) {
        auto const confirmed = judge(parse_script(smaller[smaller.size() - back].script));
        if (auto const* const same = confirmed.find(found.check))
            return *same;
    }
    return found;
}

}  // namespace sluice::tools::probe
