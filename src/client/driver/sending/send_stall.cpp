// What a sender waits for, and the text of the warning.
#include "client/driver/sending/send_stall.hpp"

#include "client/driver/link_core.hpp"

namespace sluice::client::detail {
namespace {

constexpr std::chrono::seconds send_stall_reported_after{30};

}  // namespace

/// Sends behind a message that has begun wait for that message, and not for credit.
send_stall::position send_stall::position_of(engine::sender const& of) noexcept
{
    if (of.queued() == 0 || of.over())
        return {};
    if (of.credit() == 0 && of.unbegun() == of.queued())
        return {obstacle::credit, of.delivery_count().value()};
    if (of.session().remote_incoming_window() == 0)
        return {obstacle::session_window, of.session().next_outgoing_id().value()};
    return {};
}

[[gnu::noinline]] void send_stall::follow(engine::sender const& of) noexcept
try {
    auto const now = position_of(of);
    if (now == std::exchange(seen_, now))
        return;
    if (now.waits_for == obstacle::none)
        return stop();
    link_.core().arm(timer_, send_stall_reported_after);
} catch (std::bad_alloc const&) {  // Only the warning is lost.
}

void send_stall::stop() noexcept
{
    seen_ = {};
    link_.core().disarm(timer_);
}

void send_stall::warn() const
{
    link_.warn(stalled_senders_topic,
               ": sends have waited " + std::to_string(send_stall_reported_after.count())
                   + " s for "
                   + (seen_.waits_for == obstacle::credit ? "credit" : "the peer's session window")
                   + "; the queue may be full, or the broker low on memory or disk");
}

}  // namespace sluice::client::detail
