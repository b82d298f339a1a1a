// The real link_credit between a user, two short lines and a model of a sender. See "Checks of link
// credit" in proptests/README.md.
#pragma once

#include <sluice/engine/detail/link_credit.hpp>

#include <algorithm>
#include <array>
#include <string>
#include <utility>

namespace sluice::prop::link_credit_states {

using engine::detail::link_credit;

enum class sender_kind {
    standard,   ///< answers each drain and echo; may read on before it writes the answer
    silent,     ///< never answers a drain
    broker_j,   ///< does not answer a drain whose credit it has used; may stop at the window
    proton_j,   ///< counts a delivery at its last frame, and may answer before that
    rabbitmq3,  ///< ignores the delivery-count, and so sends beyond its credit; answers each flow
};

struct bounds {
    sender_kind sender = sender_kind::standard;
    std::uint32_t credit = 2;
    int frames = 2;  ///< in flight each way
    bool windows = false;
    bool echoes = false;
    bool long_messages = false;
    bool grants_in_drains = false;
};

/// The steps before `write` are free choices. The others happen sooner or later.
enum class act : std::uint8_t {
    set_0,
    set_1,
    set_2,
    set_3,
    add_1,
    window,
    settle,
    echo,
    drain,
    drain_backlog,
    stop_drain,
    publish,
    write,
    read,
    repeat_drain,
    sender_reads,
    sender_transfers,
    sender_drains,
    sender_cuts_short,
    sender_writes,
};
inline constexpr std::array act_names{"set(0)",
                                      "set(1)",
                                      "set(2)",
                                      "set(3)",
                                      "add(1)",
                                      "set_window",
                                      "settle",
                                      "ask for an echo",
                                      "drain",
                                      "drain a backlog",
                                      "stop_drain",
                                      "the sender begins a new message",
                                      "write",
                                      "read",
                                      "repeat_drain",
                                      "the sender reads",
                                      "the sender transfers",
                                      "the sender returns its credit",
                                      "the sender returns its credit early",
                                      "the sender writes a flow"};

/// Counts are relative to the receiver's, so that the states are finite.
struct credit_frame {
    enum kind : std::uint8_t { none, flow, transfer } what = none;
    bool drain = false;
    bool mark = false;  ///< the receiver's flow: echo; the sender's: cut short; a transfer: more
    std::uint8_t credit = 0;
    std::int16_t count = 0;
};

class credit_line {
public:
    bool empty() const { return frames_[0].what == credit_frame::none; }
    int size() const
    {
        return static_cast<int>(std::ranges::find(frames_, credit_frame::none, &credit_frame::what)
                                - frames_.begin());
    }
    void push(credit_frame f) { frames_.at(static_cast<std::size_t>(size())) = f; }
    credit_frame pop()
    {
        std::ranges::rotate(frames_, frames_.begin() + 1);
        return std::exchange(frames_.back(), {});
    }
    void shift(int by)
    {
        for (auto& f : frames_)
            if (f.what == credit_frame::flow)
                f.count = static_cast<std::int16_t>(f.count - by);
    }

private:
    std::array<credit_frame, 3> frames_{};
};

/// Compared and hashed as bytes.
struct credit_state {
    link_credit link;
    credit_line up;
    credit_line down;
    // the sender
    int count = 0;
    int limit = 0;
    bool drain = false;
    bool owes_answer = false;
    bool owes_flow = false;
    bool has_returned = false;  // credit, in that flow, which no transfer passes
    bool is_sending = false;
    bool has_sent = false;  // proton_j: a delivery has begun since its last answer
    // the receiver around the class
    bool wants_flow = false;
    bool wants_echo = false;
    bool mid_delivery = false;
    // what the user was promised
    bool has_backlog = false;  // since the drain began, the source has more than any credit
    bool is_closed = true;     // nothing was granted since a drain ended
    std::uint8_t owed = 0;     // deliveries that must be able to begin
};

/// One step from a state. The receiver's count is `base` before and after it.
class credit_step {
public:
    credit_step(bounds const& within, credit_state& state, sequence_number base)
        : b_{within}, s_{state}, base_{base}
    {
    }

    char const* violation = nullptr;
    bool was_late_answer = false;  ///< credit came back while the user was owed a later grant

    bool allows(act a) const
    {
        auto const drains = s_.link.is_draining();
        auto const grants = !drains || b_.grants_in_drains;
        auto const has_room = s_.down.size() < b_.frames;
        auto const may_transfer = has_room && left() > 0 && !s_.has_returned;
        switch (a) {
        case act::set_0:
        case act::set_1:
        case act::set_2:
        case act::set_3: return grants && static_cast<std::uint32_t>(a) <= b_.credit;
        case act::add_1: return grants && s_.link.credit() < b_.credit;
        case act::window: return b_.windows && !drains;
        case act::settle: return s_.link.held() > 0;
        case act::echo: return b_.echoes;
        case act::drain:
        case act::drain_backlog: return grants;
        case act::stop_drain: return drains;
        case act::publish: return may_transfer && !s_.is_sending;
        case act::write: return s_.wants_flow && s_.up.size() < b_.frames;
        case act::read: return !s_.down.empty();
        case act::repeat_drain: return is_quiet() && answers() && s_.link.repeat_drain(now());
        case act::sender_reads: return !s_.up.empty() && (has_room || !answers_at_once());
        case act::sender_transfers:
            return s_.is_sending ? has_room && (!is(sender_kind::proton_j) || left() != 0)
                                 : s_.has_backlog && may_transfer;
        case act::sender_drains:
            return has_room && s_.owes_answer && !s_.is_sending && (!s_.has_backlog || left() <= 0);
        case act::sender_cuts_short:
            return has_room && s_.owes_answer && left() > 0 && s_.has_sent
                   && (is(sender_kind::proton_j) || !s_.is_sending);
        case act::sender_writes: return has_room && s_.owes_flow;
        }
        return false;
    }

    void take(act a)
    {
        auto const before = s_.link.credit();
        apply(a);
        require(a < act::write || s_.link.window() > 0 || s_.link.credit() <= before,
                "credit grows without a grant");
        auto const moved = distance(base_, s_.link.count());
        s_.link.on_attached(base_);
        if (!is(sender_kind::rabbitmq3))
            s_.up.shift(moved);
        s_.down.shift(moved);
        s_.count -= moved;
        s_.limit -= moved;
    }

    /// Call if only free choices are left.
    void check_at_rest()
    {
        auto const& link = s_.link;
        auto const credit = static_cast<int>(link.credit());
        require(!s_.mid_delivery, "a delivery is never finished");
        require(!link.is_draining() || !answers(), "a drain does not end");
        require(std::max(left(), 0) >= s_.owed, "granted credit brings no message");
        require(link.held() >= link.window() || left() > 0, "a window stops delivering");
        require(link.is_draining() || std::max(left(), 0) == credit
                    || (is(sender_kind::rabbitmq3) && left() > credit),
                "at rest, the ends disagree on the credit");
        // Proton-J has counted an interrupted delivery twice, until its next answer says so.
        require(s_.count == 0 || (is(sender_kind::proton_j) && s_.count == 1),
                "at rest, the ends disagree on the count");
    }

private:
    static std::int16_t narrow(int number) { return static_cast<std::int16_t>(number); }
    bool is(sender_kind kind) const { return b_.sender == kind; }
    bool answers() const { return !is(sender_kind::silent) && !is(sender_kind::rabbitmq3); }
    /// RabbitMQ 3 answers each flow as it reads it, and Broker-J a drain that leaves it no credit.
    bool answers_at_once() const { return is(sender_kind::rabbitmq3) || is(sender_kind::broker_j); }
    bool overruns() const { return is(sender_kind::proton_j) || is(sender_kind::rabbitmq3); }
    int left() const { return s_.limit - s_.count; }
    bool is_quiet() const
    {
        return s_.up.empty() && s_.down.empty() && !s_.wants_flow && !s_.owes_answer
               && !s_.owes_flow;
    }
    void require(bool holds, char const* otherwise)
    {
        if (!holds && !violation)
            violation = otherwise;
    }

    void apply(act a)
    {
        switch (a) {
        case act::set_0:
        case act::set_1:
        case act::set_2:
        case act::set_3:
            s_.link.set(static_cast<std::uint32_t>(a));
            return on_grant(static_cast<int>(a));
        case act::add_1: s_.link.add(1); return on_grant(s_.owed + 1);
        case act::window: s_.link.set_window(b_.credit); return on_grant(0);
        case act::settle: s_.link.release(); return top_up();
        case act::echo: s_.wants_flow = s_.wants_echo = true; return;
        case act::drain:
        case act::drain_backlog: return drain(a == act::drain_backlog);
        case act::stop_drain:
            s_.wants_flow |= s_.link.stop_drain();
            s_.owed = 0;  // The peer may give that credit back.
            s_.has_backlog = false;
            return;
        case act::write: return write();
        case act::read: return read(s_.down.pop());
        case act::repeat_drain: s_.wants_flow = true; return;
        case act::sender_reads: return sender_reads(s_.up.pop());
        case act::publish:
        case act::sender_transfers: return sender_transfers();
        case act::sender_drains:
        case act::sender_cuts_short: return sender_drains(a == act::sender_cuts_short);
        case act::sender_writes: return sender_writes(false);
        }
    }

    // ---- the user, and what engine::receiver does around the class

    link_credit::situation now(bool cut_short = false) const
    {
        return {is(sender_kind::proton_j), s_.mid_delivery, cut_short};
    }
    void on_grant(int owed)
    {
        s_.wants_flow = true;
        s_.owed = static_cast<std::uint8_t>(s_.link.is_draining() && !s_.has_backlog ? 0 : owed);
        s_.is_closed = s_.is_closed && owed == 0 && s_.link.window() == 0;
    }
    void drain(bool has_backlog)
    {
        // Proton-J's answer says nothing about its queue; see the README.
        s_.has_backlog = has_backlog && !is(sender_kind::proton_j);
        if (!s_.has_backlog)
            s_.owed = 0;
        if (s_.link.drain(now()))
            s_.wants_flow = true;
        else
            check_drained();
    }
    void top_up()
    {
        if (!s_.link.is_renewal_due())
            return;
        s_.link.renew();
        s_.wants_flow = true;
    }
    void check_drained()
    {
        if (s_.mid_delivery)
            return;
        s_.wants_flow |= s_.link.on_between_deliveries();
        if (!s_.link.is_round_over())
            return;
        if (!s_.link.end_round()) {
            s_.wants_flow = true;
            return;
        }
        require(s_.owed == 0, "a drain ends without a message that was ready and had credit");
        require(s_.link.credit() == 0, "a drain leaves credit");
        s_.has_backlog = false;
        s_.is_closed = true;
    }
    void write()
    {
        auto const f = s_.link.write();
        require(f.count == base_, "a flow has another count than the receiver");
        auto const credit = f.credit.value_or(0);
        s_.wants_flow = false;
        s_.up.push({credit_frame::flow, f.drain, std::exchange(s_.wants_echo, false), 0,
                    narrow(static_cast<int>(credit))});
    }
    void read(credit_frame f)
    {
        if (f.what == credit_frame::flow) {
            was_late_answer = f.count > 0 && s_.owed > 0 && !f.mark;
            auto const count = base_ + static_cast<std::uint32_t>(f.count);
            s_.wants_flow |= s_.link.on_flow({count, f.credit, f.drain}, now(f.mark)).flow;
        } else if (!std::exchange(s_.mid_delivery, f.mark)) {
            on_delivery();
        }
        check_drained();
        top_up();
    }
    void on_delivery()
    {
        require(!s_.is_closed || is(sender_kind::rabbitmq3),
                "a message arrives after the drain has ended");
        require(s_.link.granted() > 0
                    || (is(sender_kind::rabbitmq3) && s_.link.admit_overrun(1024)),
                "a delivery that was granted is a violation");
        if (s_.owed > 0)
            --s_.owed;
        if (!s_.link.on_delivery())
            s_.wants_flow |= overruns() && s_.link.is_beyond_limit();
        if (s_.link.held() > (b_.windows ? b_.credit : 0))
            s_.link.release();
    }

    // ---- the sender

    /// The receiver's flows carry their limit as `count`, because nothing else matters.
    void sender_reads(credit_frame f)
    {
        s_.limit = f.count + (is(sender_kind::rabbitmq3) ? s_.count : 0);
        if (!is(sender_kind::proton_j))
            s_.limit = std::max(s_.limit, s_.count);
        s_.drain = f.drain;
        s_.owes_answer = f.drain && answers();
        s_.owes_flow |= f.mark;
        if (answers_at_once() && (is(sender_kind::rabbitmq3) || (f.drain && left() == 0)))
            sender_writes(false);
    }
    void sender_transfers()
    {
        auto const first = !s_.is_sending;
        s_.is_sending = first && b_.long_messages;
        s_.has_sent |= first && (is(sender_kind::proton_j) || is(sender_kind::broker_j));
        if (is(sender_kind::proton_j) ? !s_.is_sending : first)
            ++s_.count;
        s_.down.push({.what = credit_frame::transfer, .mark = s_.is_sending});
    }
    void sender_drains(bool cuts_short)
    {
        auto const returns = left() > 0;
        s_.count = std::max(s_.count, s_.limit);
        s_.owes_answer = s_.has_sent = false;
        s_.has_returned |= returns;
        if (is(sender_kind::standard))
            s_.owes_flow = true;
        else if (returns)
            sender_writes(cuts_short && is(sender_kind::broker_j));
    }
    void sender_writes(bool cut_short)
    {
        s_.owes_flow = s_.has_returned = false;
        s_.down.push({credit_frame::flow, s_.drain, cut_short, static_cast<std::uint8_t>(left()),
                      narrow(s_.count)});
    }

    bounds const& b_;
    credit_state& s_;
    sequence_number base_;
};

}  // namespace sluice::prop::link_credit_states
