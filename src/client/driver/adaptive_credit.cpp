// Observes a receiver, and grants the credit that the controller asks for.
#include "client/driver/adaptive_credit.hpp"

#include <sluice/engine/connection.hpp>

#include <algorithm>

namespace sluice::client::detail {

using std::chrono::microseconds;

void adaptive_credit::read(receiver_counters& into) const noexcept
{
    into.prefetch = window_.load(std::memory_order_relaxed);
    into.round_trip = microseconds{round_trip_us_.load(std::memory_order_relaxed)};
    into.credit_wait = microseconds{credit_wait_us_.load(std::memory_order_relaxed)};
}

void adaptive_credit::on_attached() noexcept
{
    controller_.restart(std::chrono::floor<microseconds>(clock::now() - attach_sent_));
}

void adaptive_credit::on_drain() noexcept
{
    if (is_on())
        state_ = state::drained;
    controller_.restart();
}

void adaptive_credit::turn_off() noexcept
{
    state_ = state::off;
    window_.store(0, std::memory_order_relaxed);
}

void adaptive_credit::update(engine::receiver* link, supply ready)
{
    changed_ = false;
    if (link && state_ == state::drained && (ready.call_waits || ready.has_handler)) {
        state_ = state::on;
        granted_ = std::min(total_, seen_.arrived);  // The drain gave the rest back.
    }
    if (!link || state_ != state::on)
        return;
    seen_.now = std::chrono::floor<microseconds>(clock::now().time_since_epoch());
    seen_.credit = link->credit();
    seen_.queued = static_cast<std::uint32_t>(ready.messages + link->waiting_frames());
    seen_.queued_bytes = ready.bytes + link->unread_bytes();
    seen_.waiting = seen_.queued == 0 && (ready.call_waits || missed_);
    seen_.partial = link->is_mid_delivery();
    auto const due = controller_.update(seen_).value_or(seen_.credit);
    auto const used = granted_ - std::min<std::uint64_t>(granted_, seen_.credit);
    auto const credit = static_cast<std::uint32_t>(std::min<std::uint64_t>(due, total_ - used));
    if (credit != seen_.credit) {
        granted_ = used + credit;
        link->reserve(std::max(controller_.window(), credit + seen_.queued),
                      controller_.message_size());
        link->set_credit(credit);
    }
    window_.store(controller_.window(), std::memory_order_relaxed);
    round_trip_us_.store(controller_.round_trip().count(), std::memory_order_relaxed);
    credit_wait_us_.store(controller_.credit_wait().count(), std::memory_order_relaxed);
}

}  // namespace sluice::client::detail
