// Turns what a receiver observes into the input of its policy.
#include "client/driver/receiving/adaptive_credit.hpp"

#include <algorithm>

namespace sluice::client::detail {

using std::chrono::microseconds;

void adaptive_credit::read(receiver_counters& into) const noexcept
{
    into.prefetch = window_.load(std::memory_order_relaxed);
    into.round_trip = microseconds{round_trip_us_.load(std::memory_order_relaxed)};
    into.credit_wait = microseconds{credit_wait_us_.load(std::memory_order_relaxed)};
}

void adaptive_credit::on_attached(prefetch_policy::link_facts link) noexcept
{
    link.round_trip = std::chrono::floor<microseconds>(clock::now() - attach_sent_);
    policy_.on_attached(link);
}

void adaptive_credit::on_drain() noexcept
{
    if (is_on())
        state_ = state::drained;
    policy_.on_application_drain();
}

void adaptive_credit::turn_off() noexcept
{
    state_ = state::off;
    window_.store(0, std::memory_order_relaxed);
}

std::optional<std::chrono::milliseconds> adaptive_credit::time_to_review() const noexcept
{
    auto const at = policy_.next_review();
    if (!at || state_ != state::on)
        return std::nullopt;
    // The review moves forward if the round trip turns out to be shorter.
    return std::clamp(std::chrono::ceil<std::chrono::milliseconds>(*at - seen_.now),
                      std::chrono::milliseconds{1}, prefetch_policy::review_interval_min);
}

prefetch_policy::actions adaptive_credit::update(std::optional<link_view> link, supply ready)
{
    changed_ = false;
    more_workers_ = false;
    policy_.keep_messages(keeps_);
    if (link && state_ == state::drained && (ready.calls > 0 || ready.has_handler))
        state_ = state::on;
    if (!link || state_ != state::on)
        return {};
    if (demand_)
        return {.credit =
                    demand_->credit(status(), {.awaited = ready.calls,
                                               .buffered = ready.messages,
                                               .held = link->held,
                                               .is_mid_delivery = link->is_mid_delivery,
                                               .has_waiting_frames = link->waiting_frames > 0})};
    seen_.now = std::chrono::floor<microseconds>(clock::now().time_since_epoch());
    seen_.credit = link->credit;
    seen_.queued = static_cast<std::uint32_t>(ready.messages + link->waiting_frames);
    seen_.queued_bytes = ready.bytes + link->unread_bytes;
    seen_.waiting = seen_.queued == 0 && (ready.calls > 0 || missed_);
    seen_.waiters = std::max(static_cast<std::uint32_t>(ready.calls), free_workers_.load());
    seen_.partial = link->is_mid_delivery;
    auto due = policy_.update(seen_);
    auto const& controller = policy_.controller();
    std::size_t const stock_max = stock_max_;
    auto const room = stock_max - std::min<std::size_t>(stock_max, seen_.queued);
    due.credit = static_cast<std::uint32_t>(std::min<std::size_t>(
        due.credit.value_or(seen_.credit), std::max<std::size_t>(room, seen_.credit)));
    window_.store(controller.window(), std::memory_order_relaxed);
    round_trip_us_.store(controller.round_trip().count(), std::memory_order_relaxed);
    credit_wait_us_.store(controller.credit_wait().count(), std::memory_order_relaxed);
    return due;
}

}  // namespace sluice::client::detail
