// A session's incoming window. [2.5.6]
#pragma once

#include <sluice/codec/serial.hpp>
#include <sluice/engine/detail/line_window.hpp>
#include <sluice/engine/detail/stream_window.hpp>
#include <sluice/engine/options.hpp>

#include <cstdint>
#include <optional>

namespace sluice::engine::detail {

/// Counts a session's incoming transfer frames. Decides which of them are accepted, what window a
/// flow states, and when a flow is due. It is a value without I/O. A function that returns
/// needs_flow leaves it to the caller to request a flow of the session.
///
/// Terms:
///  - The *capacity* is the number of frames that may wait in the session's inbox. The *room* is
///    the capacity less the frames that wait there.
///  - A flow's *edge* is its next-incoming-id plus its incoming-window. The peer may send frames
///    until its own count reaches the edge of the latest flow that it has read.
///  - line_window and stream_window *narrow* the window: flows then state less than the room.
///  - The peer *miscounts* if its flow's next-outgoing-id is not the number of its frames.
///
/// Invariants, checked in every state by proptests/engine/incoming_window_states.cpp:
///  1. The edge never moves back.
///  2. It moves forward only as far as the room reaches. One exception: a drain gets one frame.
///  3. Each frame before the edge is accepted. A strict session without a line window accepts no
///     other.
///  4. The peer never has to ask for a window: at rest with an empty inbox, it may send.
///  5. A renewal is due only if the room reaches beyond the edge.
class incoming_window {
public:
    using needs_flow = bool;

    /// An edge further ahead could not be compared with the count. [RFC 1982]
    static constexpr std::uint32_t capacity_max = 0x7fff'ffff;

    /// What the session knows beside the window.
    struct situation {
        std::size_t waiting = 0;  ///< frames in the inbox
        time_point now{};         ///< when the latest bytes arrived
    };
    struct frame {
        std::size_t size = 0;    ///< of the payload, in bytes
        bool more = false;       ///< its delivery has a further frame
        bool continues = false;  ///< its delivery has an earlier frame
    };
    struct verdict {
        bool accepted = true;
        needs_flow flow = false;
    };
    /// What a receiver knows when its flow is written.
    struct receiver_flow {
        std::uint64_t credit = 0;        ///< that it has granted
        std::uint64_t other_credit = 0;  ///< that the session's other receivers have granted
        bool is_separate = false;        ///< see session::separate_session_flows()
        bool drains = false;             ///< and the peer would end the drain at a closed window
        bool begins_round = false;       ///< this is the first flow in a round of that drain
        bool was_crowded_out = false;    ///< the previous round brought this link nothing
    };
    struct statement {
        std::uint32_t window = 0;
        needs_flow flow = false;
        bool exceeds_room = false;  ///< the exception of invariant 2
    };

    incoming_window(session_options const& options, connection_options const& connection) noexcept;

    // ---- commands

    /// Takes the options with which we answer the peer's begin. Frames that the peer has sent
    /// without waiting for that answer still count.
    /// @param first the next-outgoing-id of the peer's begin
    void restart(session_options const& options, transfer_id first) noexcept;
    /// Replaces `earlier` frames of the capacity by up to `wanted`. @returns how many it has added
    std::uint32_t reserve(std::uint32_t earlier, std::uint64_t wanted) noexcept;

    // ---- inputs

    /// @param first the next-outgoing-id of the peer's begin
    void on_begin(transfer_id first) noexcept;
    /// Continues from the peer's value, also if it miscounts.
    needs_flow on_flow(transfer_id next_outgoing_id) noexcept;
    /// Counts a frame if it is accepted, whatever it is and whether or not its link lives.
    verdict on_transfer(frame arrived, situation now) noexcept
    {
        verdict result{.flow = line_ && line_->on_frame(arrived.size, arrived.more, now.now)};
        if (!precedes(counted_, edge_)) [[unlikely]] {
            auto const beyond = on_overstep(arrived.continues, now);
            result.flow = result.flow || beyond.flow;
            if (!beyond.accepted)
                return {.accepted = false, .flow = result.flow};
        }
        ++counted_;
        ++next_incoming_id_;
        return result;
    }
    /// The frame just counted belongs to a streamed delivery, and is not its last.
    void on_streamed(std::size_t size, time_point now) noexcept;
    /// Call after each frame, and when frames have left the inbox. A flow is due when half of the
    /// window is used, so that the peer hears of the next half before it runs dry.
    needs_flow check_renewal(situation now) noexcept
    {
        if (stream_) [[unlikely]]
            return check_stream_renewal(now);
        if (left() > static_cast<std::int32_t>(widest() / 2)) [[likely]]
            return false;
        return can_extend(now);
    }

    // ---- outputs; each returns the window of a frame that is written now

    /// For a begin, or for a link's flow that also serves as the session's.
    std::uint32_t write(situation now) noexcept;
    /// @param credit that all receivers have granted; it matters only if follows_credit()
    std::uint32_t write_for_session(std::uint64_t credit, situation now) noexcept;
    /// @pre follows_credit() || link.drains
    statement write_for_receiver(receiver_flow const& link, situation now) noexcept;
    /// For a flow that leaves the edge where it is.
    std::uint32_t stated() const noexcept;

    /// Absent before the peer's begin.
    std::optional<transfer_id> next_incoming_id() const noexcept;
    /// The next-outgoing-id of a peer that does not miscount.
    transfer_id counted() const noexcept { return counted_; }
    transfer_id edge() const noexcept { return edge_; }
    std::uint32_t capacity() const noexcept { return capacity_; }
    /// Whether a line window is in force.
    bool follows_credit() const noexcept { return line_.has_value(); }
    /// Whether a line window has given the latest round of a drain the whole capacity.
    bool is_drain_at_capacity() const noexcept
    {
        return line_ && line_->frames_for_drain(capacity_) == capacity_;
    }
    /// Whether the frame just counted was within the window, and not merely tolerated.
    bool covers_last_frame() const noexcept
    {
        return !precedes(edge_, counted_) || (line_ && !precedes(full_edge_, counted_));
    }

    bool operator==(incoming_window const&) const = default;

private:
    std::int32_t left() const noexcept { return distance(counted_, edge_); }
    std::uint32_t widest() const noexcept { return line_ ? line_->frames(capacity_) : capacity_; }
    std::uint32_t room(situation now) const noexcept;
    bool can_extend(situation now) const noexcept;
    bool peer_counts_far_ahead() const noexcept;
    void use(session_options const& options) noexcept;
    [[gnu::cold]] verdict on_overstep(bool continues, situation now) noexcept;
    needs_flow check_stream_renewal(situation now) noexcept;
    needs_flow stop_stream_window() noexcept;
    statement write_for_drain(receiver_flow const& link, bool has_neighbours,
                              situation now) noexcept;

    // ---- serial numbers; they count from 0 until the peer's begin

    /// The next-outgoing-id of the peer's begin, plus each frame that was accepted.
    transfer_id counted_;
    /// As counted_, but each flow of the peer sets it. The two differ only if the peer miscounts.
    transfer_id next_incoming_id_;
    /// The furthest edge that was written.
    transfer_id edge_;
    /// With line_: what edge_ would be without it. Frames before this are accepted too.
    transfer_id full_edge_;
    /// Whether the peer's begin has come.
    bool begun_ = false;

    // ---- limits

    /// session_options::incoming_window, plus what receivers have reserved, in frames.
    std::uint32_t capacity_ = 0;
    /// Our max-frame-size, in bytes.
    std::uint32_t frame_size_max_;
    /// Whether the session has flow_policy::tolerant.
    bool is_tolerant_ = false;
    /// A listener lets no delivery finish beyond the window, because its peers are not trusted.
    bool is_listener_;

    // ---- narrowing

    /// Present with session_options::line_window_bytes, until the peer miscounts.
    std::optional<line_window> line_;
    /// Present from a streamed frame until a second after the last, if stream_bytes_min_ is not 0.
    std::optional<stream_window> stream_;
    /// session_options::stream_window_bytes.
    std::size_t stream_bytes_min_ = 0;
    /// Cleared for good when the peer miscounts or oversteps the edge. A narrow window would stall
    /// the first kind of peer, and slow down the second.
    bool may_narrow_streams_ = true;
};

}  // namespace sluice::engine::detail
