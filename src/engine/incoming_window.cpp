#include <sluice/engine/detail/incoming_window.hpp>

#include <algorithm>
#include <cassert>
#include <utility>

namespace sluice::engine::detail {
namespace {

transfer_id later_of(transfer_id a, transfer_id b) noexcept { return precedes(a, b) ? b : a; }

}  // namespace

incoming_window::incoming_window(session_options const& options,
                                 connection_options const& connection) noexcept
    : frame_size_max_{connection.max_frame_size}, is_listener_{connection.listener}
{
    use(options);
}

void incoming_window::use(session_options const& options) noexcept
{
    capacity_ = std::clamp(options.incoming_window, 1U, capacity_max);
    is_tolerant_ = options.policy == flow_policy::tolerant;
    stream_bytes_min_ = options.stream_window_bytes;
    edge_ = counted_;
    if (options.line_window_bytes != 0)
        line_.emplace(options.line_window_bytes, frame_size_max_);
}

void incoming_window::restart(session_options const& options, transfer_id first) noexcept
{
    auto const early = static_cast<std::uint32_t>(std::max(0, distance(first, counted_)));
    use(options);
    on_begin(first);
    counted_ += early;
    next_incoming_id_ += early;
}

std::uint32_t incoming_window::reserve(std::uint32_t earlier, std::uint64_t wanted) noexcept
{
    capacity_ -= earlier;
    auto const added =
        static_cast<std::uint32_t>(std::min<std::uint64_t>(wanted, capacity_max - capacity_));
    capacity_ += added;
    return added;
}

void incoming_window::on_begin(transfer_id first) noexcept
{
    // What we have written counts from `first` on. A peer that begins may send before our answer.
    full_edge_ = first + capacity_;
    edge_ = line_ || left() != 0 ? first + static_cast<std::uint32_t>(left()) : full_edge_;
    next_incoming_id_ = first;
    counted_ = first;
    begun_ = true;
}

incoming_window::needs_flow incoming_window::on_flow(transfer_id next_outgoing_id) noexcept
{
    if (std::exchange(next_incoming_id_, next_outgoing_id) == next_outgoing_id)
        return false;
    auto const widens = stop_stream_window() || line_;
    line_.reset();
    return widens || peer_counts_far_ahead();  // By its own count, it has used the window.
}

incoming_window::verdict incoming_window::on_overstep(bool continues, situation now) noexcept
{
    auto const widens = stop_stream_window();
    // Broker-J 10.1 looks at the window only before the first frame of a delivery.
    auto const finishes = continues && is_tolerant_ && !is_listener_;
    // If the peer's count is too low, the stated window is based on that count.
    auto const fits_its_count =
        (precedes(next_incoming_id_, edge_) || peer_counts_far_ahead()) && now.waiting < capacity_;
    if (finishes || fits_its_count || (line_ && precedes(counted_, full_edge_)))
        return {.flow = widens};
    if (widens && is_tolerant_)
        write(now);
    return {.accepted = precedes(counted_, edge_), .flow = widens};
}

[[gnu::noinline]] void incoming_window::on_streamed(std::size_t size, time_point now) noexcept
{
    if (stream_bytes_min_ == 0 || !may_narrow_streams_)
        return;
    if (!stream_ || stream_->is_idle(now))
        stream_.emplace(stream_bytes_min_, counted_, now);
    stream_->on_streamed(size, now);
}

[[gnu::noinline]] incoming_window::needs_flow incoming_window::check_stream_renewal(
    situation now) noexcept
{
    stream_->on_frame(counted_, now.now);
    auto const is_idle = stream_->is_idle(now.now);
    auto const is_due = is_idle || left() <= stream_->renewed_at(widest());
    if (is_idle)
        stream_.reset();
    return is_due && can_extend(now);
}

incoming_window::needs_flow incoming_window::stop_stream_window() noexcept
{
    may_narrow_streams_ = false;
    return std::exchange(stream_, std::nullopt).has_value();
}

std::uint32_t incoming_window::write(situation now) noexcept
{
    auto frames = room(now);
    if (line_) {
        full_edge_ = later_of(full_edge_, counted_ + frames);
        frames = std::min(frames, widest());
    }
    if (stream_) [[unlikely]] {
        frames = std::min(frames, stream_->frames(left(), widest()));
        if (static_cast<std::int32_t>(frames) > left())
            stream_->on_extended(edge_, now.now);
    }
    edge_ = later_of(edge_, counted_ + frames);
    return stated();
}

std::uint32_t incoming_window::write_for_session(std::uint64_t credit, situation now) noexcept
{
    if (line_)
        line_->on_session_flow(credit);
    return write(now);
}

incoming_window::statement incoming_window::write_for_receiver(receiver_flow const& link,
                                                               situation now) noexcept
{
    using extension = line_window::extension;
    assert(line_ || link.drains);
    auto const has_neighbours = link.other_credit != 0 && link.is_separate;
    auto const how = line_ ? line_->on_link_flow(link.other_credit + link.credit, has_neighbours,
                                                 left(), capacity_)
                           : extension::none;
    if (link.drains)
        return write_for_drain(link, has_neighbours, now);
    if (how == extension::this_flow)
        return {.window = write(now)};
    auto const restarts_others = how == extension::session_flow && room(now) > stated();
    auto const renews = check_renewal(now);
    return {.window = stated(), .flow = restarts_others || renews};
}

/// If other links have filled the inbox, room for one delivery shows whether the source is empty.
incoming_window::statement incoming_window::write_for_drain(receiver_flow const& link,
                                                            bool has_neighbours,
                                                            situation now) noexcept
{
    auto const before = edge_;
    write(now);
    if (!begun_)
        return {.window = stated()};
    if (line_ && link.begins_round)
        line_->on_drain_round(link.was_crowded_out);
    auto const wanted = line_ ? line_->frames_for_drain(capacity_) : capacity_;
    edge_ = later_of(edge_, counted_ + std::min(wanted, room(now)));
    auto const restarts_others = has_neighbours && edge_ != before;
    auto const is_shut = !precedes(counted_, edge_);
    if (is_shut)
        edge_ = counted_ + 1;
    return {.window = stated(), .flow = restarts_others, .exceeds_room = is_shut};
}

/// The edge is kept even if the room is gone, or if the peer's flow has moved next-incoming-id.
std::uint32_t incoming_window::stated() const noexcept
{
    auto const start = peer_counts_far_ahead() ? counted_ : next_incoming_id_;
    return static_cast<std::uint32_t>(std::max(0, distance(start, edge_)));
}

std::optional<transfer_id> incoming_window::next_incoming_id() const noexcept
{
    if (!begun_)
        return std::nullopt;
    return next_incoming_id_;
}

std::uint32_t incoming_window::room(situation now) const noexcept
{
    return capacity_ - static_cast<std::uint32_t>(std::min<std::size_t>(now.waiting, capacity_));
}

bool incoming_window::can_extend(situation now) const noexcept
{
    return static_cast<std::int32_t>(room(now)) > std::max(left(), 0);
}

/// A small lead may be a flow that overtook its transfers, so it is deducted from the window. A
/// large one is not: the peer would run out of window before the next flow is due.
bool incoming_window::peer_counts_far_ahead() const noexcept
{
    return distance(counted_, next_incoming_id_) > static_cast<std::int32_t>(capacity_ / 2);
}

}  // namespace sluice::engine::detail
