// What comes into a session: counts transfer frames, keeps the window, puts deliveries together.
// [2.5.6, 2.6.14]
#pragma once

#include <sluice/engine/detail/ring.hpp>
#include <sluice/engine/receiver.hpp>
#include <sluice/engine/sender.hpp>
#include <sluice/export.hpp>

#include <memory>

namespace sluice::engine {

namespace detail {
class line_window;
class stream_window;
}  // namespace detail

/// The incoming window is the free room of this inbox. A frame leaves it at once for its link's
/// delivery, unless what the user has not read exceeds `buffered_bytes_max`: then first frames of a
/// link that has unread octets wait here. When they fill the inbox while a delivery is half here,
/// the oldest goes in all the same, so that what has begun can finish.
///
/// A tolerant session that is not a listener's lets a delivery that began within the window finish
/// beyond it. Up to the link's `max_message_size` may wait here in addition, or `overrun_bytes_max`
/// if it has none; more detaches the link.
///
/// Pure state machine, part of a session. Shared object: unsafe.
class SLUICE_EXPORT delivery_inbox {
public:
    /// More than the largest message that Broker-J accepts by default, 100 MiB.
    static constexpr std::uint64_t overrun_bytes_max = 128u << 20;

    delivery_inbox(session& owner, session_options const& options) noexcept;
    ~delivery_inbox();

    void on_begin(transfer_id first) noexcept;
    /// A transfer that was counted before our begin was made.
    void skip_one() noexcept { ++counted_, ++next_incoming_id_; }

    /// Counts and checks a transfer and puts it where it belongs. Ends the link or session that
    /// broke a rule.
    void on_transfer(receiver& link, transfer& t, bytes_view payload);
    /// Counts a transfer that belongs to no receiver of ours. [2.6.6]
    void on_stray_transfer(transfer const& t);
    /// Prepares for the payload of a transfer that arrives in pieces: `size` bytes, beginning with
    /// `piece`. `link` is null if the handle is not a receiver's.
    void stage(receiver* link, transfer const& t, bytes_view piece, std::size_t size);

    /// Octets or a delivery went: frames that waited may move.
    void on_room(receiver& link)
    {
        if (!waiting_.empty())
            on_room_while_waiting(link);
    }
    /// `link` ends: what came for it before goes in, past the limits. Its sender may have settled
    /// it.
    void admit_last(receiver& link);
    /// Frames of `link` that wait here are dropped; their deliveries never begin.
    void drop(receiver& link) noexcept;

    /// A disposition of the sender, for what is not in yet.
    void settle_waiting(disposition const& what);

    /// The value to write, raising the promise. Absent before the peer's begin.
    std::optional<transfer_id> next_incoming_id() const noexcept;
    std::uint32_t window_to_write() noexcept;
    /// As window_to_write(), but without moving the window's end.
    std::uint32_t promised_window() const noexcept;

    /// The transfer frames seen, as an id: what an exact flow of the peer states.
    transfer_id counted() const noexcept { return counted_; }
    /// Takes the peer's value (tolerant sessions).
    void take_next_incoming_id(transfer_id value) noexcept { next_incoming_id_ = value; }
    std::size_t held_bytes() const noexcept;

private:
    struct waiting_frame {
        receiver* link = nullptr;
        bool first = false;
        bool more = false;
        bool aborted = false;
        bool settled = false;
        bool settled_since = false;  // by a disposition, while it waited
        bool resume = false;
        receiver_settle_mode mode = receiver_settle_mode::first;
        std::uint32_t message_format = 0;
        delivery_number id{};
        delivery_tag tag{};
        bytes state{};
        bytes payload{};
    };
    /// What one receiver has added to the inbox's capacity.
    struct reservation {
        std::uint32_t frames = 0;
        std::size_t bytes = 0;
    };
    friend class session;
    friend class receiver;
    friend class detail::control_writer;

    // After construction, only restart() and reserve() change capacity_ and buffered_max_.

    /// The capacity in frames that `options` ask for, within what a window can state.
    static std::uint32_t capacity_for(session_options const& options) noexcept;
    /// Takes its limits from the options with which we answer the peer's begin. Transfers that the
    /// peer has sent without waiting for that answer still count.
    /// @param first the next-outgoing-id of the peer's begin
    void restart(session_options const& options, transfer_id first);
    /// Replaces a receiver's `earlier` reservation by room for this many messages.
    reservation reserve(reservation earlier, std::uint32_t messages,
                        std::size_t message_size) noexcept;

    bool count_frame(receiver const* link, transfer const& t, std::size_t size);
    [[gnu::cold]] bool is_within_tolerance(receiver const* link, transfer const& t) const noexcept;
    bool count_overrun(receiver& link, std::size_t size);
    [[gnu::cold]] void refuse_beyond_window(transfer const& t);
    [[gnu::cold]] void count_delivery(transfer const& t) noexcept;
    bool check_first(receiver& link, transfer& t);
    [[gnu::cold]] bool check_unusual_first(receiver& link, transfer& t);
    [[gnu::cold]] bool take_delivery_id(transfer const& t);
    [[gnu::cold]] bool is_ambiguous(transfer const& t) noexcept;
    bool peer_counts_far_ahead() const noexcept;
    static bool asks_for_second(receiver const& link, transfer const& t) noexcept;
    [[gnu::cold]] void refuse_first(receiver& link, transfer const& t);
    bool check_continuation(receiver& link, transfer const& t);
    [[gnu::cold]] bool check_repeated(receiver& link, transfer const& t);
    [[gnu::cold]] bool check_settled(receiver& link, incoming_delivery const& d, transfer const& t);
    [[gnu::cold]] void refuse_too_large(receiver& link, incoming_delivery const& d);
    bool must_wait(receiver const& link, bool first, std::size_t size) const noexcept;
    void wait(receiver& link, transfer const& t, bytes_view payload, bool first);
    /// @param holder null, or a buffer with just the payload, which may be taken
    void admit(receiver& link, transfer const& t, bytes_view payload, bool first, bytes* holder);
    void admit_waiting(std::size_t at);
    void admit_oldest();
    void admit_drained(receiver& link);
    void admit_all(receiver& link);
    void refuse_admitted(receiver& link, error code, std::string_view condition, std::string text);
    bool over(waiting_frame const& f) const noexcept;
    incoming_delivery& begin_delivery(receiver& link, transfer const& t);
    bool admit_whole(receiver& link, transfer const& t, bytes_view payload);
    void append(receiver& link, incoming_delivery& d, bytes_view payload, bool whole, bool more,
                bytes* holder);
    void finish(receiver& link, incoming_delivery& d);
    void abort(receiver& link, incoming_delivery& d);
    void on_room_while_waiting(receiver& link);
    void move_waiting();
    void request_window_if_due();
    std::uint32_t free_frames() const noexcept;
    void count_streamed(std::size_t size);
    void request_narrow_window_if_due();
    [[gnu::cold]] void stop_narrowing();
    [[gnu::cold]] void on_miscount();
    void use_line_window(std::size_t bytes_min);
    std::uint32_t widest_window() const noexcept;
    /// @param l null for the session's flow
    /// @param names_link false if the link is leaving, so that the flow has none of its fields
    std::uint32_t window_for_flow(link* l, bool names_link);
    std::uint32_t window_for_receiver(receiver& link);
    std::uint32_t window_for_drain(receiver& link, bool has_neighbours);
    std::uint64_t credit_beside(receiver const* link) const noexcept;
    [[gnu::cold]] bool tolerate_overstep(receiver const* link, transfer const& t);

    session& session_;
    transfer_id next_incoming_id_;  // as [2.5.6] has it: follows the peer's flows
    transfer_id counted_;           // only counts
    transfer_id promised_edge_;     // next-incoming-id + window, as last written; never retreats
    std::uint32_t capacity_;        // frames
    bool begun_ = false;
    delivery_number next_delivery_id_;
    bool knows_delivery_id_ = false;
    std::size_t buffered_ = 0;  // octets of deliveries that the user has not taken
    std::size_t buffered_max_;
    std::size_t partial_ = 0;  // deliveries half here
    detail::ring<waiting_frame> waiting_;
    std::size_t links_waiting_ = 0;  // links that have frames in there
    std::uint64_t pass_ = 0;
    std::uint64_t overrun_bytes_ = 0;  // that have come to wait since the inbox was last not full
    bool moving_ = false;
    bool may_narrow_ = true;                         // the peer has counted and kept to the window
    std::unique_ptr<detail::stream_window> narrow_;  // while streamed deliveries arrive
    std::unique_ptr<detail::line_window> line_;      // with session_options::line_window_bytes
    transfer_id full_edge_;      // with line_: what promised_edge_ would be without it
    bool may_skip_ids_ = false;  // with line_: a receiver has ended
};

}  // namespace sluice::engine
