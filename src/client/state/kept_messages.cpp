// The timetable of kept messages, and their places in the prefetch.
#include "client/state/kept_messages.hpp"

#include <algorithm>
#include <utility>

namespace sluice::client::detail {

kept_messages::kept_messages(std::size_t bytes_max, clock_time pause_max) noexcept
    : bytes_max_{bytes_max},
      pause_{.max = std::min<clock_time>(pause_max, std::chrono::years{100})},
      share_{pause_.max},
      outage_{pause_}
{
}

void kept_messages::on_failure(key id, std::size_t bytes, clock_time started, clock_time now)
{
    auto const [at, is_first] = messages_.try_emplace(id, message{.bytes = bytes});
    auto& m = at->second;
    outage_.on_failure({.is_first = is_first}, now);
    if (is_first) {
        bytes_ += bytes;
        m.suspect_since = outage_.latest_event();
        inside_.emplace(m.suspect_since, id);
    } else {
        auto const cost = now - std::min(std::max(started, failed_at_), now);
        if (auto const unpaid = cost - std::exchange(m.cost, cost); unpaid > clock_time{})
            share_.on_failure(now - unpaid, now);
    }
    failed_at_ = now;
    is_failing_ = true;
    m.due = now + pause_.after(++m.failures);
    pausing_.emplace(m.due, id);
}

bool kept_messages::on_end(key id, ending how, clock_time now)
{
    auto const kept = messages_.extract(id);
    // A message that is refused at its first try is invalid, and says nothing about the backend.
    auto const is_success = how == ending::succeeded;
    if (is_success) {
        outage_.on_success(outage_.next_event());
        share_.on_success(now);
    }
    auto const ends_failures = is_success && std::exchange(is_failing_, false);
    if (!kept)
        return ends_failures;
    auto const& m = kept.mapped();
    if (is_success)  // Its failure was not for good, so the others may succeed too.
        share_ = retry_share{pause_.max};
    else if (how == ending::given_up && !others_succeeded(m))
        outage_.on_give_up(m.failures, now);
    bytes_ -= m.bytes;
    pausing_.erase({m.due, id});
    inside_.erase(m.suspect_since);
    has_reported_ = false;
    return true;
}

kept_messages::actions kept_messages::review(std::uint32_t prefetch, clock_time now)
{
    actions due;
    due.next_review = start_retries(due.retry, now);
    auto const makes_room = prefetch > 1 && !is_at_limit();
    if (auto const probe = makes_room ? make_room(due.exclude, prefetch, now) : std::nullopt)
        due.next_review = std::min(due.next_review.value_or(*probe), *probe);
    auto const is_blocked =
        !makes_room && inside_.size() >= prefetch && (prefetch == 1 || is_at_limit());
    due.reports_stall = is_blocked && !std::exchange(has_reported_, true);
    due.is_stalled =
        is_blocked || (count() > 0 && outage_.state(false, now) == outage_detector::health::outage);
    return due;
}

/// @returns when the next one may start
std::optional<clock_time> kept_messages::start_retries(std::vector<key>& into, clock_time now)
{
    auto const has_share = now >= share_.next_retry();
    // Cheap retries go with the first one, so that a batch stays together.
    for (clock_time further_cost{}; !pausing_.empty(); pausing_.erase(pausing_.begin())) {
        auto const id = pausing_.begin()->second;
        auto const& m = messages_.at(id);
        auto const is_last = outage_.is_last_try(m.failures) && !others_succeeded(m);
        auto const due = is_last ? std::max(m.due, outage_.next_last_try()) : m.due;
        further_cost += into.empty() ? clock_time{} : m.cost;
        if (now < due || !has_share || further_cost > retry_share::burst)
            return std::max(due, share_.next_retry());
        if (is_last)
            outage_.on_last_try(now);
        if (m.cost > clock_time{})
            share_.on_failure(now, now + m.cost);
        into.push_back(id);
    }
    return std::nullopt;
}

/// @returns when the next probe is due, if it has to wait for that
std::optional<clock_time> kept_messages::make_room(std::vector<key>& into, std::uint32_t prefetch,
                                                   clock_time now)
{
    auto const exclude_oldest = [&] { into.push_back(inside_.extract(inside_.begin()).mapped()); };
    while (!inside_.empty() && inside_.begin()->first < outage_.latest_success()) exclude_oldest();
    if (inside_.size() < prefetch)
        return std::nullopt;
    if (now < outage_.next_take())
        return outage_.next_take();
    while (inside_.size() >= prefetch) exclude_oldest();
    return std::nullopt;
}

}  // namespace sluice::client::detail
