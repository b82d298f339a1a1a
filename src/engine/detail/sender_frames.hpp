// A sender's bookkeeping for the frames that it writes. Inline because it runs for every message.
#pragma once

#include "transition.hpp"

#include <sluice/engine/connection.hpp>

namespace sluice::engine {

inline void sender::on_first_frame(outgoing_delivery& d, delivery_number id)
{
    detail::enter(outgoing_table, d.state_, outgoing_event::first_frame, outgoing_state::begun);
    d.id_ = id;
    --unbegun_;
    --credit_;
    ++delivery_count_;
    if (!d.settled_) {
        session_->outgoing_.push(d.id_, d);
        d.indexed_ = true;
    }
}

[[gnu::always_inline]] inline void sender::on_last_frame(outgoing_delivery& d)
{
    auto& s = *session_;
    queue_.remove(d);
    ++s.counters_.deliveries_sent;
    auto const answered = d.outcome_ != outcome_kind::none;
    if (answered) [[unlikely]]
        s.settle_answered(d);
    if (!d.settled_ && !d.remotely_settled_) {
        detail::enter(outgoing_table, d.state_, outgoing_event::last_frame,
                      outgoing_state::unsettled);
        sent_.push_back(d);
        if (d.notify_sent_)
            s.emit({.kind = event_kind::sent, .session = &s, .link = this, .outgoing = &d});
        if (answered) [[unlikely]] {
            detail::enter(outgoing_table, d.state_, outgoing_event::outcome,
                          outgoing_state::answered);
            s.emit({.kind = event_kind::outcome, .session = &s, .link = this, .outgoing = &d});
        }
        return;
    }
    detail::enter(outgoing_table, d.state_, outgoing_event::last_frame_settled,
                  outgoing_state::settled);
    if (d.settled_ && !d.notify_sent_)
        return s.release(d);
    auto const kind = d.settled_ ? event_kind::sent : event_kind::outcome;
    s.emit({.kind = kind, .final = true, .session = &s, .link = this, .outgoing = &d});
}

[[gnu::always_inline]] inline bool sender::after_turn()
{
    if (drain_) [[unlikely]]
        answer_drain();
    return sendable();
}

}  // namespace sluice::engine
