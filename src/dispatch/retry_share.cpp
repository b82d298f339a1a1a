// The time that failed retries owe to other listeners.
#include "dispatch/retry_share.hpp"

#include <algorithm>

namespace sluice::dispatch::detail {

retry_share::clock_time retry_share::next_retry() const noexcept
{
    auto const due = std::chrono::duration_cast<clock_time>(spent_until_) - burst;
    return others_succeed_ || due - failed_at_ <= pause_max_ ? due : failed_at_ + pause_max_;
}

void retry_share::on_failure(clock_time started, clock_time now) noexcept
{
    forgive_if_idle(started);
    spent_until_ = std::max<fine_time>(spent_until_, started) + 4 * fine_time{now - started};
    failed_at_ = now;
    others_succeed_ = false;
}

void retry_share::on_success(clock_time now) noexcept
{
    forgive_if_idle(now);
    others_succeed_ = true;
}

/// If nothing has succeeded for a whole pause, the retries have taken their time from nobody.
void retry_share::forgive_if_idle(clock_time now) noexcept
{
    if (!others_succeed_ && now - failed_at_ >= pause_max_)
        spent_until_ = std::min<fine_time>(spent_until_, now);
}

}  // namespace sluice::dispatch::detail
