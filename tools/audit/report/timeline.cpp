// Stall detection.
#include "tools/audit/report/timeline.hpp"

#include <algorithm>
#include <tuple>

namespace sluice::tools {

void link_timeline::close_period(audit::time_point now, bool however_short)
{
    auto period = std::exchange(current_, {.from = now});
    period.to = now;
    if (period.cause == stall_cause::unknown || (period.length() < stall_min_ && !however_short))
        return;
    ++stall_count;
    auto const weight = [](link_stall const& s) {
        return std::tuple{s.blocked(), s.to_the_end, s.length()};
    };
    auto const position = std::find_if(stalls.begin(), stalls.end(),
                                       [&](auto const& s) { return weight(s) < weight(period); });
    if (position == stalls.begin())
        before_main_stall = history.diagram();
    stalls.insert(position, period);
    if (stalls.size() > stalls_max)
        stalls.pop_back();
}

void link_timeline::update(audit::time_point now, link_sample const& sample, bool progress)
{
    if (progress || sample.cause != current_.cause)
        close_period(now);
    current_.cause = sample.cause;
    current_.credit = sample.credit;
    // A settlement that arrives just before the stall ends is what ends it.
    if (now - current_.from < stall_min_)
        current_.unsettled = sample.unsettled;
    current_.deliveries = sample.deliveries;
    deliveries.record(now, sample.deliveries);
    credit.record(now, sample.credit);
    unsettled.record(now, sample.unsettled);
}

void link_timeline::interrupt(audit::time_point known_until)
{
    about.estimated = true;
    close_period(known_until);
}

void link_timeline::finish(audit::time_point now, bool still_open)
{
    to = now;
    current_.to_the_end = true;
    // A capture ends with its last packet, which is where a stall without heartbeats starts.
    close_period(now, still_open && current_.blocked());
}

}  // namespace sluice::tools
