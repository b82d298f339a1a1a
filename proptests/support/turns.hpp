// The order in which an end's links may write their transfer frames. [rule W5]
#pragma once

#include "parcels.hpp"

#include <bitset>
#include <map>
#include <string>

namespace sluice::prop {

/// Judges the frames of one end:
///  - A link that can send waits for one turn of each other link of its session at most. A turn is
///    a frame, or with `keeps_turn` a delivery.
///  - Its session waits for one frame of each other session at most.
///  - No other link interrupts a delivery of a link with `keeps_turn`, unless its body pauses.
///  - A link with `aborts_by_detach` writes no abort.
///
/// Links are named as in wire_books::label(). Who can send is known only before a write, so a link
/// that has had its turn is not judged again until the next.
class turns {
public:
    std::string objection;
    struct {
        bool link_waited = false;
        bool session_waited = false;
        bool turn_was_kept = false;
    } met;

    /// Call before each write, and then note() each sender that its user is not ending.
    void begin_write()
    {
        for (auto& [label, l] : links_) {
            if (!l.can_send)
                l.stop_waiting();
            l.can_send = l.session_can_send = l.is_whole = l.is_known = false;
        }
    }
    /// @param is_whole its next frame belongs to a body that is all there, and not cancelled
    void note(std::string const& label, e::sender const& s, bool is_whole)
    {
        auto& l = links_[label];
        l.channel = s.session().local_channel();
        l.keeps_turn = s.options().keeps_turn;
        l.aborts_by_detach = s.options().aborts_by_detach;
        l.is_known = true;
        l.is_whole = is_whole && !s.needs_detach();
        // With `separates_presettled`, a link may give up its turn for a flow.
        auto const may_begin =
            s.credit() > 0 && !l.may_lose_credit && !s.options().separates_presettled;
        l.can_send = l.session_can_send = l.is_whole && s.session().remote_incoming_window() > 0
                                          && (s.queued() > s.unbegun() || may_begin);
    }
    /// The abort before a detach or end goes ahead of all flows and transfers. [rule W4]
    bool goes_first(std::string const& label, transfer const& t)
    {
        return t.aborted && !links_[label].is_known;
    }
    /// The link may have left the queue of those that can send, and joined it at the back.
    void excuse(std::string const& label)
    {
        if (auto const at = links_.find(label); at != links_.end())
            at->second.can_send = at->second.session_can_send = false;
    }

    // ---- what the peer writes

    void on_limit(std::string const& label, sequence_number limit)
    {
        auto& l = links_[label];
        l.may_lose_credit = l.may_lose_credit || !l.limit || precedes(limit, *l.limit);
        l.limit = limit;
    }
    void on_uncounted_limit(std::string const& label) { links_[label].may_lose_credit = true; }
    void on_all_arrived()
    {
        for (auto& [label, l] : links_)
            if (std::exchange(l.may_lose_credit, false))
                l.can_send = false;
    }

    // ---- what this end writes

    void on_attach(std::string const& label) { links_[label].is_mid_delivery = false; }

    /// A link waits for its own flow after a drain.
    void on_flow(std::string const& label) { excuse(label); }

    void on_session_frame(std::uint16_t channel)
    {
        for (auto& [label, l] : links_) {
            if (l.channel == channel) {
                l.session_can_send = false;
                l.sessions_served.reset();
            } else if (l.session_can_send) {
                met.session_waited = true;
                if (l.sessions_served.test(channel))
                    object("the session of " + label + " waits for two frames of another");
                l.sessions_served.set(channel);
            }
        }
    }

    void on_transfer(std::string const& label, std::uint16_t channel, transfer const& t)
    {
        auto& writer = links_[label];
        auto const is_last = t.aborted || !t.more;
        if (writer.is_known)
            for (auto& [other, l] : links_)
                if (&l != &writer && l.channel == channel)
                    pass(writer, t, other, l);
        if (t.aborted && writer.aborts_by_detach && writer.is_known)
            object(label + " writes an abort despite aborts_by_detach");
        writer.can_send = false;
        writer.is_mid_delivery = !is_last;
        writer.is_whole = writer.is_whole && !is_last;
    }

private:
    struct link {
        std::uint16_t channel = 0;
        bool keeps_turn = false;
        bool aborts_by_detach = false;
        bool is_known = false;  // noted before this write
        bool is_whole = false;
        bool is_mid_delivery = false;
        bool can_send = false;
        bool session_can_send = false;
        std::optional<sequence_number> limit{};  // of the peer's latest flow
        bool may_lose_credit = false;            // by a flow that is on its way
        std::bitset<256> handles_served;         // since this link could send
        std::bitset<256> sessions_served;

        void stop_waiting()
        {
            handles_served.reset();
            sessions_served.reset();
        }
    };

    void pass(link const& writer, transfer const& t, std::string const& label, link& waiter)
    {
        if (waiter.keeps_turn && waiter.is_whole && waiter.is_mid_delivery)
            object("a delivery of " + label + " is interrupted despite keeps_turn");
        if (!waiter.can_send)
            return;
        met.link_waited = true;
        if (waiter.handles_served.test(t.handle.value))
            object(label + " can send, and waits for two turns of another link");
        auto const keeps = writer.keeps_turn && t.more && !t.aborted;
        met.turn_was_kept = met.turn_was_kept || keeps;
        waiter.handles_served.set(t.handle.value, !keeps);
    }

    void object(std::string what)
    {
        if (objection.empty())
            objection = std::move(what);
    }

    std::map<std::string, link> links_;
};

}  // namespace sluice::prop
