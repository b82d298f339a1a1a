// Deadlines, and the progress that extends the default one.
#include "client/driver/sending/send_timeouts.hpp"

#include "client/driver/sender_core.hpp"

#include <sluice/net/never.hpp>

namespace sluice::client::detail {
namespace {

constexpr milliseconds progress_period{1'000};

}  // namespace

send_timeouts::send_timeouts(sender_core& link, send_ledger<send_call>& sends)
    : link_{link},
      sends_{sends},
      default_timeout_{link.options().timeout.count() == 0 && link.session()->has_default_timeout()}
{
}

void send_timeouts::limit(send& s, clock_time due)
{
    if (sends_.limit(s, due))
        link_.core().arm(due_, due - link_.core().now());
}

void send_timeouts::start(send& s)
{
    auto const* const extras = s.call.extras.get();
    if (s.timing || (extras && extras->timed_from_finish))
        return;
    s.timing = true;
    auto const allowed = extras && extras->timeout.count() != 0 ? extras->timeout : link_.timeout();
    if (allowed < net::never)
        limit(s, link_.core().now() + allowed);
    if (!tick_.armed() && has_default_timeout(s))
        start_tick();
}

void send_timeouts::suspend(send& s) noexcept
{
    s.timing = false;
    s.due = s.call.extras ? s.call.extras->deadline : clock_time::max();
}

void send_timeouts::lift(send& s) noexcept
{
    s.due = clock_time::max();
    s.call.extras->timeout = no_timeout;
}

void send_timeouts::start_tick() { link_.core().arm(tick_, progress_period); }

void send_timeouts::stop() noexcept
{
    link_.core().disarm(due_);
    link_.core().disarm(tick_);
}

inline bool send_timeouts::has_default_timeout(send const& s) const noexcept
{
    return default_timeout_ && !(s.call.extras && s.call.extras->timeout.count() != 0);
}

/// The default timeout counts time without progress. Sampling keeps that off the path of a send.
bool send_timeouts::sample_progress(bool extends)
{
    auto watched = false;
    auto const written = [](send_call const& call) {
        auto const count = call.delivery ? call.delivery->sent_bytes() : 0;
        return write_progress{.bytes = count, .partial = count > 0 && !call.is_written()};
    };
    sends_.sample_progress(written, [&](send& s, bool advanced) {
        if (!s.timing || !has_default_timeout(s))
            return;
        watched = true;
        if (advanced && extends)
            s.due = link_.core().now() + link_.timeout();
    });
    return watched;
}

void send_timeouts::on_tick()
{
    auto const resuming = link_.is_resuming();
    if (sample_progress(true) || resuming)
        start_tick();
    if (resuming)
        link_.on_resumption_tick();
}

void send_timeouts::on_due()
{
    if (tick_.armed())
        sample_progress(true);
    for (auto const id : sends_.expire(link_.core().now()))
        link_.cancel(id, make_error_code(error::timed_out));
    if (tick_.armed())
        sample_progress(false);  // A timeout is no progress for the sends behind it.
    if (sends_.next_due() != clock_time::max())
        link_.core().arm(due_, sends_.next_due() - link_.core().now());
}

}  // namespace sluice::client::detail
