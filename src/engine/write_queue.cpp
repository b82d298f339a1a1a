// The write rules W1 to W7 of docs/internals/architecture.md.
#include "detail/transfer_writer.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/engine/write_queue.hpp>

#include <algorithm>
#include <cassert>

namespace sluice::engine {

using detail::session_status;
using detail::transfer_result;
using detail::write_slot;

write_queue::write_queue(session_options const& options) noexcept
    : initial_outgoing_id_{options.next_outgoing_id},
      next_outgoing_id_{options.next_outgoing_id},
      next_delivery_id_{options.next_delivery_id}
{
}

void write_queue::restart(session_options const& options) noexcept
{
    initial_outgoing_id_ = options.next_outgoing_id;
    next_outgoing_id_ = options.next_outgoing_id;
    next_delivery_id_ = options.next_delivery_id;
    remote_window_ = last_peer_window_;  // the peer's window starts at our first id
    low_window_ = std::max(1u, remote_window_ / 2);
}

// ---- requests

void write_queue::add_flow(write_slot* slot, bool echo, bool held)
{
    auto& request = slot ? *slot : session_slot_;
    request.echo_pending = request.echo_pending || echo;
    if (request.flow_pending)
        return;
    request.flow_pending = true;
    if (session_ && session_->pulling_)
        ++session_->counters_.flows_deferred;
    if (round_ > 0)
        owes_transfer_ = true;  // it waits for the next round [rule W3]
    if (held)
        return;
    flows_.push_back(slot);
    wake();
}

void write_queue::release_flow(write_slot& slot)
{
    if (slot.flow_pending)
        flows_.push_back(&slot);
}

void write_queue::add_turn(write_slot& slot) noexcept
{
    if (slot.scheduled)
        return;
    slot.scheduled = true;
    ready_.push_back(slot);
    wake();
    if (remote_window_ < low_window_)
        ask_for_window();
}

void write_queue::remove_turn(write_slot& slot) noexcept
{
    if (!slot.scheduled)
        return;
    slot.scheduled = false;
    ready_.remove(slot);
}

/// [2.5.6]: remote-incoming-window = next-incoming-id + incoming-window - next-outgoing-id, never
/// below 0. It takes 64 bits: the difference can be negative and the window any 32-bit number.
std::error_code write_queue::on_peer_window(std::optional<transfer_id> next_incoming_id,
                                            std::uint32_t window) noexcept
{
    auto const known = next_incoming_id.value_or(initial_outgoing_id_);
    auto const lead = distance(next_outgoing_id_, known);
    if (lead > 0)
        return make_error_code(error::unsent_transfer_acknowledged);
    auto const open = static_cast<std::int64_t>(lead) + static_cast<std::int64_t>(window);
    remote_window_ = static_cast<std::uint32_t>(std::max<std::int64_t>(open, 0));
    low_window_ = std::max(1u, remote_window_ / 2);
    last_peer_window_ = window;
    asked_for_window_ = false;
    wake();
    return {};
}

/// Some peers renew their window only on request, so send one echo for each window. [rule W6]
[[gnu::noinline]] void write_queue::ask_for_window() noexcept
{
    if (asked_for_window_ || ready_.empty()
        || (session_ && session_->state() != session_state::mapped))
        return;
    asked_for_window_ = true;
    add_flow(nullptr, true);
}

// ---- the decision

[[gnu::always_inline]] inline write_queue::step write_queue::next_step(
    session_status const& status) const noexcept
{
    // A detach aborts its link's partial delivery first, if the window admits a frame. [rule W4]
    if (status.control_due) [[unlikely]]
        return status.unfinished && remote_window_ > 0 ? step::abort : step::control;
    auto const flow_waits = !flows_.empty() && status.allows_flows;
    if (flow_waits && (round_ > 0 || !owes_transfer_))  // [rule W3]
        return step::flow;
    if (!ready_.empty() && remote_window_ > 0 && status.allows_transfers) [[likely]]
        return step::transfer;
    return flow_waits ? step::flow : step::idle;
}

// ---- writing

inline void write_queue::count_transfer() noexcept
{
    ++next_outgoing_id_;  // [2.5.6] before any other frame of this session
    --remote_window_;
    if (next_outgoing_id_.value() == 0 && session_) [[unlikely]]
        ++session_->counters_.wraps;
}

/// Counts the link's frame, if it wrote one, and passes the turn on. [rules W1, W5, W7]
[[gnu::always_inline]] inline write_result write_queue::end_turn(write_slot& slot,
                                                                 transfer_result frame) noexcept
{
    if (frame.status != write_status::wrote) [[unlikely]] {
        if (frame.status == write_status::idle && !frame.has_more)
            remove_turn(slot);
        return {.status = frame.status};
    }
    count_transfer();
    if (frame.first_frame)
        ++next_delivery_id_;
    if (!frame.has_more) {
        remove_turn(slot);
    } else if (ready_.size() > 1 && slot.scheduled && !slot.holds_turn) {
        ready_.remove(slot);
        ready_.push_back(slot);
    }
    owes_transfer_ = false;
    if (remote_window_ < low_window_)
        ask_for_window();
    return {.status = write_status::wrote, .size = frame.size};
}

template <class Sink>
[[gnu::noinline]] write_result write_queue::write_flow(Sink& sink, std::span<std::byte> out)
{
    if (round_ == 0) {
        round_ = flows_.size();
        owes_transfer_ = false;
    }
    // Any link's flow also satisfies the session's request. The request stays queued behind that
    // flow, which may find no room. [rule W2]
    if (!flows_.front() && round_ > 1 && !separates_session_flows_)
        std::swap(flows_[0], flows_[1]);
    auto* const slot = flows_.front();
    write_result written;
    if (slot || (session_slot_.flow_pending && (round_ == 1 || separates_session_flows_))) {
        auto const for_session = !slot || !separates_session_flows_;
        auto const echo = for_session && session_slot_.echo_pending;
        written = sink.write_flow(slot, next_outgoing_id_, echo, out);
        if (written.status != write_status::wrote)
            return written;
        if (slot)
            slot->flow_pending = slot->echo_pending = false;
        // A sender that waited for this flow may have asked for a window meanwhile. [rule W6]
        if (for_session && echo == session_slot_.echo_pending)
            session_slot_.flow_pending = session_slot_.echo_pending = false;
    }
    do {
        flows_.pop_front();
    } while (--round_ > 0 && !flows_.front() && !session_slot_.flow_pending);
    if (round_ == 0 && !ready_.empty() && remote_window_ > 0)
        owes_transfer_ = true;  // even if the next flow is requested before there is room for it
    return written;
}

/// A step that returns idle has changed the queue without writing, so the loop decides again.
template <class Sink>
[[gnu::always_inline]] inline write_result write_queue::write_frames(Sink& sink,
                                                                     std::span<std::byte> out,
                                                                     bool many)
{
    auto room = out;
    while (true) {
        auto const status = sink.status();
        auto const next = next_step(status);
        write_result last;
        if (next == step::transfer) [[likely]] {
            auto& slot = *ready_.front();
            last = end_turn(slot, sink.write_transfer(slot, next_delivery_id_, room));
        } else if (next == step::flow) {
            last = write_flow(sink, room);
        } else if (next == step::control) {
            last = sink.write_control(room);
        } else if (next == step::abort) {
            last = end_turn(*status.unfinished, sink.write_abort(*status.unfinished, room));
        } else {
            return {.size = out.size() - room.size()};
        }
        room = room.subspan(last.size);
        if (last.status == write_status::no_room || (!many && last.status == write_status::wrote))
            return {.status = last.status, .size = out.size() - room.size()};
    }
}

write_result write_queue::write_next(detail::frame_sink& sink, std::span<std::byte> out)
{
    return write_frames(sink, out, false);
}

// ---- within a session

/// A frame_sink without virtual calls, so that the transfer path is inlined.
class write_queue::session_sink {
public:
    explicit session_sink(session& s) noexcept : session_{s}
    {
        assert(!s.pulling_);  // a body source must not write
    }

    [[gnu::always_inline]] session_status status() const noexcept
    {
        if (session_.control_.empty() && session_.state() == session_state::mapped) [[likely]]
            return {};
        auto const now = session_.control_.status();  // by member, so that the case above folds
        return {now.unfinished, now.control_due, now.allows_flows, now.allows_transfers};
    }
    write_result write_control(std::span<std::byte> out) { return session_.control_.write(out); }
    write_result write_flow(write_slot* slot, transfer_id next_outgoing_id, bool echo,
                            std::span<std::byte> out)
    {
        return session_.control_.write_flow(static_cast<link*>(slot), next_outgoing_id, echo, out);
    }
    [[gnu::always_inline]] static transfer_result write_transfer(write_slot& slot,
                                                                 delivery_number id,
                                                                 std::span<std::byte> out)
    {
        return detail::transfer_writer{sender_of(slot)}.write(id, out);
    }
    static transfer_result write_abort(write_slot& slot, std::span<std::byte> out)
    {
        return detail::transfer_writer{sender_of(slot)}.write_abort(out);
    }

private:
    static sender& sender_of(write_slot& slot) noexcept
    {
        return static_cast<sender&>(static_cast<link&>(slot));
    }

    session& session_;
};

write_queue::write_queue(session& owner, session_options const& options) noexcept
    : write_queue{options}
{
    session_ = &owner;
}

inline void write_queue::wake() noexcept
{
    if (session_)
        session_->wake();
}

void write_queue::push_attach(link& l) { session_->control_.push_attach(l); }
void write_queue::push_detach(link& l) noexcept { session_->control_.push_detach(l); }
void write_queue::push_end(bool overtake) noexcept { session_->control_.push_end(overtake); }

[[gnu::noinline]] void write_queue::request_flow(link* l, bool echo)
{
    auto const before_attach =
        l && (l->state() == link_state::detached || l->state() == link_state::attach_received);
    add_flow(l, echo, before_attach);
}

void write_queue::schedule(sender& s) noexcept { add_turn(static_cast<link&>(s)); }
void write_queue::unschedule(sender& s) noexcept { remove_turn(static_cast<link&>(s)); }

void write_queue::forget(link& l) noexcept
{
    write_slot& slot = l;
    remove_turn(slot);
    for (std::size_t i = 0; slot.flow_pending && i < flows_.size(); ++i)
        if (flows_[i] == &slot)
            flows_[i] = nullptr;
    session_->control_.forget(l);
}

bool write_queue::wants_write() const noexcept
{
    return next_step(session_->control_.status()) != step::idle;
}

write_result write_queue::write_next(std::span<std::byte> out)
{
    session_sink sink{*session_};
    return write_frames(sink, out, false);
}

write_result write_queue::write_many(std::span<std::byte> out)
{
    session_sink sink{*session_};
    return write_frames(sink, out, true);
}

}  // namespace sluice::engine
