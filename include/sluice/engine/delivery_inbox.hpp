// Checks the transfers that come into a session, and puts deliveries together. [2.6.14]
#pragma once

#include <sluice/engine/detail/incoming_window.hpp>
#include <sluice/engine/detail/ring.hpp>
#include <sluice/engine/receiver.hpp>
#include <sluice/engine/sender.hpp>
#include <sluice/export.hpp>

namespace sluice::engine {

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

    /// The window lets in a frame for which there is no room.
    void excuse_overrun() noexcept { overrun_bytes_ = 0; }

    detail::incoming_window::situation situation() const noexcept;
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

    /// Replaces a receiver's `earlier` reservation by room for this many messages.
    reservation reserve(reservation earlier, std::uint32_t messages,
                        std::size_t message_size) noexcept;

    bool count_frame(receiver const* link, transfer const& t, std::size_t size);
    bool count_overrun(receiver& link, std::size_t size);
    [[gnu::cold]] void refuse_beyond_window(transfer const& t);
    [[gnu::cold]] void count_delivery(transfer const& t) noexcept;
    bool check_first(receiver& link, transfer& t);
    [[gnu::cold]] bool check_unusual_first(receiver& link, transfer& t);
    [[gnu::cold]] bool take_delivery_id(transfer const& t);
    [[gnu::cold]] bool is_ambiguous(transfer const& t) noexcept;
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

    session& session_;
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
    bool may_skip_ids_ = false;  // with a line window: a receiver has ended
};

}  // namespace sluice::engine
