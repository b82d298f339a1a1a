// A receiver's credit arithmetic. [2.6.7]
#pragma once

#include <sluice/codec/serial.hpp>
#include <sluice/engine/detail/drain_answers.hpp>

#include <cstdint>
#include <optional>

namespace sluice::engine::detail {

/// Decides what a receiver's flows carry, and when its drain is over. It is a value without I/O. A
/// function that returns needs_flow leaves it to the caller to request the flow.
///
/// Terms:
///  - The *owner* is the code that uses the receiver. The *peer* is the sender.
///  - A flow's *limit* is its delivery-count plus its link-credit. The peer may begin deliveries
///    until its own count reaches the limit of the latest flow that it has read.
///  - The peer *answers* a drain by advancing its count to the limit, which *returns* the unused
///    credit. The answer is *late* if the owner has since granted credit or given the drain up.
///  - A *round* is one request to drain, with its answer. A drain needs a further round if the
///    peer may have answered before it had sent all that was ready.
///
/// Invariants, checked in every state by proptests/engine/link_credit_states.cpp:
///  1. credit() is what the owner wants. A flow's fields are read from it when the flow is written.
///     One exception: for a peer that answers early, drain() restores credit that was taken back.
///  2. granted() covers every limit that was written and that the peer can still use.
///  3. The answer to a drain takes no credit that was granted after that drain was written, and no
///     grant waits for an answer.
///  4. A drain is over only when its credit is used or returned, and nothing is granted any more.
///  5. At rest, the peer has the same count and credit.
class link_credit {
public:
    using needs_flow = bool;

    /// Larger credit and windows are lowered to this. Broker-J and Artemis compare a limit with
    /// their count as serial numbers, so they take a limit further ahead for no credit. [RFC 1982]
    static constexpr std::uint32_t credit_max = 0x7fff'ffff;

    /// What the link knows beside the credit.
    struct situation {
        bool answers_early = false;  ///< link_options::repeats_drain
        bool mid_delivery = false;   ///< a delivery has begun, and its last frame has not come
        bool cut_short = false;      ///< the session's window may have ended the peer's drain
    };
    /// The link's part of a flow.
    struct flow_state {
        std::optional<sequence_number> count{};
        std::optional<std::uint32_t> credit{};
        bool drain = false;
    };
    struct reaction {
        needs_flow flow = false;
        bool repeats_cut_drain = false;
    };

    // ---- commands; the first three need a flow

    void set(std::uint32_t credit) noexcept;
    void add(std::uint32_t more) noexcept;
    void set_window(std::uint32_t window) noexcept;
    needs_flow drain(situation now) noexcept;
    needs_flow stop_drain() noexcept;
    needs_flow repeat_drain(situation now) const noexcept;
    /// A delivery leaves the window.
    void release() noexcept { held_ -= held_ > 0 ? 1 : 0; }
    /// Gives back the credit of a delivery that was lost with its link.
    void refund() noexcept { credit_ += credit_ < credit_max ? 1 : 0; }

    /// A window is renewed when half of it is free, so that one flow serves many deliveries. With
    /// no credit left any room is granted, because the owner may be waiting for more deliveries
    /// before it settles those that it holds.
    bool is_renewal_due() const noexcept
    {
        if (credit_ != 0 && held_ + credit_ > renew_at_) [[likely]]
            return false;
        return held_ < window_ && !drain_;
    }
    void renew() noexcept { credit_ = window_ > held_ ? window_ - held_ : 0; }

    // ---- inputs

    /// Counts from `first` on. Flows that were written before are relative to it. [2.6.7]
    needs_flow on_attached(sequence_number first) noexcept;
    reaction on_flow(flow_state const& peer, situation now) noexcept;
    /// A delivery begins. @pre granted() > 0 @returns whether the owner wanted it
    bool on_delivery() noexcept
    {
        --granted_;
        ++count_;
        ++held_;
        if (tracks_drains_) [[unlikely]]
            on_delivery_beside_drains();
        if (credit_ == 0) [[unlikely]]
            return false;
        --credit_;
        return true;
    }
    /// Grants one delivery that has no credit, up to `overruns_max` after each grant.
    bool admit_overrun(std::uint32_t overruns_max) noexcept;
    /// Call during a drain, after each input that leaves no delivery partial.
    needs_flow on_between_deliveries() noexcept;

    // ---- outputs

    /// The fields of a flow that is written now.
    flow_state write() noexcept;
    /// Whether no more delivery can begin in this round of the drain.
    bool is_round_over() const noexcept;
    /// @pre is_round_over(), and its deliveries are whole
    /// @returns whether the drain is over; otherwise its next round needs a flow
    bool end_round() noexcept;
    /// Whether this flow shows that the peer has stopped. Call it before on_flow(). [2.6.10]
    bool confirms_stop(flow_state const& peer) const noexcept;
    /// Whether the peer's count has passed the latest limit.
    bool is_beyond_limit() const noexcept { return precedes(limit_, count_ + surplus_); }

    std::uint32_t credit() const noexcept { return credit_; }
    std::uint32_t granted() const noexcept { return granted_; }
    std::uint32_t held() const noexcept { return held_; }
    /// 0 with manual credit.
    std::uint32_t window() const noexcept { return window_; }
    sequence_number count() const noexcept { return count_; }
    /// The delivery-count plus the link-credit of the latest flow.
    sequence_number limit() const noexcept { return limit_; }
    bool is_draining() const noexcept { return drain_; }
    /// Whether a delivery has begun in this round of the drain.
    bool has_progressed() const noexcept { return progressed_; }

private:
    void use_window(std::uint32_t window) noexcept;
    std::uint32_t credit_with_surplus() const noexcept;
    std::uint32_t returned_by(flow_state const& peer) const noexcept;
    bool has_reached_limit() const noexcept;
    void supersede_drain() noexcept;
    void advance_drains(std::uint32_t by) noexcept;
    void on_delivery_beside_drains() noexcept;
    needs_flow on_returned(std::uint32_t returned) noexcept;
    void on_limit_known(flow_state const& peer) noexcept;
    needs_flow on_early_answer(std::uint32_t wanted, bool progressed, bool interrupted) noexcept;

    // ---- answers that can still come
    //
    // A late answer, with a peer that has no messages. Each flow is written at once.
    //
    //   step                count_  credit_  offered_  limit_  the answer is expected in
    //   set(5), drain()        0       5        0        5     current_
    //   stop_drain()           0       5        5        5     late_
    //   add(3)                 0       8        5        8     late_
    //   the answer returns 5   5       3        0        8
    //
    // The answer takes only the 5 that were on offer, and the 3 granted later survive. With set(3)
    // in place of add(3), offered_ is 0. The answer then takes nothing, and a new flow raises the
    // limit from 3 to 8.

    /// The answers to the drain flows that were written since the latest grant or stop_drain().
    drain_answers current_;
    /// The answers to all earlier drain flows. Each grant and stop_drain() moves current_ here.
    drain_answers late_;

    // ---- credit, in deliveries

    /// How many more deliveries the owner wants. Commands set it, and each delivery lowers it. An
    /// answer that returns credit can lower it too.
    std::uint32_t credit_ = 0;
    /// How much of credit_ was already on offer when a grant or stop_drain() made a drain's answer
    /// late. That answer can still arrive, and takes back at most this much.
    std::uint32_t offered_ = 0;
    /// How many more deliveries the peer may begin without a violation. It is the highest credit
    /// that was written, less what has been used or returned. Lowering credit_ does not lower it
    /// until a flow of the peer shows that it has read the lower limit.
    std::uint32_t granted_ = 0;

    // ---- automatic credit, in deliveries

    /// The deliveries that have begun and that the owner has not released from the window.
    std::uint32_t held_ = 0;
    /// The sum of held_ and credit_ that each renewal restores. It is 0 with manual credit.
    std::uint32_t window_ = 0;
    /// A renewal is due when held_ + credit_ has fallen to this, which is half of window_.
    std::uint32_t renew_at_ = 0;

    /// How many deliveries admit_overrun() has let in without credit since credit was last written.
    std::uint32_t overruns_ = 0;

    // ---- serial numbers

    /// The link's delivery-count: the peer's initial one, plus each delivery that has begun and all
    /// credit that was returned.
    sequence_number count_;
    /// The limit of the latest flow that was written.
    sequence_number limit_;
    /// The highest limit that the peer could use when a flow raised limit_; valid if hides_limit_.
    /// A peer that names a limit up to this one may mean an earlier flow. After the limits 3, 6 and
    /// 3, for example, a peer that names 3 may still read the 6, so granted_ must stay.
    sequence_number hidden_limit_;
    /// Set when a flow raises limit_, and cleared when the peer has surely read the latest flow.
    bool hides_limit_ = false;
    /// Whether the peer's attach has come. Flows that are written before it carry no count.
    bool knows_count_ = false;

    // ---- the current drain

    /// Set from drain() until its last round ends or stop_drain() is called.
    bool drain_ = false;
    /// Whether drain_ is set or an answer can still come. Otherwise on_delivery() skips the drains.
    bool tracks_drains_ = false;
    /// Whether a delivery has begun in this round.
    bool progressed_ = false;
    /// Set when the session's window has cut a round short, until the next round is written.
    bool owes_round_ = false;

    // ---- for a peer that answers early (Qpid Proton-J)

    /// Set when an answer interrupts a delivery that is being drained, until that delivery is
    /// whole. Meanwhile flows carry no drain flag, so that the peer does not interrupt it again.
    bool paused_ = false;
    /// 1 after an answer has interrupted a delivery, and otherwise 0. The peer spends credit on
    /// that delivery again, so flows carry this much more. The next returned credit clears it.
    std::uint8_t surplus_ = 0;
};

}  // namespace sluice::engine::detail
