// Checking and putting together what a session receives.
#include "detail/body_assembler.hpp"
#include "detail/transition.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/engine/delivery_inbox.hpp>

#include <algorithm>
#include <cassert>

namespace sluice::engine {

delivery_inbox::delivery_inbox(session& owner, session_options const& options) noexcept
    : session_{owner}, buffered_max_{options.buffered_bytes_max}
{
}

delivery_inbox::reservation delivery_inbox::reserve(reservation earlier, std::uint32_t messages,
                                                    std::size_t message_size) noexcept
{
    buffered_max_ -= earlier.bytes;
    auto const size = std::min<std::uint64_t>(message_size, detail::incoming_window::capacity_max);
    // A peer may use smaller frames than we allow; twice as many also cover their headers.
    auto const frames_each = 1 + 2 * size / session_.connection_.options().max_frame_size;
    auto const octets = std::min<std::uint64_t>(messages * size, SIZE_MAX - buffered_max_);
    auto const frames = session_.window_.reserve(earlier.frames, messages * frames_each);
    reservation const added{.frames = frames,
                            .bytes = static_cast<std::size_t>(octets)};
    buffered_max_ += added.bytes;
    return added;
}

detail::incoming_window::situation delivery_inbox::situation() const noexcept
{
    return {.waiting = waiting_.size(), .now = session_.connection_.last_received_};
}

/// `link` is null if the frame will be dropped. @returns false if the session has ended instead
inline bool delivery_inbox::count_frame(receiver const* link, transfer const& t, std::size_t size)
{
    auto& window = session_.window_;
    // The usual frame needs none of the facts, which cost 2 % of a small message to gather.
    if (!window.follows_credit() && precedes(window.counted(), window.edge())) [[likely]] {
        window.on_transfer({}, {});
    } else {
        auto const continues = link ? link->is_mid_delivery() : !t.delivery_id;
        auto const verdict =
            window.on_transfer({.size = size, .more = t.more, .continues = continues}, situation());
        if (verdict.flow)
            session_.queue_.request_flow(nullptr, false);
        if (!verdict.accepted)
            return refuse_beyond_window(t), false;
    }
    ++session_.counters_.transfers_received;
    return true;
}

void delivery_inbox::request_window_if_due()
{
    if (session_.window_.check_renewal(situation()))
        session_.queue_.request_flow(nullptr, false);
}

// Not inlined: each transfer that is none would pay for it.
[[gnu::noinline]] void delivery_inbox::on_stray_transfer(transfer const& t)
{
    if (!count_frame(nullptr, t, 0))
        return;
    // Crossed with our detach: dropped, but its delivery-id was used [2.6.6]. The session does not
    // end with errant-link after an error [2.6.5]: until the peer's detach comes, nothing tells
    // whether it knew of ours, and other links use the session.
    count_delivery(t);
    request_window_if_due();
}

/// Of a frame that is not taken in: the next delivery, on whichever link, goes by its id.
void delivery_inbox::count_delivery(transfer const& t) noexcept
{
    if (!t.delivery_id)
        return;
    // A link that has failed may repeat or skip ids, so it never decides where the sequence stands.
    if (*t.delivery_id == next_delivery_id_)
        ++next_delivery_id_;
    else if (precedes(next_delivery_id_, *t.delivery_id))
        knows_delivery_id_ = false;
}

void delivery_inbox::on_transfer(receiver& link, transfer& t, bytes_view payload)
{
    // One branch for what is hardly ever true.
    auto const ends = (link.refused_ | link.detach_queued_ | link.reported_) != 0;
    if (link.state_ != link_state::attached || ends) [[unlikely]] {
        on_stray_transfer(t);
        if (link.state_ == link_state::attach_received)
            link.on_early_transfer();
        return;
    }
    if (!count_frame(&link, t, payload.size()))
        return;
    auto const first = !link.is_mid_delivery();
    if (first ? !check_first(link, t) : !check_continuation(link, t))
        return;
    if (t.more && link.options_.streamed) [[unlikely]]
        session_.window_.on_streamed(payload.size(), situation().now);
    if (must_wait(link, first, payload.size())) [[unlikely]] {
        if (!first && link.waiting_frames_ == 0)
            link.half_id_ = link.partial_->id_;
        wait(link, t, payload, first);
    } else if (!first || !admit_whole(link, t, payload))
        admit(link, t, payload, first, nullptr);
    request_window_if_due();
}

void delivery_inbox::stage(receiver* link, transfer const& t, bytes_view piece, std::size_t size)
{
    // A frame that may have to wait is kept apart from its delivery.
    auto const direct = link && link->waiting_frames_ == 0 && !link->options_.streamed;
    auto* const half = direct ? link->partial_ : nullptr;
    auto const continues =
        half && !half->dropped_ && half->body_.capacity() > detail::small_body_max;
    session_.connection_.bodies().begin_frame(piece, size, continues ? half : nullptr,
                                              direct && !half && t.more);
}

void delivery_inbox::refuse_first(receiver& link, transfer const& t)
{
    if (!t.delivery_id || !t.delivery_tag)
        return session_.fail_link(link, error::missing_mandatory_field, condition::invalid_field,
                                  std::string{"the first transfer of a delivery has no "}
                                      + (t.delivery_id ? "delivery-tag" : "delivery-id")
                                      + " [2.7.5]");
    if (asks_for_second(link, t))
        return session_.fail_link(link, error::invalid_value, condition::invalid_field,
                                  "delivery " + std::to_string(t.delivery_id->value())
                                      + " asks for rcv-settle-mode second, but its link uses first "
                                        "[2.7.5]");
    session_.fail_link(link, error::transfer_limit_exceeded, condition::transfer_limit_exceeded,
                       "delivery " + std::to_string(t.delivery_id->value()) + " at delivery-count "
                           + std::to_string(link.delivery_count().value()) + " is beyond the limit "
                           + std::to_string(link.credit_.limit().value()) + " [2.6.7]");
}

/// "If the negotiated link value is first, then it is illegal to set this field to second." [2.7.5]
/// The receiver's own value is the one in use. [2.7.3]
inline bool delivery_inbox::asks_for_second(receiver const& link, transfer const& t) noexcept
{
    return t.rcv_settle_mode == receiver_settle_mode::second
           && link.options_.rcv_settle_mode == receiver_settle_mode::first;
}

inline bool delivery_inbox::check_first(receiver& link, transfer& t)
{
    assert(!t.delivery_tag || t.delivery_tag->size() <= 32);  // The decoder refuses a longer one.
    auto const complete = t.delivery_id && t.delivery_tag;
    auto const usual = complete && knows_delivery_id_ && *t.delivery_id == next_delivery_id_
                       && link.credit_.granted() != 0 && !asks_for_second(link, t);
    if (usual) [[likely]]
        ++next_delivery_id_;
    else if (!check_unusual_first(link, t))
        return false;
    if (!link.credit_.on_delivery()) [[unlikely]]
        link.on_unwanted_delivery();
    else if (link.credit() == 0) [[unlikely]]
        link.top_up();
    return true;
}

bool delivery_inbox::check_unusual_first(receiver& link, transfer& t)
{
    // Azure Event Hubs names no tags. A delivery without one cannot be resumed; else it does no
    // harm.
    if (!t.delivery_tag && session_.options_.policy == flow_policy::tolerant)
        t.delivery_tag = bytes_view{};
    if (!t.delivery_id || !t.delivery_tag) {
        knows_delivery_id_ = knows_delivery_id_ && t.delivery_id == next_delivery_id_;
        count_delivery(t);
        return refuse_first(link, t), false;
    }
    if (!take_delivery_id(t))
        return false;
    if (asks_for_second(link, t) || (link.credit_.granted() == 0 && !link.admit_overrun()))
        return refuse_first(link, t), false;
    return true;
}

bool delivery_inbox::check_continuation(receiver& link, transfer const& t)
{
    auto const& begun = link.half_waits_ ? link.half_id_ : link.partial_->id_;
    if (t.delivery_id && *t.delivery_id != begun) {
        knows_delivery_id_ = false;  // used or mistaken: the next delivery tells
        session_.fail_link(link, error::invalid_delivery_id, condition::invalid_field,
                           "a continuation transfer names delivery-id "
                               + std::to_string(t.delivery_id->value()) + " while delivery "
                               + std::to_string(begun.value()) + " is not complete [2.7.5]");
        return false;
    }
    if (t.delivery_tag || t.message_format) [[unlikely]]
        return check_repeated(link, t);
    return true;
}

inline bool delivery_inbox::must_wait(receiver const& link, bool first,
                                      std::size_t size) const noexcept
{
    if (link.waiting_frames_ > 0)
        return true;  // order within a link
    if (first)
        return buffered_ + size > buffered_max_ && link.unread_ > 0;
    return link.options_.streamed && link.unread_ >= link.options_.stream_buffer_max
           && !link.partial_->dropped_;
}

[[gnu::always_inline]] inline incoming_delivery& delivery_inbox::begin_delivery(receiver& link,
                                                                                transfer const& t)
{
    auto& d = session_.connection_.incoming_pool_.acquire();
    d.link_ = &link;
    d.id_ = *t.delivery_id;
    d.message_format_ = t.message_format.value_or(0);
    d.remotely_settled_ = t.settled.value_or(false);
    d.resumed_ = t.resume;
    d.mode_ = link.rcv_settle_mode_;
    if (t.rcv_settle_mode) [[unlikely]]
        d.mode_ = *t.rcv_settle_mode;
    d.tag_.assign(*t.delivery_tag);
    if (!t.state.empty()) [[unlikely]]
        d.remote_state_.assign(t.state.encoded.begin(), t.state.encoded.end());
    link.here_.push_back(d);
    if (!d.remotely_settled_) {
        session_.incoming_.push(d.id_, d);
        d.indexed_ = true;
    }
    return d;
}

inline void delivery_inbox::append(receiver& link, incoming_delivery& d, bytes_view payload,
                                   bool whole, bool more, bytes* holder)
{
    auto const* const from = payload.data();
    if (whole && payload.size() <= detail::small_body_max) [[likely]]
        d.body_.assign(from, from + payload.size());
    else if (link.options_.streamed && link.options_.streams_in_parts)
        session_.connection_.bodies().append_part(d, payload, holder);
    else
        session_.connection_.bodies().append(d, payload, more);
    link.unread_ += payload.size();
    buffered_ += payload.size();
}

/// A delivery in one frame: most are.
[[gnu::always_inline]] inline bool delivery_inbox::admit_whole(receiver& link, transfer const& t,
                                                               bytes_view payload)
{
    auto const limit = link.options_.max_message_size;
    if (t.more || t.aborted || (limit != 0 && payload.size() > limit) || link.credit_.is_draining())
        return false;
    auto& d = begin_delivery(link, t);
    d.received_ = payload.size();
    if (link.minds_settled_ && !check_settled(link, d, t)) [[unlikely]]
        return true;
    append(link, d, payload, true, false, nullptr);
    detail::enter(incoming_table, d.state_, incoming_event::frame_last, incoming_state::complete);
    d.complete_ = true;
    ++session_.counters_.deliveries_received;
    session_.connection_.emit_delivery(event_kind::delivery, session_, link, nullptr, &d, false);
    return true;
}

void delivery_inbox::admit(receiver& link, transfer const& t, bytes_view payload, bool first,
                           bytes* holder)
{
    if (first) {
        link.partial_ = &begin_delivery(link, t);
        ++partial_;
    }
    auto& d = *link.partial_;
    if (t.aborted) [[unlikely]]
        return abort(link, d);
    if (!first && t.settled.value_or(false)
        && !d.remotely_settled_) {  // settled on a later frame [2.7.5]
        d.remotely_settled_ = true;
        assert(d.indexed_);
        session_.incoming_.remove(d.id_);
        d.indexed_ = false;
    }
    if (!first && !t.state.empty()) [[unlikely]]
        d.remote_state_.assign(t.state.encoded.begin(), t.state.encoded.end());
    if (link.minds_settled_ && !check_settled(link, d, t)) [[unlikely]]
        return;
    d.received_ += payload.size();
    auto const limit = link.options_.max_message_size;
    if (limit != 0 && d.received_ > limit) [[unlikely]]
        return refuse_too_large(link, d);
    if (!d.dropped_)
        append(link, d, payload, first && !t.more, t.more, holder);
    if (!t.more)
        return finish(link, d);
    d.state_ = *incoming_table.next(d.state_, incoming_event::frame_more);
    if (!link.options_.streamed || d.dropped_)
        return;
    if (first) {
        link.streamed_begun_ = &d;
        session_.emit(
            {.kind = event_kind::delivery, .session = &session_, .link = &link, .incoming = &d});
    } else if (!d.announced_ && !payload.empty()) {  // only a read takes that mark off
        d.announced_ = true;
        d.noted_ = true;
        session_.emit({.kind = event_kind::delivery_part,
                       .session = &session_,
                       .link = &link,
                       .incoming = &d});
    }
}

inline void delivery_inbox::finish(receiver& link, incoming_delivery& d)
{
    d.state_ = *incoming_table.next(d.state_, incoming_event::frame_last);
    d.complete_ = true;
    auto const announced = link.streamed_begun_ == &d;
    link.streamed_begun_ = nullptr;
    link.partial_ = nullptr;
    --partial_;
    ++session_.counters_.deliveries_received;
    if (d.dropped_ && d.remotely_settled_) [[unlikely]] {
        if (d.indexed_)
            session_.incoming_.remove(d.id_);
        link.let_go(d);
    } else if (d.dropped_) [[unlikely]] {  // answered in mode second, and not settled yet
        d.state_ = *incoming_table.next(d.state_, incoming_event::answer);
    } else {
        d.noted_ |= announced;
        session_.emit({.kind = announced ? event_kind::delivery_part : event_kind::delivery,
                       .session = &session_,
                       .link = &link,
                       .incoming = &d});
    }
    if (link.credit_.is_draining())
        link.check_drained();
}

/// Settled by the abort: no disposition, no message; the credit it took comes back in automatic
/// mode. [2.7.5]
void delivery_inbox::abort(receiver& link, incoming_delivery& d)
{
    if (d.indexed_)
        session_.incoming_.remove(d.id_);
    d.indexed_ = false;
    detail::enter(incoming_table, d.state_, incoming_event::frame_aborted, incoming_state::aborted);
    d.remotely_settled_ = true;
    link.partial_ = nullptr;
    --partial_;
    auto const announced = link.streamed_begun_ == &d;
    link.streamed_begun_ = nullptr;
    d.noted_ |= announced;
    if (d.dropped_) {
        link.let_go(d);
    } else {
        if (!announced)  // its owner has nothing of it to settle
            link.part_with(d);
        session_.emit({.kind = event_kind::delivery_aborted,
                       .final = !announced,
                       .code = make_error_code(error::delivery_aborted),
                       .session = &session_,
                       .link = &link,
                       .incoming = &d});
    }
    link.check_drained();
}

}  // namespace sluice::engine
