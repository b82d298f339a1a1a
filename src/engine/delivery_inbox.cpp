// Counting, checking and putting together what a session receives.
#include "detail/body_assembler.hpp"
#include "detail/transition.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/engine/delivery_inbox.hpp>
#include <sluice/engine/detail/line_window.hpp>
#include <sluice/engine/detail/stream_window.hpp>

#include <algorithm>
#include <cassert>

namespace sluice::engine {
namespace {

constexpr std::uint32_t inbox_frames_max = 0x7fff'ffff;

transfer_id later_of(transfer_id a, transfer_id b) noexcept { return precedes(a, b) ? b : a; }

}  // namespace

delivery_inbox::delivery_inbox(session& owner, session_options const& options) noexcept
    : session_{owner}, capacity_{capacity_for(options)}, buffered_max_{options.buffered_bytes_max}
{
}

delivery_inbox::~delivery_inbox() = default;

std::uint32_t delivery_inbox::capacity_for(session_options const& options) noexcept
{
    return std::clamp(options.incoming_window, 1u, inbox_frames_max);
}

void delivery_inbox::restart(session_options const& options, transfer_id first)
{
    auto const early = distance(first, counted_);
    capacity_ = capacity_for(options);
    buffered_max_ = options.buffered_bytes_max;
    use_line_window(options.line_window_bytes);
    on_begin(first);
    for (auto n = early; n > 0; --n) skip_one();
}

delivery_inbox::reservation delivery_inbox::reserve(reservation earlier, std::uint32_t messages,
                                                    std::size_t message_size) noexcept
{
    capacity_ -= earlier.frames;
    buffered_max_ -= earlier.bytes;
    auto const size = std::min<std::uint64_t>(message_size, inbox_frames_max);
    // A peer may use smaller frames than we allow; twice as many also cover their headers.
    auto const frames_each = 1 + 2 * size / session_.connection_.options().max_frame_size;
    auto const frames = std::min<std::uint64_t>(messages * frames_each, inbox_frames_max - capacity_);
    auto const octets = std::min<std::uint64_t>(messages * size, SIZE_MAX - buffered_max_);
    reservation const added{.frames = static_cast<std::uint32_t>(frames),
                            .bytes = static_cast<std::size_t>(octets)};
    capacity_ += added.frames;
    buffered_max_ += added.bytes;
    return added;
}

void delivery_inbox::use_line_window(std::size_t bytes_min)
{
    if (bytes_min == 0)
        return;
    line_ = std::make_unique<detail::line_window>(bytes_min,
                                                  session_.connection_.options().max_frame_size);
    promised_edge_ = counted_;
}

void delivery_inbox::on_begin(transfer_id first) noexcept
{
    full_edge_ = first + capacity_;
    promised_edge_ = line_ ? first + promised_window() : full_edge_;  // as our begin says
    next_incoming_id_ = first;
    counted_ = first;
    begun_ = true;
}

std::optional<transfer_id> delivery_inbox::next_incoming_id() const noexcept
{
    if (!begun_)
        return std::nullopt;
    return next_incoming_id_;
}

[[gnu::noinline]] std::uint32_t delivery_inbox::free_frames() const noexcept
{
    return capacity_
           - static_cast<std::uint32_t>(std::min<std::size_t>(waiting_.size(), capacity_));
}

std::uint32_t delivery_inbox::widest_window() const noexcept
{
    return line_ ? line_->frames(capacity_) : capacity_;
}

/// The free room, counted from next-incoming-id; an edge that was promised is kept even if the room
/// is gone, or if a tolerated flow of the peer moved next-incoming-id.
std::uint32_t delivery_inbox::window_to_write() noexcept
{
    if (!begun_ && !line_)
        return capacity_;
    auto free = free_frames();
    if (line_) {
        full_edge_ = later_of(full_edge_, counted_ + free);
        free = std::min(free, widest_window());
    }
    if (narrow_) [[unlikely]] {
        auto const left = distance(counted_, promised_edge_);
        free = std::min(free, narrow_->frames(left, widest_window()));
        if (static_cast<std::int32_t>(free) > left)
            narrow_->on_extended(promised_edge_, session_.connection_.last_received_);
    }
    auto const edge = counted_ + free;
    if (precedes(promised_edge_, edge))
        promised_edge_ = edge;
    return promised_window();
}

std::uint32_t delivery_inbox::promised_window() const noexcept
{
    if (!begun_ && !line_)
        return capacity_;
    auto const start = peer_counts_far_ahead() ? counted_ : next_incoming_id_;
    return static_cast<std::uint32_t>(std::max(0, distance(start, promised_edge_)));
}

std::uint32_t delivery_inbox::window_for_flow(link* l, bool names_link)
{
    auto* const r = names_link && l->role_ == role::receiver ? static_cast<receiver*>(l) : nullptr;
    // Links that renew their credit could crowd a drain out for ever, so a round with the full
    // window is the last.
    if (r && r->options_.drain_needs_window && !r->credit_.is_draining() && r->credit() != 0
        && line_ && line_->frames_for_drain(capacity_) == capacity_)
        for (auto const& other : session_.links_)
            if (other->role_ == role::receiver)
                if (auto& o = static_cast<receiver&>(*other); o.drain_was_crowded_out_)
                    o.drain_edge_.reset();
    if (r && (line_ || r->drain_needs_window()))
        return window_for_receiver(*r);
    if (l && session_.queue_.separates_session_flows())
        return promised_window();
    if (line_ && !l)
        line_->on_session_flow(credit_beside(nullptr));
    return window_to_write();
}

std::uint32_t delivery_inbox::window_for_receiver(receiver& link)
{
    using extension = detail::line_window::extension;
    auto const others = credit_beside(&link);
    auto const has_neighbours = others != 0 && session_.queue_.separates_session_flows();
    auto const how = line_ ? line_->on_link_flow(others + link.credit_.granted(), has_neighbours,
                                                 distance(counted_, promised_edge_), capacity_)
                           : extension::none;
    if (link.drain_needs_window())
        return window_for_drain(link, has_neighbours);
    if (how == extension::this_flow)
        return window_to_write();
    if (how == extension::session_flow && free_frames() > promised_window())
        session_.queue_.request_flow(nullptr, false);
    request_window_if_due();
    return promised_window();
}

/// If other links have filled the inbox, room for one delivery shows whether the source is empty.
std::uint32_t delivery_inbox::window_for_drain(receiver& link, bool has_neighbours)
{
    auto const before = promised_edge_;
    window_to_write();
    if (!begun_)
        return promised_window();
    if (line_ && !link.drain_edge_)
        line_->on_drain_round(link.drain_was_crowded_out_);
    auto const wanted = line_ ? line_->frames_for_drain(capacity_) : capacity_;
    promised_edge_ = later_of(promised_edge_, counted_ + std::min(wanted, free_frames()));
    if (has_neighbours && promised_edge_ != before)
        session_.queue_.request_flow(nullptr, false);
    if (!precedes(counted_, promised_edge_)) {
        promised_edge_ = counted_ + 1;
        overrun_bytes_ = 0;
    }
    link.drain_edge_ = link.drain_edge_.value_or(promised_edge_);
    return promised_window();
}

/// It stops counting at the capacity, where more cannot change the window.
std::uint64_t delivery_inbox::credit_beside(receiver const* link) const noexcept
{
    std::uint64_t sum = 0;
    for (auto const& l : session_.links_) {
        if (l->role_ == role::receiver && l.get() != link && !l->reported_ && !l->detach_queued_)
            sum += static_cast<receiver const&>(*l).credit_.granted();
        if (sum >= capacity_)
            break;
    }
    return sum;
}

/// Every transfer frame counts, whatever it is and whether its link lives. [2.5.6]
inline bool delivery_inbox::count_frame(receiver const* link, transfer const& t, std::size_t size)
{
    if (line_ && line_->on_frame(size, t.more, session_.connection_.last_received_))
        session_.queue_.request_flow(nullptr, false);
    if (!precedes(counted_, promised_edge_)) [[unlikely]]
        if (!tolerate_overstep(link, t))
            return refuse_beyond_window(t), false;
    ++counted_;
    ++next_incoming_id_;
    ++session_.counters_.transfers_received;
    return true;
}

/// Half of the window is used: the peer hears of the other half before it runs dry. [2.5.6]
void delivery_inbox::request_window_if_due()
{
    if (narrow_) [[unlikely]]
        return request_narrow_window_if_due();
    auto const left = distance(counted_, promised_edge_);
    if (left > static_cast<std::int32_t>(widest_window() / 2)) [[likely]]
        return;
    auto const free = free_frames();
    if (static_cast<std::int32_t>(free) > std::max(left, 0))
        session_.queue_.request_flow(nullptr, false);
}

[[gnu::noinline]] void delivery_inbox::count_streamed(std::size_t size)
{
    auto const bytes_min = session_.options_.stream_window_bytes;
    if (bytes_min == 0 || !may_narrow_)
        return;
    auto const now = session_.connection_.last_received_;
    if (!narrow_ || narrow_->is_idle(now))
        narrow_ = std::make_unique<detail::stream_window>(bytes_min, counted_, now);
    narrow_->on_streamed(size, now);
}

[[gnu::noinline]] void delivery_inbox::request_narrow_window_if_due()
{
    auto const now = session_.connection_.last_received_;
    narrow_->on_frame(counted_, now);
    auto const left = distance(counted_, promised_edge_);
    auto const idle = narrow_->is_idle(now);
    auto const due = idle || left <= narrow_->renewed_at(widest_window());
    if (idle)
        narrow_.reset();
    if (due && static_cast<std::int32_t>(free_frames()) > std::max(left, 0))
        session_.queue_.request_flow(nullptr, false);
}

/// A narrow window would stall a peer that counts differently, and slow down one that oversteps it.
void delivery_inbox::stop_narrowing()
{
    may_narrow_ = false;
    if (std::exchange(narrow_, nullptr))
        session_.queue_.request_flow(nullptr, false);
}

void delivery_inbox::on_miscount()
{
    stop_narrowing();
    if (std::exchange(line_, nullptr))
        session_.queue_.request_flow(nullptr, false);
}

/// A tolerant session, or one with a line window, also takes what the full window would allow.
bool delivery_inbox::tolerate_overstep(receiver const* link, transfer const& t)
{
    auto const widens = narrow_ && session_.options_.policy == flow_policy::tolerant;
    stop_narrowing();
    if (is_within_tolerance(link, t) || (line_ && precedes(counted_, full_edge_)))
        return true;
    if (widens)
        window_to_write();
    return precedes(counted_, promised_edge_);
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
        count_streamed(payload.size());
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
