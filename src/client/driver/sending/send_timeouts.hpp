// Starts, extends and expires the timeouts of a sender's sends.
#pragma once

#include "client/driver/send_call.hpp"
#include "client/state/send_ledger.hpp"

namespace sluice::client::detail {

/// All sends share one timer. A send that is due gets sender_core::cancel(). Strand only.
class send_timeouts {
public:
    using send = send_ledger<send_call>::entry;

    send_timeouts(sender_core& link, send_ledger<send_call>& sends);

    /// Keeps an earlier deadline.
    void limit(send& s, clock_time due);
    /// Call when there is credit for `s`. It does nothing if the timeout runs already.
    void start(send& s);
    /// `s` has lost its credit. Only the deadline of the whole call remains.
    static void suspend(send& s) noexcept;
    /// `s` has timed out, and must not do so again if it stays pending.
    static void lift(send& s) noexcept;
    /// The tick samples progress once a second, and also drives a resumption.
    void start_tick();
    void stop() noexcept;

private:
    bool has_default_timeout(send const& s) const noexcept;
    /// @returns whether a send has the default timeout running
    bool sample_progress(bool extends);
    void on_tick();
    void on_due();

    sender_core& link_;
    send_ledger<send_call>& sends_;
    bool const default_timeout_;
    timer due_{[this] { on_due(); }};
    timer tick_{[this] { on_tick(); }};
};

}  // namespace sluice::client::detail
