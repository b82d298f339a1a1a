// What a session does with the frames of its peer, and what it answers to those that break a rule.
// [2.5, 2.6]
#include "codec/wording.hpp"
#include "detail/creation_order.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/engine/detail/fault_of.hpp>
#include <sluice/engine/session.hpp>

#include <cassert>

namespace sluice::engine {

using detail::fault_of;

constexpr std::size_t unanswered_max = 64;  // sessions that wait for a free channel

template <class T>
bool session::decode_or_fail(bytes_view body, T& out)
{
    auto rest = body;
    if (!decode(rest, out) && rest.empty()) [[likely]]
        return true;
    connection_.fail(error::invalid_value, condition::decode_error, fault_of(body, out));
    return false;
}

void session::on_begin(sluice::begin const& b, bytes_view encoded)
{
    remote_bytes_.assign(encoded.begin(), encoded.end());
    bytes_view in{remote_bytes_};
    std::ignore = decode(in, remote_);
    window_.on_begin(b.next_outgoing_id);
    [[maybe_unused]] auto const in_state = step(session_event::receive_begin);
    assert(in_state);
    std::ignore = queue_.on_peer_window(std::nullopt, b.incoming_window);
    if (state_ != session_state::mapped)
        return;
    emit({.kind = event_kind::session_begun, .session = this});
    // Links whose attach waited for the peer's handle-max and lie beyond it fail here, unsent.
    // [2.7.2]
    for (auto* const l : detail::creation_order::of(links_)) {
        if (!l->attach_queued_ || l->local_handle_.value <= remote_.handle_max.value)
            continue;
        drop_unsent(*l, error::handle_max_exceeded);
    }
    wake();
}

void session::on_frame(std::uint64_t descriptor, bytes_view body)
{
    if (descriptor == 0x17)
        return on_end(body);
    if (!takes_frames())
        return;
    switch (descriptor) {
    case 0x12: return on_attach(body);
    case 0x13: return on_flow(body);
    case 0x14: return on_transfer(body);
    case 0x15: return on_disposition(body);
    default: assert(descriptor == 0x16); return on_detach(body);
    }
}

void session::on_attach(bytes_view body)
{
    attach a;
    if (!decode_or_fail(body, a))
        return;
    auto const h = a.handle;
    // What it is allowed a peer knows from our begin.
    if (h.value > options_.handle_max && state_ != session_state::begin_received)
        return connection_.fail(error::handle_max_exceeded, condition::framing_error,
                                "attach with handle " + std::to_string(h.value) + "; handle-max is "
                                    + std::to_string(options_.handle_max) + " [2.7.2]");
    if (auto const* const other = find_remote(h))
        return connection_.fail(error::handle_in_use, condition::handle_in_use,
                                "attach of '" + std::string{a.name} + "' with handle "
                                    + std::to_string(h.value) + ", which link '" + other->name()
                                    + "' uses [2.7.3]");
    auto const own = a.role == role::sender ? role::receiver : role::sender;
    auto* l = find_half_attached(a.name, own);
    // Azure IoT Hub refuses an attach with one of the same role, which would be a link of nothing.
    if (!l && a.source.empty() && a.target.empty())
        l = find_half_attached(a.name, a.role);
    // Microsoft.Azure.Amqp leaves the count out and means 0. Who refuses has nothing to count.
    auto const needs_count = options_.policy == flow_policy::strict && !(l && a.source.empty());
    if (a.role == role::sender && !a.initial_delivery_count && needs_count)
        return fail(error::missing_mandatory_field, condition::invalid_field,
                    "attach of sender '" + std::string{a.name}
                        + "' without initial-delivery-count [2.7.3]");
    constexpr std::size_t least = 64;  // of an attach that refuses, beside its name
    if (!l && a.name.size() + least > connection_.outgoing_frame_max_)
        return fail(error::too_large, condition::frame_size_too_small,
                    "attach of a link whose name has " + std::to_string(a.name.size())
                        + " bytes: the reply would exceed the peer's max-frame-size [2.7.1]");
    if (!l)
        l = &make_remote_link(a);
    bind_remote(*l, h);
    connection_.pause_if_numbers_are_used_up(this);
    answer_attach(*l, a, body);
}

link& session::make_remote_link(attach const& a)
{
    link_options o;
    o.name = std::string{a.name};
    o.snd_settle_mode = a.snd_settle_mode;
    o.rcv_settle_mode = a.rcv_settle_mode;
    if (a.role == role::sender)
        return keep(std::unique_ptr<link>{new receiver{*this, std::move(o)}});
    return keep(std::unique_ptr<link>{new sender{*this, std::move(o)}});
}

void session::answer_attach(link& l, attach const& a, bytes_view encoded)
{
    l.adopt_remote(encoded);
    no_more_half_attached(l);
    auto const asked = !l.has_local_handle_;
    auto const crossed = l.attach_queued_;  // both sides attach at once, ours is not written yet
    l.step(link_event::receive_attach);
    if (l.role_ == role::receiver)
        static_cast<receiver&>(l).on_attached();
    if (asked)
        return emit({.kind = event_kind::link_requested, .session = this, .link = &l});
    if (l.state_ != link_state::attached && !crossed)
        return;  // we have sent our detach meanwhile
    l.settle_modes();
    // A null terminus on the peer's side refuses the link; the detach that says why follows.
    // [2.6.3]
    auto const& theirs = l.role_ == role::sender ? a.target : a.source;
    auto const& ours = l.role_ == role::sender ? l.options_.target : l.options_.source;
    l.refused_ = theirs.empty() && !ours.empty();
    if (l.refused_)
        return;
    auto* const s = l.role_ == role::sender ? static_cast<sender*>(&l) : nullptr;
    if (s)
        s->on_attached();
    if (crossed)
        return;
    emit({.kind = event_kind::link_attached, .session = this, .link = &l});
    if (s)
        s->wake();
}

bool session::check_flow(flow const& f)
{
    ++counters_.flows_received;
    if (f.next_outgoing_id != window_.counted()) {
        ++counters_.flow_mismatches;
        auto const expected = window_.counted().value();
        auto const actual = f.next_outgoing_id.value();
        if (options_.policy == flow_policy::strict) {
            fail(error::window_violation, condition::window_violation,
                 "flow with next-outgoing-id " + std::to_string(actual) + "; "
                     + std::to_string(expected)
                     + " is the id after the last transfer frame received [2.5.6]");
            return false;
        }
        emit({.kind = event_kind::flow_mismatch,
              .session = this,
              .expected = expected,
              .actual = actual});
    }
    if (window_.on_flow(f.next_outgoing_id))
        queue_.request_flow(nullptr, false);
    if (queue_.on_peer_window(f.next_incoming_id, f.incoming_window)) {
        fail(error::unsent_transfer_acknowledged, condition::window_violation,
             "flow with next-incoming-id "
                 + (f.next_incoming_id ? std::to_string(f.next_incoming_id->value())
                                       : "absent (meaning the initial id),")
                 + " ahead of " + std::to_string(next_outgoing_id().value())
                 + ", the id of the next transfer to be sent [2.5.6]");
        return false;
    }
    return true;
}

void session::on_flow(bytes_view body)
{
    flow f;
    if (!decode_or_fail(body, f) || !check_flow(f))
        return;
    if (!f.handle && options_.policy == flow_policy::strict
        && (f.delivery_count || f.link_credit || f.available || f.drain))
        return fail(error::invalid_value, condition::invalid_field,
                    "flow with a link's fields and no handle [2.7.4]");
    auto* const l = f.handle ? find_remote(*f.handle) : nullptr;
    if (f.handle && !l)
        return fail(error::unattached_handle, condition::unattached_handle,
                    "flow for handle " + std::to_string(f.handle->value)
                        + ", which is not attached [2.6.2]");
    if (!l || l->reported_) {  // the session's, or crossed with our detach
        if (f.echo)
            queue_.request_flow(nullptr, false);
        return;
    }
    if (l->role_ == role::sender)
        static_cast<sender*>(l)->on_flow(f);
    else
        static_cast<receiver*>(l)->on_flow(f);
}

[[gnu::always_inline]] inline void session::route_transfer(transfer& t, bytes_view payload)
{
    auto* const l = find_remote(t.handle);
    if (!l || l->role_ == role::sender) [[unlikely]]
        return refuse_transfer(l, t);
    inbox_.on_transfer(static_cast<receiver&>(*l), t, payload);
    if (!t.state.empty()) [[unlikely]]
        report_if_dropped(*l, t);
}

void session::on_transfer(bytes_view body)
{
    auto& t = scratch_;  // decode() sets all of it: made once instead of once a message
    if (decode(body, t)) [[unlikely]]
        return connection_.fail(error::invalid_value, condition::decode_error, fault_of(body, t));
    route_transfer(t, body);
}

/// @pre `performative` has been decoded before
void session::on_staged_transfer(bytes_view performative, bytes_view payload)
{
    std::ignore = decode(performative, scratch_);
    route_transfer(scratch_, payload);
}

void session::report_if_dropped(link const& l, transfer const& t)
{
    if (!l.attached() || l.detach_queued_ || l.reported_)
        report_stray({.role = role::sender, .state = t.state});
}

void session::refuse_transfer(link* l, transfer const& t)
{
    if (!l)
        return fail(error::unattached_handle, condition::unattached_handle,
                    "transfer for handle " + std::to_string(t.handle.value)
                        + ", which is not attached [2.6.2]");
    inbox_.on_stray_transfer(t);
    if (!l->reported_)
        fail_link(*l, error::invalid_state, condition::not_allowed,
                  "transfer from the receiver of link '" + l->name() + "' [2.7.5]");
}

void session::on_disposition(bytes_view body)
{
    disposition d;
    if (!decode_or_fail(body, d))
        return;
    ++counters_.dispositions_received;
    auto const last = d.last.value_or(d.first);
    if (precedes(last, d.first))
        return fail(error::invalid_delivery_id, condition::invalid_field,
                    "disposition whose last, " + std::to_string(last.value())
                        + ", precedes its first, " + std::to_string(d.first.value()) + " [2.7.6]");
    if (d.role == role::receiver)
        settle_outgoing(d);
    else
        settle_incoming(d);
}

void session::on_detach(bytes_view body)
{
    detach d;
    if (!decode_or_fail(body, d))
        return;
    auto* const l = find_remote(d.handle);
    if (!l)
        return fail(error::unattached_handle, condition::unattached_handle,
                    "detach for handle " + std::to_string(d.handle.value)
                        + ", which is not attached [2.6.2]");
    remote_handles_.erase(d.handle.value);
    l->has_remote_handle_ = false;
    l->closed_by_peer_ = d.closed;
    if (d.error)
        l->error_ = amqp_error::from(d.error);
    l->step(link_event::receive_detach);
    if (l->state_ == link_state::ended) {
        auto const code =
            d.error ? make_error_code(error::link_detached_by_peer) : std::error_code{};
        report_link_end(*l, code);
        return unbind(*l);
    }
    auto const code = l->refused_ ? error::link_refused : error::link_detached_by_peer;
    report_link_end(*l, make_error_code(code));
    l->overtake_ = true;  // ours goes out at once, nothing can be finished any more
    if (l->detach_queued_) {
        l->detach_closed_ = l->detach_closed_ || d.closed;  // [2.6.6]
        wake();
    } else {
        l->detach_closed_ = d.closed;
        if (!l->has_local_handle_) {  // never accepted: attach, then detach [2.6.3]
            if (bind_local(*l))
                queue_.push_attach(*l);
            else if (handles_are_used_up())
                ++unanswered_;  // until an answer frees a handle
            else
                return fail(error::handle_max_exceeded, condition::not_allowed,
                            "link '" + l->name()
                                + "' cannot be answered: the handles up to handle-max are in use "
                                  "[2.7.2]");
        } else if (!l->attach_queued_) {
            queue_.push_detach(*l);  // else write_attach() sees to it
        }
    }
    connection_.pause_if_numbers_are_used_up(this);
}

void session::on_end(bytes_view body)
{
    sluice::end e;
    if (!decode_or_fail(body, e))
        return;
    if (e.error)
        error_ = amqp_error::from(e.error);
    ended_by_peer_ = state_ == session_state::mapped || state_ == session_state::begin_received;
    [[maybe_unused]] auto const in_state = step(session_event::receive_end);
    assert(in_state);  // Only a session that the peer has begun and not ended has a remote channel.
    connection_.release_remote_channel(*this);
    auto const asked_for =
        control_.end_queued() && end_error_.empty() && !e.error;  // both sides ended at once
    if (state_ == session_state::ended) {
        auto const code =
            e.error ? make_error_code(error::session_ended_by_peer) : std::error_code{};
        return finish(code);
    }
    if (!control_.begin_queued()
        && !connection_.has_channel(*this)) {  // never accepted: begin, then end [2.5.1]
        if (connection_.bind_channel(*this))
            control_.push_begin();
        else if (connection_.unanswered_ >= unanswered_max)  // the peer takes no answer to this one
            return on_connection_lost(make_error_code(error::session_ended_by_peer), {});
    }
    if (connection_.has_channel(*this))
        queue_.push_end(true);
    else
        ++connection_.unanswered_;  // until an answer frees a channel
    connection_.pause_if_numbers_are_used_up(nullptr);
    end_code_ = asked_for ? std::error_code{} : make_error_code(error::session_ended_by_peer);
    finish(end_code_);
}

}  // namespace sluice::engine
