// Dispositions: outcomes of what was sent, settlement of what came. [2.6.12, 2.7.6]
#include "detail/transition.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/engine/session.hpp>

namespace sluice::engine {

void session::settle_outgoing(disposition const& d)
{
    auto const last = d.last.value_or(d.first);
    auto unknown = last.value() - d.first.value() + 1;
    outgoing_.for_each_in(d.first, last, [&](outgoing_delivery& delivery) {
        --unknown;
        apply_outcome(delivery, d);
    });
    if (unknown != 0) [[unlikely]]
        report_stray(d);
}

void session::report_stray(disposition const& d)
{
    if (!connection_.options_.report_strays)
        return;
    connection_.stray_ = stray_frame{.role = d.role,
                                     .session = this,
                                     .first = d.first,
                                     .last = d.last.value_or(d.first),
                                     .settled = d.settled,
                                     .state = {d.state.encoded.begin(), d.state.encoded.end()}};
}

/// Mode second: the last word is the sender's, as soon as it knows the outcome. [2.6.12]
bool session::settles_answered(outgoing_delivery const& d) const noexcept
{
    auto const terminal =
        d.outcome_ >= outcome_kind::accepted && d.outcome_ <= outcome_kind::declared;
    return terminal && d.link_->options_.auto_settle;
}

/// Its receiver stated an outcome before the last frame, which is written now.
void session::settle_answered(outgoing_delivery& d)
{
    if (d.remotely_settled_ || !settles_answered(d))
        return;
    control_.push_disposition(role::sender, d.id_, true, d.remote_state());
    outgoing_.remove(d.id_);
    d.indexed_ = false;
    d.remotely_settled_ = true;
}

[[gnu::always_inline]] inline void session::apply_outcome(outgoing_delivery& d,
                                                          disposition const& what)
{
    if (what.state.empty() && !what.settled)
        return;  // says nothing
    auto& s = *d.link_;
    auto const accepted = is_accepted(what.state);
    if (!what.state.empty()) {
        d.outcome_ = accepted ? outcome_kind::accepted : kind_of(what.state);
        if (accepted)
            d.remote_state_.clear();
        else
            d.remote_state_.assign(what.state.encoded.begin(), what.state.encoded.end());
    }
    auto settled = what.settled;
    if (!settled && settles_answered(d) && d.state_ != outgoing_state::begun) {
        control_.push_disposition(role::sender, d.id_, true,
                                  what.state);  // mode second: the last word is ours [2.6.12]
        settled = true;
    }
    if (settled) {
        outgoing_.remove(d.id_);
        d.indexed_ = false;
        d.remotely_settled_ = true;
    }
    if (d.state_ == outgoing_state::begun || d.state_ == outgoing_state::aborting)
        return;  // told at its end: until then its owner keeps the octets
    if (settled) {
        detail::enter(outgoing_table, d.state_, outgoing_event::settle, outgoing_state::settled);
        s.sent_.remove(d);
    } else {
        detail::enter(outgoing_table, d.state_, outgoing_event::outcome, outgoing_state::answered);
    }
    connection_.emit_delivery(event_kind::outcome, *this, s, &d, nullptr, settled);
}

void session::settle_incoming(disposition const& what)
{
    inbox_.settle_waiting(what);
    incoming_.for_each_in(what.first, what.last.value_or(what.first), [&](incoming_delivery& d) {
        if (!what.state.empty())
            d.remote_state_.assign(what.state.encoded.begin(), what.state.encoded.end());
        if (!what.settled)
            return d.link_->on_sender_state(d);
        incoming_.remove(d.id_);
        d.indexed_ = false;
        d.remotely_settled_ = true;
        if (!d.complete_)
            return;
        auto& r = *d.link_;
        auto const answered = d.state_ == incoming_state::answered;
        if (d.dropped_)
            return r.let_go(d);  // its owner was done with it when it was half here
        d.state_ = *incoming_table.next(d.state_, incoming_event::peer_settles);
        if (answered) {  // the owner waits for this and is done with it
            r.part_with(d);
        }
        d.noted_ = !answered;
        emit({.kind = event_kind::delivery_settled,
              .final = answered,
              .session = this,
              .link = &r,
              .incoming = &d});
    });
}

}  // namespace sluice::engine
