// What both ends put on the wire, as books: frames are counted and held against each other, and
// nothing is known of the engine. Full checks are the auditor's; here is what it cannot know: when
// a flow was asked for, and which hard cases a run has met.
#pragma once

#include "flow_model.hpp"
#include "turns.hpp"
#include "wire.hpp"
#include "wire_fields.hpp"

#include <array>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>

namespace sluice::prop {

/// The engine moves the payload of a larger transfer frame straight to its delivery, if the frame
/// arrives in pieces. That is called staging.
inline constexpr std::size_t unstaged_frame_max = 5120;

/// Which hard cases a run has met.
struct hard_cases {
    bool transfer_id_wrapped = false;
    bool delivery_id_wrapped = false;
    bool delivery_count_wrapped = false;
    bool disposition_over_the_wrap = false;
    bool window_shut = false;
    bool flow_in_mid_frame = false;
    bool aborted = false;
    bool large_transfer = false;
    bool staged_transfer = false;
    bool name_reused = false;
    bool name_in_both_directions = false;
    bool ending_waited = false;  // a detach, end or close, for a delivery that had begun
    bool frames_waited = false;  // for room in a buffer
    bool early_outcome = false;  // in mode second, before the last frame was written
    bool crossing_attach = false;
    bool crossing_detach = false;
    bool crossing_end = false;
    bool crossing_close = false;
    bool crossing() const { return crossing_detach || crossing_end || crossing_close; }
};

class wire_books {
public:
    wire_books()
    {
        for (std::size_t side : {0u, 1u}) {
            readers_[side].side = side;
            readers_[side].on_frame = [this, side](auto channel, auto descriptor, auto body) {
                on_frame(side, channel, descriptor, body);
                if (objection.empty())
                    objection = turns_of[side].objection;
                if (objection.empty())
                    objection = model.objection;
                transcript::blame_last_frame(objection);
            };
        }
    }

    /// A link's name with an arrow, because the two directions may share a name.
    /// @param as its role at `side`
    static std::string label(std::string_view name, std::size_t side, role as)
    {
        return std::string{name} + ((side == 0) == (as == role::sender) ? "->" : "<-");
    }

    std::string objection;  // to a number, a late flow or a turn
    std::array<turns, 2> turns_of;
    flow_model model;
    hard_cases met;
    wire_fields fields;
    std::size_t transfers = 0;
    std::size_t flows = 0;

    /// What the flows of one end of a link have stated.
    struct link_flows {
        bytes latest_properties;
        bytes properties;  // of the latest flow that had any
        std::uint32_t available = 0;
    };
    link_flows const& flows_of(std::size_t side, std::string const& link)
    {
        return link_flows_[side][link];
    }
    std::size_t frames_of(std::size_t side) const { return readers_[side].frames; }
    std::size_t bytes_of(std::size_t side) const { return written_[side]; }

    /// Octets that `side` has written.
    void written(std::size_t side, bytes_view octets)
    {
        written_[side] += octets.size();
        readers_[side].feed(octets);
    }
    /// Octets that have arrived from `side`: what is not among them is on its way.
    /// @returns whether they change the model
    bool arrived(std::size_t side, std::size_t octets)
    {
        arrived_[side] += octets;
        if (arrived_[side] == written_[side])
            turns_of[1 - side].on_all_arrived();
        auto& flying = flying_[side];
        while (!flying.empty() && flying.front().at <= arrived_[side]) flying.pop_front();
        auto& large = large_payloads_[side];
        while (!large.empty() && large.front().second <= arrived_[side]) large.pop_front();
        met.staged_transfer =
            met.staged_transfer || (!large.empty() && large.front().first < arrived_[side]);
        return model.arrived(side, arrived_[side]);
    }

    /// A flow was asked for on a session of `side`, for a link or (no name) for the session itself.
    /// @param within_frame while a transfer frame is being written
    void ask(std::size_t side, std::uint16_t channel, std::string const& link,
             std::size_t transfers_written, bool within_frame)
    {
        auto const s = sessions_[side].find(channel);
        if (s == sessions_[side].end())
            return;
        s->second.asked.try_emplace(link, transfers_written + (within_frame ? 1u : 0u));
        met.flow_in_mid_frame = met.flow_in_mid_frame || within_frame;
    }
    /// The link or session is gone for its owner: nobody waits for its flow.
    void excuse(std::size_t side, std::uint16_t channel, std::string const& link)
    {
        auto const s = sessions_[side].find(channel);
        if (s != sessions_[side].end())
            s->second.asked.erase(link);
    }

private:
    struct session {
        std::size_t key = 0;  // the same at both ends
        transfer_id next_outgoing_id{};
        std::optional<std::uint32_t> first_delivery{};
        std::size_t transfers = 0;
        std::map<std::uint32_t, std::string> names{};  // by handle
        std::map<std::string, std::size_t> asked{};    // transfers written when it was
    };
    struct flight {
        std::size_t at = 0;  // octets of its side when it has arrived
        std::string what;
    };

    static bool is_sender(std::size_t side, std::string const& link)
    {
        return link.ends_with(side == 0 ? "->" : "<-");
    }
    bool is_flying(std::size_t side, std::string const& what) const
    {
        for (auto const& f : flying_[side])
            if (f.what == what)
                return true;
        return false;
    }
    /// @returns whether the other side's has not arrived yet either
    bool crosses(std::size_t side, std::string const& what)
    {
        flying_[side].push_back({written_[side], what});
        return is_flying(1 - side, what);
    }

    void on_frame(std::size_t side, std::uint16_t channel, std::uint64_t descriptor,
                  bytes_view body)
    {
        flow_model::place const place{side, channel, readers_[side].frame_end};
        if (descriptor == 0x18) {
            model.on_close(place);
            met.crossing_close = crosses(side, "close") || met.crossing_close;
            return;
        }
        if (descriptor >= 0x11 && descriptor <= 0x17)
            turns_of[side].on_session_frame(channel);
        if (descriptor == 0x11)
            return on_begin(side, channel, body);
        auto const at = sessions_[side].find(channel);
        if (at == sessions_[side].end())
            return;
        auto& s = at->second;
        switch (descriptor) {
        case 0x12: {
            auto const a = decoded<attach>(body);
            auto const& name = s.names[a.handle.value] = label(a.name, side, a.role);
            model.on(place, a, name);
            met.name_reused =
                !link_flows_[side].insert_or_assign(name, link_flows{}).second || met.name_reused;
            met.name_in_both_directions =
                met.name_in_both_directions
                || link_flows_[side].contains(label(a.name, 1 - side, a.role));
            met.crossing_attach = crosses(side, "attach " + name) || met.crossing_attach;
            if (a.role == role::sender)
                turns_of[side].on_attach(name);
            return;
        }
        case 0x13: {
            auto const f = decoded<flow>(body);
            model.on(place, f, f.handle && is_sender(side, s.names[f.handle->value]));
            return on_flow(side, s, f);
        }
        case 0x14: {
            if (auto const end = readers_[side].frame_end; body.size() > unstaged_frame_max) {
                met.large_transfer = true;
                large_payloads_[side].emplace_back(end - body.size(), end);
            }
            auto const t = decoded<transfer>(body);
            model.on(place, t);
            return on_a_transfer(side, channel, s, t);
        }
        case 0x15: {
            auto const d = decoded<disposition>(body);
            model.on(place, d);
            auto const last = d.last.value_or(d.first);
            met.disposition_over_the_wrap =
                met.disposition_over_the_wrap || last.value() < d.first.value();
            return;
        }
        case 0x16: {
            auto const d = decoded<detach>(body);
            model.on(place, d);
            auto const name = s.names[d.handle.value];
            s.asked.erase(name);
            met.crossing_detach =
                crosses(side, std::to_string(s.key) + "/" + name) || met.crossing_detach;
            return;
        }
        case 0x17:
            model.on(place, decoded<end>(body));
            met.crossing_end = crosses(side, "end " + std::to_string(s.key)) || met.crossing_end;
            sessions_[side].erase(channel);
            return;
        default: return;
        }
    }

    template <class T>
    T decoded(bytes_view body)
    {
        T out;
        if (decode(body, out) && objection.empty())
            objection = "a frame that cannot be decoded";
        if constexpr (!std::is_same_v<T, begin> && !std::is_same_v<T, end>)
            fields.count(out);
        return out;
    }

    void on_begin(std::size_t side, std::uint16_t channel, bytes_view body)
    {
        auto const b = decoded<begin>(body);
        model.on({side, channel, readers_[side].frame_end}, b);
        session s{.key = next_key_, .next_outgoing_id = b.next_outgoing_id};
        if (b.remote_channel && keys_[1 - side].contains(*b.remote_channel))
            s.key = keys_[1 - side][*b.remote_channel];
        else
            keys_[side][channel] = next_key_++;
        sessions_[side].insert_or_assign(channel, std::move(s));
    }

    void on_flow(std::size_t side, session& s, flow const& f)
    {
        ++flows;
        if (f.next_outgoing_id != s.next_outgoing_id && objection.empty())
            objection = "the flow has next-outgoing-id "
                        + std::to_string(f.next_outgoing_id.value()) + ", but "
                        + std::to_string(s.next_outgoing_id.value()) + " is due";
        s.asked.erase("");  // any flow carries the session's fields
        if (f.handle) {
            auto const& name = s.names[f.handle->value];
            s.asked.erase(name);
            if (is_sender(side, name))
                turns_of[side].on_flow(name);
            else if (f.link_credit && f.delivery_count)
                turns_of[1 - side].on_limit(name, *f.delivery_count + *f.link_credit);
            else
                turns_of[1 - side].on_uncounted_limit(name);
            auto& stated = link_flows_[side][name];
            stated.latest_properties.assign(f.properties.encoded.begin(),
                                            f.properties.encoded.end());
            if (!f.properties.empty())
                stated.properties = stated.latest_properties;
            stated.available = f.available.value_or(stated.available);
        }
        met.delivery_count_wrapped =
            met.delivery_count_wrapped
            || (f.delivery_count && f.delivery_count->value() < 0x1000'0000u && counts_high_);
        counts_high_ =
            counts_high_ || (f.delivery_count && f.delivery_count->value() > 0xf000'0000u);
    }

    void on_a_transfer(std::size_t side, std::uint16_t channel, session& s, transfer const& t)
    {
        ++transfers;
        ++s.transfers;
        ++s.next_outgoing_id;
        met.transfer_id_wrapped = met.transfer_id_wrapped || s.next_outgoing_id.value() == 0;
        met.aborted = met.aborted || t.aborted;
        if (t.delivery_id) {
            if (!s.first_delivery)
                s.first_delivery = t.delivery_id->value();
            met.delivery_id_wrapped =
                met.delivery_id_wrapped || t.delivery_id->value() < *s.first_delivery;
        }
        if (turns_of[side].goes_first(s.names[t.handle.value], t))
            for (auto& [link, count] : s.asked) ++count;
        for (auto const& [link, count] : s.asked)
            if (s.transfers > count + 1 && objection.empty())
                objection = "a flow for '" + link + "' waited for more than one transfer frame";
        turns_of[side].on_transfer(s.names[t.handle.value], channel, t);
    }

    std::array<frame_reader, 2> readers_;
    std::array<std::map<std::uint16_t, session>, 2> sessions_;
    std::array<std::map<std::uint16_t, std::size_t>, 2> keys_;
    std::array<std::deque<flight>, 2> flying_;
    std::array<std::deque<std::pair<std::size_t, std::size_t>>, 2> large_payloads_;  // from, to
    std::array<std::map<std::string, link_flows>, 2> link_flows_;
    std::array<std::size_t, 2> written_{};
    std::array<std::size_t, 2> arrived_{};
    std::size_t next_key_ = 1;
    bool counts_high_ = false;
};

}  // namespace sluice::prop
