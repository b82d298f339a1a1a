// What each end is allowed to send, computed from the frames that it has written and those that
// have reached it. It knows the standard and nothing of the engine. [2.5.6, 2.6.7]
#pragma once

#include <sluice/codec/performatives.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace sluice::prop {

class flow_model {
public:
    /// One end of a link. Each use of a name is a link of its own.
    struct link_end {
        sequence_number first_count{};
        sequence_number count{};
        std::optional<sequence_number> peer_count{};  // of the latest flow that has arrived
        std::uint32_t peer_credit = 0;
        bool peer_drains = false;
        /// The counts at which it may have returned credit, since its last flow.
        std::vector<sequence_number> drain_limits{};
        bool is_mid_delivery = false;
        bool has_left = false;
        bool peer_has_left = false;
        bool cut_delivery_off = false;    // by leaving first
        bool could_have_aborted = false;  // that delivery: it left by a detach, and had a window
        std::size_t aborts_heard = 0;

        void note_drain()
        {
            if (peer_drains)
                drain_limits.push_back(peer_count.value_or(first_count) + peer_credit);
        }
        /// The credit of a sender whose delivery-count is `at`.
        std::uint32_t credit_at(sequence_number at) const
        {
            return left_of(peer_credit, distance(peer_count.value_or(first_count), at));
        }
    };
    using link = std::array<link_end, 2>;

    struct session_end {
        transfer_id first_id{};
        transfer_id next_id{};
        std::optional<transfer_id> peer_next_id{};  // of the latest flow that has arrived
        std::uint32_t peer_window = 0;
        std::uint64_t edge = 0;  // frames that it has allowed its peer in all
        /// The windows that have moved that edge. Whoever checks them clears this.
        std::vector<std::uint32_t> renewals{};
        std::set<std::uint32_t> owed_outcomes{};  // delivery-ids that its user has settled
        bool peer_has_left = false;
        std::map<std::uint32_t, link*> handles{};
        std::map<std::string, std::vector<link*>> attached{};  // by label, in order

        std::uint32_t window() const
        {
            return left_of(peer_window, distance(peer_next_id.value_or(first_id), next_id));
        }
    };

    std::string objection;
    struct {
        bool transfer_crossed_flow = false;
        bool flow_preceded_answer = false;  // to an attach
        bool grant_preceded_drain_answer = false;
    } met;

    /// The latest that `side` has begun or attached. @pre it has written that frame
    session_end& session_at(std::size_t side, std::uint16_t channel)
    {
        return (*channels_[side].at(channel))[side];
    }
    link_end& link_at(std::size_t side, std::uint16_t channel, std::string const& label)
    {
        return (*session_at(side, channel).attached.at(label).back())[side];
    }

    /// Who writes a frame, and how many bytes that end has written with it.
    struct place {
        std::size_t side;
        std::uint16_t channel;
        std::size_t frame_end;
    };

    void on(place at, begin const& b)
    {
        auto const& theirs = channels_[1 - at.side];
        auto const asked = b.remote_channel ? theirs.find(*b.remote_channel) : theirs.end();
        auto* const s = asked != theirs.end() ? asked->second : &sessions_.emplace_back();
        channels_[at.side][at.channel] = s;
        auto& own = (*s)[at.side];
        own.first_id = own.next_id = b.next_outgoing_id;
        own.edge = b.incoming_window;
        own.renewals.push_back(b.incoming_window);
        on_arrival(at, [&peer = (*s)[1 - at.side], window = b.incoming_window] {
            peer.peer_window = window;
        });
    }

    /// The n-th attach of a label at one end belongs to the n-th at the other.
    void on(place at, attach const& a, std::string const& label)
    {
        auto& s = session_of(at);
        auto& ours = s[at.side].attached[label];
        auto const& theirs = s[1 - at.side].attached[label];
        auto* const l = ours.size() < theirs.size() ? theirs[ours.size()] : &links_.emplace_back();
        ours.push_back(l);
        s[at.side].handles[a.handle.value] = l;
        auto& own = (*l)[at.side];
        own.first_count = own.count = a.initial_delivery_count.value_or(sequence_number{});
        for (auto& limit : own.drain_limits) limit += own.count.value();  // They had no count.
        met.flow_preceded_answer = met.flow_preceded_answer || own.peer_credit > 0;
    }

    void on(place at, flow const& f, bool is_of_sender)
    {
        auto& own = session_of(at)[at.side];
        auto& peer = session_of(at)[1 - at.side];
        auto const counted = f.next_incoming_id.value_or(peer.first_id).value();
        auto const edge = std::uint64_t{counted - peer.first_id.value()} + f.incoming_window;
        if (edge > own.edge) {
            own.edge = edge;
            own.renewals.push_back(f.incoming_window);
        }
        auto* const l = f.handle ? link_of(at, *f.handle) : nullptr;
        if (l && is_of_sender)
            on_senders_flow((*l)[at.side], f);
        auto* const sender = l && !is_of_sender ? &(*l)[1 - at.side] : nullptr;
        on_arrival(at,
                   [this, &peer, sender, next_id = f.next_incoming_id, window = f.incoming_window,
                    count = f.delivery_count, credit = f.link_credit, drains = f.drain] {
                       peer.peer_next_id = next_id;
                       peer.peer_window = window;
                       if (!sender || !credit)
                           return;
                       met.transfer_crossed_flow =
                           met.transfer_crossed_flow || (count && *count != sender->count);
                       sender->peer_count = count;
                       sender->peer_credit = *credit;
                       sender->peer_drains = drains;
                       sender->note_drain();
                   });
    }

    void on(place at, transfer const& t)
    {
        auto& s = session_of(at)[at.side];
        require(s.window() > 0, "a transfer is beyond the window that has reached its writer");
        ++s.next_id;
        auto* const l = link_of(at, t.handle);
        if (!l)
            return;
        auto& own = (*l)[at.side];
        if (!own.is_mid_delivery) {
            require(own.credit_at(own.count) > 0,
                    "a delivery is beyond the credit that has reached its sender");
            ++own.count;
        }
        own.is_mid_delivery = t.more && !t.aborted;
        if (t.aborted)
            on_arrival(at, [&peer = (*l)[1 - at.side]] { ++peer.aborts_heard; });
    }

    void on(place at, disposition const& d)
    {
        if (d.role == role::receiver)
            std::erase_if(session_of(at)[at.side].owed_outcomes, [&](std::uint32_t id) {
                return id - d.first.value() <= d.last.value_or(d.first).value() - d.first.value();
            });
    }

    void on(place at, detach const& d)
    {
        auto* const l = link_of(at, d.handle);
        if (!l)
            return;
        auto const& s = session_of(at)[at.side];
        auto& own = (*l)[at.side];
        leave(at.side, s, own);
        own.could_have_aborted = own.cut_delivery_off && s.window() > 0;
        on_arrival(at, [&peer = (*l)[1 - at.side]] { peer.peer_has_left = true; });
    }

    void on(place at, end const& e)
    {
        auto& own = session_of(at)[at.side];
        require(own.owed_outcomes.empty() || e.error || own.peer_has_left,
                "an end without an error overtakes an outcome");
        leave(at.side, own);
        on_arrival(at, [&peer = session_of(at)[1 - at.side]] { peer.peer_has_left = true; });
    }

    void on_close(place at)
    {
        for (auto& s : sessions_) leave(at.side, s[at.side]);
        on_arrival(at, [this, peer = 1 - at.side] { peer_has_closed_[peer] = true; });
    }

    /// So many bytes of `side` have arrived in all. @returns whether the model has changed
    bool arrived(std::size_t side, std::size_t total)
    {
        auto& flying = flying_[side];
        auto const before = flying.size();
        for (; !flying.empty() && flying.front().first <= total; flying.pop_front())
            flying.front().second();
        return flying.size() != before;
    }

private:
    using session = std::array<session_end, 2>;

    static std::uint32_t left_of(std::uint32_t granted, std::int64_t used)
    {
        return static_cast<std::uint32_t>(std::max<std::int64_t>(0, granted - used));
    }

    session& session_of(place at) { return *channels_[at.side].at(at.channel); }
    /// @returns null for a handle that was never attached, which the auditor reports
    link* link_of(place at, handle h) { return session_of(at)[at.side].handles[h.value]; }

    void on_arrival(place at, std::function<void()> effect)
    {
        flying_[at.side].emplace_back(at.frame_end, std::move(effect));
    }

    void on_senders_flow(link_end& own, flow const& f)
    {
        auto const count = f.delivery_count.value_or(own.count);
        auto const returns_credit = count != own.count;
        require(!returns_credit || (!own.drain_limits.empty() && precedes(own.count, count)),
                "a sender's flow has another delivery-count than its transfers and drains give");
        // A receiver that meets the delivery first would count it against the returned credit.
        require(!returns_credit || std::ranges::contains(own.drain_limits, count),
                "a delivery has overtaken the flow that answers a drain");
        met.grant_preceded_drain_answer |= returns_credit && own.credit_at(count) > 0;
        require(f.link_credit == own.credit_at(count),
                "a sender's flow has another credit than its peer's latest flow leaves");
        own.count = count;
        own.drain_limits.clear();
        own.note_drain();
    }

    void leave(std::size_t side, session_end const& s)
    {
        for (auto const& [number, l] : s.handles)
            if (l)
                leave(side, s, (*l)[side]);
    }
    void leave(std::size_t side, session_end const& s, link_end& own) const
    {
        if (!std::exchange(own.has_left, true))
            own.cut_delivery_off = own.is_mid_delivery && !own.peer_has_left && !s.peer_has_left
                                   && !peer_has_closed_[side];
    }

    void require(bool holds, char const* otherwise)
    {
        if (!holds && objection.empty())
            objection = otherwise;
    }

    std::deque<session> sessions_;
    std::deque<link> links_;
    std::array<std::map<std::uint16_t, session*>, 2> channels_;
    std::array<std::deque<std::pair<std::size_t, std::function<void()>>>, 2> flying_;
    std::array<bool, 2> peer_has_closed_{};
};

}  // namespace sluice::prop
