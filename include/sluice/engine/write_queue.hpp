// Numbers a session's transfers and decides which of its frames is written next. [2.5.6]
#pragma once

#include <sluice/engine/body_source.hpp>
#include <sluice/engine/counters.hpp>
#include <sluice/engine/detail/ring.hpp>
#include <sluice/engine/detail/write_slot.hpp>
#include <sluice/engine/receiver.hpp>
#include <sluice/engine/sender.hpp>
#include <sluice/export.hpp>

namespace sluice::engine {

namespace detail {
struct write_queue_access;
}

/// Holds the ids, the peer's window, the pending flows and the links' turn order. It encodes
/// nothing. Distinct sessions: safe to use concurrently. One session: unsafe.
///
/// Invariants:
///  1. next_outgoing_id() is the initial id plus the transfer frames written, mod 2^32.
///  2. One function, next_step(), selects every frame, and one loop writes it. write_next() runs
///     that loop for one frame, and write_many() until it is idle or out of room.
///  3. A flow's fields are read when it is written, never when it is requested.
///  4. A requested flow waits for one transfer frame at most, not for the rest of a delivery.
///     Control frames go first, and with a detach the abort of its link's partial delivery.
///  5. Flows and transfers take turns: a flow requested during a round of flows joins the next one.
class SLUICE_EXPORT write_queue {
public:
    write_queue(session& owner, session_options const& options) noexcept;

    /// Applies the options of a listener's session. @pre nothing has been written
    void restart(session_options const& options) noexcept;

    void push_attach(link& l);
    void push_detach(link& l) noexcept;
    void push_end(bool overtake) noexcept;

    /// Requests a flow for `l`, or for the session (nullptr). It merges with a pending one. A body
    /// source may call this.
    void request_flow(link* l, bool echo);
    /// From now on, a link's flow does not satisfy a request for the session's.
    void separate_session_flows() noexcept { separates_session_flows_ = true; }
    bool separates_session_flows() const noexcept { return separates_session_flows_; }

    /// Adds a sender that has a frame to send to the turn order.
    void schedule(sender& s) noexcept;
    void unschedule(sender& s) noexcept;
    /// Drops every reference to `l`, which is about to be freed.
    void forget(link& l) noexcept;

    /// Applies the window of the peer's begin or flow.
    /// @param next_incoming_id absent if the peer had not seen our begin
    /// @returns error::unsent_transfer_acknowledged, with no change, if its id leads ours.
    std::error_code on_peer_window(std::optional<transfer_id> next_incoming_id,
                                   std::uint32_t window) noexcept;

    /// Writes at most one frame to the front of `out`.
    write_result write_next(std::span<std::byte> out);
    /// Writes frames until none is due or `out` is full.
    write_result write_many(std::span<std::byte> out);

    /// False only if write_next() would return idle.
    bool wants_write() const noexcept;

    transfer_id next_outgoing_id() const noexcept { return next_outgoing_id_; }
    std::uint32_t remote_incoming_window() const noexcept { return remote_window_; }

    // The queue also works without a session, on slots and a sink. Such a queue supports the
    // functions below, on_peer_window() and the two getters above.

    explicit write_queue(session_options const& options) noexcept;
    /// As request_flow(). A `held` flow waits for release_flow().
    void add_flow(detail::write_slot* slot, bool echo, bool held = false);
    /// Queues a held flow, if there is one, because the link's attach has been written.
    void release_flow(detail::write_slot& slot);
    void add_turn(detail::write_slot& slot) noexcept;
    void remove_turn(detail::write_slot& slot) noexcept;
    write_result write_next(detail::frame_sink& sink, std::span<std::byte> out);

private:
    friend struct detail::write_queue_access;  // defined by the test that explores every state

    enum class step : std::uint8_t { idle, control, abort, flow, transfer };
    class session_sink;

    step next_step(detail::session_status const& status) const noexcept;
    template <class Sink>
    write_result write_frames(Sink& sink, std::span<std::byte> out, bool many);
    template <class Sink>
    write_result write_flow(Sink& sink, std::span<std::byte> out);
    write_result end_turn(detail::write_slot& slot, detail::transfer_result frame) noexcept;
    void count_transfer() noexcept;
    void ask_for_window() noexcept;
    void wake() noexcept;

    session* session_ = nullptr;
    transfer_id initial_outgoing_id_;
    transfer_id next_outgoing_id_;
    delivery_number next_delivery_id_;
    std::uint32_t remote_window_ = 0;  // transfer frames, not bytes
    std::uint32_t low_window_ = 1;     // below this, the peer is asked for an update
    std::uint32_t last_peer_window_ = 0;
    bool asked_for_window_ = false;
    bool separates_session_flows_ = false;

    detail::ring<detail::write_slot*> flows_;  // nullptr: the session's
    std::size_t round_ = 0;  // entries at the front of flows_ that are written before any transfer
    bool owes_transfer_ = false;  // a transfer goes before the next round of flows
    detail::write_slot session_slot_;
    detail::turn_list ready_;
};

}  // namespace sluice::engine
