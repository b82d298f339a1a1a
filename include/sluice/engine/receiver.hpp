// The receiving end of a link: credit, deliveries held, settlement. [2.6.7, 2.6.12]
#pragma once

#include <sluice/engine/detail/link_credit.hpp>
#include <sluice/engine/link.hpp>
#include <sluice/export.hpp>

namespace sluice::engine {

class SLUICE_EXPORT receiver final : public link {
public:
    ~receiver() override;

    /// Credit and windows above this are lowered to it, because peers compare a link's limit with
    /// its delivery-count as serial numbers. [RFC 1982]
    static constexpr std::uint32_t credit_max = detail::link_credit::credit_max;

    /// Manual credit: from now on the peer may begin `credit` more deliveries. Turns automatic
    /// credit off.
    void set_credit(std::uint32_t credit);
    void add_credit(std::uint32_t more);
    /// Automatic credit: deliveries held by the owner and credit outstanding are kept at `window`
    /// together.
    void set_credit_window(std::uint32_t window);
    /// Frees the place of `delivery` in that window now, instead of when it is settled. It no
    /// longer counts in held().
    void exclude_from_window(incoming_delivery& delivery);
    /// Enlarges the session's window and buffer by room for this many messages, so that a large
    /// prefetch is not limited by them and leaves them to the other links. It replaces the link's
    /// earlier reservation, and ends with the link.
    void reserve(std::uint32_t messages, std::size_t message_size) noexcept;
    /// Asks the peer to use its credit up or give it back; ends with event_kind::drained, at once
    /// if there is no credit. Turns automatic credit off: credit is 0 afterwards, until it is set
    /// again. Credit that was taken back counts again: the peer may have used it, or may not.
    void drain();
    /// Gives up an unanswered drain, which is then not reported. The peer may still use or return
    /// its credit. Credit that is granted afterwards is not affected by a late answer.
    void stop_drain();
    /// Writes an unanswered drain again, if that can help: with link_options::repeats_drain, or if
    /// only credit that was taken back remains. The owner calls this from time to time.
    /// It does nothing for a peer that needs workarounds::awaits_drain_answer.
    void repeat_drain();
    /// For a peer that takes a limit below its delivery-count for unlimited credit. A delivery
    /// beyond the limit is answered with a flow, which stops the peer. Unless the session is
    /// strict, up to overruns_max deliveries without credit are taken after each grant.
    void expect_overruns() noexcept { expects_overruns_ = true; }
    static constexpr std::uint32_t overruns_max = 1024;
    /// Asks for a flow on this link; with `echo` the peer is asked for one of its own. [2.7.4]
    void request_flow(bool echo = false);

    /// States an outcome (`state`: encoded; accepted if left out) and, in mode first, settles. In
    /// mode second the delivery stays until event_kind::delivery_settled. A delivery that is gone
    /// with this call must not be used again. Its octets are dropped; of a partial one, also those
    /// that are still to come.
    /// @returns error::too_large, with no change, if the state does not fit the peer's frames,
    /// error::already_settled (the peer, or its link's end, was quicker; the delivery is gone all
    /// the same).
    std::error_code settle(incoming_delivery& delivery, raw_value state = {encoded_accepted});
    /// Whether settle() with this state leaves the delivery until event_kind::delivery_settled. The
    /// link's mode does not tell: a transfer may ask for mode first [2.7.5], or the link be over.
    static bool outlasts_settle(incoming_delivery const& delivery,
                                raw_value state = {encoded_accepted}) noexcept;
    /// States without settling: `received`, or an outcome ahead of time.
    std::error_code update(incoming_delivery& delivery, raw_value state);

    /// Moves the unread bytes out, and frees the room that they took. For a streamed delivery it
    /// counts as a read, as consume() does: further bytes raise event_kind::delivery_part.
    bytes take_body(incoming_delivery& delivery);
    /// Gives the memory of take_body() back before settle(), so that a later delivery needs none.
    /// Any size may be given; see also connection::recycle().
    void recycle_body(incoming_delivery& delivery, bytes spent) noexcept;
    /// Streamed: drops up to `count` unread octets from the front; the room they took is free
    /// again.
    void consume(incoming_delivery& delivery, std::size_t count);

    std::uint32_t credit() const noexcept { return credit_.credit(); }
    /// Whether a delivery can still begin, also on credit that was taken back.
    bool may_receive() const noexcept { return credit() > 0 || credit_.granted() > 0; }
    sequence_number delivery_count() const noexcept { return credit_.count(); }
    /// Deliveries begun and not settled by the owner.
    std::uint32_t held() const noexcept { return credit_.held(); }
    /// What the peer last said to have ready.
    std::uint32_t available() const noexcept { return available_; }
    /// The properties of the peer's latest flow that had any. [2.7.4]
    raw_value flow_properties() const noexcept { return {flow_properties_}; }
    std::size_t unread_bytes() const noexcept { return unread_; }
    /// This link's share of session::waiting_frames().
    std::size_t waiting_frames() const noexcept { return waiting_frames_; }
    /// Whether a delivery has used credit and its last frame has not come.
    bool is_mid_delivery() const noexcept
    {
        return waiting_frames_ > 0 ? half_waits_ : partial_ != nullptr;
    }

    /// Calls `f(incoming_delivery&)` for each delivery that is here, in order of arrival.
    /// Settling one discards its events that have not been polled.
    template <class F>
    void for_each_delivery(F f)
    {
        for (auto* d = here_.front(); d;) {
            auto* const n = incoming_delivery::list::after(d);
            d->noted_ = true;
            f(*d);
            d = n;
        }
    }
    template <class F>
    void for_each_delivery(F f) const
    {
        for (auto* d = here_.front(); d; d = incoming_delivery::list::after(d))
            f(static_cast<incoming_delivery const&>(*d));
    }

private:
    friend class link;
    friend class engine::session;
    friend class detail::control_writer;
    friend class delivery_inbox;
    receiver(engine::session& s, link_options options);

    void on_attached();
    void on_flow(flow const& peer);
    void on_flow_properties(raw_value properties);
    void on_unwanted_delivery();
    bool admit_overrun() noexcept;
    void on_sender_state(incoming_delivery& delivery);
    detail::link_credit::situation situation() const noexcept;
    void top_up();
    void fill_flow(flow& f) noexcept;
    bool fits(raw_value state) const noexcept;
    void check_drained();
    /// Whether the peer would end its drain early at a closed window.
    bool drain_needs_window() const noexcept
    {
        return options_.drain_needs_window && credit_.is_draining() && credit() != 0;
    }
    void let_go(incoming_delivery& delivery);
    void part_with(incoming_delivery& delivery);
    void discard_body(incoming_delivery& delivery);
    std::size_t consume_parts(incoming_delivery& delivery, std::size_t count) noexcept;

    incoming_delivery::list here_;
    incoming_delivery* partial_ = nullptr;
    detail::link_credit credit_;
    std::uint32_t available_ = 0;
    bool minds_settled_ = false;      // a strict session's, whose sender has said how it settles
    std::size_t unread_ = 0;          // octets of body()
    std::size_t waiting_frames_ = 0;  // in the session's inbox
    bool half_waits_ = false;         // the last of them is not its delivery's last
    delivery_number half_id_;
    std::uint64_t blocked_in_pass_ = 0;
    incoming_delivery* streamed_begun_ = nullptr;  // announced at its first frame
    bytes flow_properties_;
    std::uint32_t reserved_frames_ = 0;
    std::size_t reserved_bytes_ = 0;

    // with link_options::drain_needs_window
    std::optional<transfer_id> drain_edge_;  // the window's end in this round's first flow
    bool drain_was_crowded_out_ = false;     // the last round brought this link nothing

    bool expects_overruns_ = false;
};

}  // namespace sluice::engine
