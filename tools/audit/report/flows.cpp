// Sessions and links as their frames describe them. Arrays are indexed by direction.
#include "tools/audit/report/flows.hpp"

#include "tools/audit/report/page.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

namespace sluice::tools {
namespace {

std::size_t side_of(traced_frame const& frame) noexcept
{
    return static_cast<std::size_t>(frame.direction);
}

std::string ended_by(traced_frame const& frame, std::string_view action)
{
    return fmt::format("the {} {}", side_of(frame) == 0 ? "client" : "server", action);
}

/// Without begin or attach, the two halves of a session or link are paired by a guess: the one
/// with the same number, or else the only candidate.
template <class Pointer, class Predicate>
Pointer likely_partner(std::vector<Pointer> const& all, std::size_t side, std::uint32_t number,
                       Predicate eligible)
{
    Pointer found;
    std::size_t count = 0;
    for (auto const& candidate : all) {
        if (candidate->numbers[side] || !eligible(*candidate))
            continue;
        if (candidate->numbers[1 - side] == number)
            return candidate;
        found = candidate;
        ++count;
    }
    return count == 1 ? found : nullptr;
}

}  // namespace

/// What a sender may still send: link credit [2.6.7] or session window [2.5.6].
struct flow_tracker::send_allowance {
    std::optional<std::uint32_t> next;  ///< delivery-count or next-outgoing-id
    std::uint32_t initial = 0;
    std::int64_t left = time_series::unknown;

    void use(std::uint32_t count) noexcept
    {
        if (next)
            *next += count;
        if (left > 0)
            left = std::max<std::int64_t>(left - count, 0);
    }
    void sender_states(std::uint32_t number) noexcept
    {
        if (next && static_cast<std::int32_t>(number - *next) > 0)
            use(number - *next);
        next = next.value_or(number);
    }
    template <class Serial>
    void grant(std::optional<Serial> seen, std::uint32_t amount) noexcept
    {
        auto const base = seen ? seen->value() : initial;
        sender_states(base);
        left = std::max<std::int64_t>(std::int64_t{amount} - (*next - base), 0);
    }
};

struct flow_tracker::link {
    std::unique_ptr<link_timeline> timeline;              ///< null if ended or not plotted
    std::array<std::optional<std::uint32_t>, 2> numbers;  ///< handles
    std::optional<std::size_t> name_hash;
    std::size_t sender = 0;
    send_allowance credit;
    std::int64_t unsettled = 0;
    std::int64_t deliveries = 0;
    std::optional<std::uint32_t> delivery_id;
    bool partial = false;
    std::uint64_t last_disposition = 0;
};

struct flow_tracker::session {
    std::array<std::optional<std::uint32_t>, 2> numbers;  ///< channels
    std::array<send_allowance, 2> window;
    std::array<bool, 2> window_closed{};
    std::array<time_series, 2> window_series;
    std::array<std::map<std::uint32_t, link_ptr>, 2> handles;
    std::array<std::map<std::uint32_t, link_ptr>, 2> unsettled;
    std::vector<link_ptr> links;  ///< those with a timeline
    bool ended = false;
};

flow_tracker::flow_tracker(audit_page& page, std::string connection)
    : page_{page}, connection_{std::move(connection)}
{
}

flow_tracker::session_ptr flow_tracker::session_of(traced_frame const& frame)
{
    auto const side = side_of(frame);
    auto const channel = frame.header.channel;
    auto const* const b = std::get_if<begin>(&frame.content);
    if (auto const known = channels_[side].find(channel); known != channels_[side].end()) {
        if (b == nullptr)
            return known->second;
        end_session(known->second, "its channel was reused", {});
    } else if (channels_[side].size() >= sessions_max) {
        return nullptr;
    }
    auto s = likely_partner(sessions_, side, channel, [&](session const& candidate) {
        return b == nullptr || candidate.numbers[1 - side] == b->remote_channel;
    });
    if (!s)
        s = sessions_.emplace_back(std::make_shared<session>());
    s->numbers[side] = channel;
    channels_[side][channel] = s;
    return s;
}

flow_tracker::link_ptr flow_tracker::add_link(session& s, std::size_t sender)
{
    auto l = std::make_shared<link>();
    l->sender = sender;
    l->timeline = page_.begin_link(now_);
    if (l->timeline) {
        l->timeline->about = {.connection = connection_,
                              .direction = static_cast<audit::direction>(sender)};
        s.links.push_back(l);
        s.window_series[sender].record(now_, s.window[sender].left);
    }
    return l;
}

/// @param sends the frame is a transfer. A flow on an unknown handle is most likely a receiver's.
/// @returns null if the link is not followed.
flow_tracker::link_ptr flow_tracker::link_of(session& s, std::size_t side, handle h, bool sends)
{
    auto& handles = s.handles[side];
    if (handles.size() >= handles_max && !handles.contains(h.value))
        return nullptr;
    auto& l = handles[h.value];
    if (l && sends && l->sender != side && !l->name_hash)
        end_link(s, std::exchange(l, nullptr), "its handle was used for sending", {});
    if (!l) {
        l = likely_partner(s.links, side, h.value, [&](link const& candidate) {
            return !sends || candidate.sender == side;
        });
        if (!l)
            l = add_link(s, sends ? side : 1 - side);
        l->numbers[side] = h.value;
        if (l->timeline) {
            l->timeline->about.estimated = true;
            if (l->timeline->about.name.empty())
                l->timeline->about.name =
                    fmt::format("channel {} handle {}", *s.numbers[side], h.value);
        }
    }
    return l->timeline ? l : nullptr;
}

stall_cause flow_tracker::cause_of(session const& s, link const& l) const
{
    if (!l.timeline->about.estimated && !(l.numbers[0] && l.numbers[1]))
        return stall_cause::attach_pending;
    if (tcp_closed_[l.sender])
        return stall_cause::tcp_window;
    if (s.window[l.sender].left == 0)
        return stall_cause::session_window;
    if (l.partial)
        return stall_cause::partial_delivery;
    if (l.credit.left == 0)
        return stall_cause::no_credit;
    return l.credit.left > 0 ? stall_cause::sender_idle : stall_cause::unknown;
}

void flow_tracker::sample(session const& s, link& l, bool progress) const
{
    l.timeline->update(now_, {cause_of(s, l), l.credit.left, l.unsettled, l.deliveries}, progress);
}

void flow_tracker::window_changed(session& s, std::size_t sender, traced_frame const* frame)
{
    auto const left = s.window[sender].left;
    if (!s.links.empty())
        s.window_series[sender].record(now_, left);
    if (std::exchange(s.window_closed[sender], left == 0) == (left == 0))
        return;
    for (auto const& l : s.links) {
        if (l->sender != sender)
            continue;
        if (frame != nullptr)
            l->timeline->history.add(*frame);
        sample(s, *l);
    }
}

void flow_tracker::on_attach(session& s, traced_frame const& frame, attach const& f)
{
    auto const side = side_of(frame);
    auto const sender = f.role == role::sender ? side : 1 - side;
    if (auto const old = s.handles[side].extract(f.handle.value))
        end_link(s, old.mapped(), "its handle was reused", {});
    if (s.handles[side].size() >= handles_max)
        return;
    auto const hash = std::hash<std::string_view>{}(f.name);
    auto l = likely_partner(s.links, side, f.handle.value, [&](link const& candidate) {
        return candidate.sender == sender && candidate.name_hash == hash;
    });
    if (!l) {
        l = add_link(s, sender);
        l->name_hash = hash;
        l->credit.left = 0;
    }
    l->numbers[side] = f.handle.value;
    s.handles[side][f.handle.value] = l;
    if (!l->timeline)
        return;
    if (side == sender && f.initial_delivery_count)
        l->credit.next = l->credit.initial = f.initial_delivery_count->value();
    auto& about = l->timeline->about;
    about.name = peer_excerpt(f.name);
    if (about.address.empty())  // the terminus at the server
        about.address = terminus_address(sender == 0 ? f.target : f.source);
    l->timeline->history.add(frame);
    sample(s, *l);
}

void flow_tracker::on_flow(session& s, traced_frame const& frame, flow const& f)
{
    auto const side = side_of(frame);
    s.window[side].sender_states(f.next_outgoing_id.value());
    s.window[1 - side].grant(f.next_incoming_id, f.incoming_window);
    if (auto const l = f.handle ? link_of(s, side, *f.handle, false) : nullptr) {
        if (side == l->sender && f.delivery_count)
            l->credit.sender_states(f.delivery_count->value());
        if (side != l->sender && f.link_credit)
            l->credit.grant(f.delivery_count, *f.link_credit);
        l->timeline->history.add(frame);
        sample(s, *l);
    }
    window_changed(s, 1 - side, f.handle ? nullptr : &frame);
}

void flow_tracker::on_transfer(session& s, traced_frame const& frame, transfer const& f)
{
    auto const side = side_of(frame);
    s.window[side].use(1);
    if (auto const l = link_of(s, side, f.handle, true); l && l->sender == side) {
        bool const settled = f.settled.value_or(false) || f.aborted;
        if (!l->partial && f.delivery_id) {
            l->credit.use(1);
            ++l->deliveries;
            l->delivery_id = f.delivery_id->value();
            if (!settled && page_.unsettled_budget() == 0) {
                l->timeline->about.estimated = true;
            } else if (!settled && s.unsettled[side].emplace(*l->delivery_id, l).second) {
                --page_.unsettled_budget();
                ++l->unsettled;
            }
        } else if (settled && l->delivery_id) {
            settle(s, side, *l->delivery_id, *l->delivery_id, nullptr);
        }
        l->partial = f.more && !f.aborted;
        l->timeline->history.add(frame);
        sample(s, *l, true);
    }
    window_changed(s, side, nullptr);
}

void flow_tracker::settle(session& s, std::size_t sender, std::uint32_t first, std::uint32_t last,
                          traced_frame const* frame)
{
    if (last < first) {  // the ids wrap
        settle(s, sender, first, UINT32_MAX, frame);
        first = 0;
    }
    auto& all = s.unsettled[sender];
    for (auto at = all.lower_bound(first); at != all.end() && at->first <= last;
         at = all.erase(at)) {
        auto& l = *at->second;
        ++page_.unsettled_budget();
        --l.unsettled;
        if (!l.timeline)
            continue;
        if (frame != nullptr && std::exchange(l.last_disposition, frame->number) != frame->number)
            l.timeline->history.add(*frame);
        sample(s, l);
    }
}

void flow_tracker::on_detach(session& s, traced_frame const& frame, detach const& f)
{
    auto const entry = s.handles[side_of(frame)].extract(f.handle.value);
    if (!entry || !entry.mapped()->timeline)
        return;
    entry.mapped()->timeline->history.add(frame);
    end_link(s, entry.mapped(), ended_by(frame, "detached the link"), peer_error_text(f.error));
}

void flow_tracker::end_link(session& s, link_ptr l, std::string const& how,
                            std::string const& error)
{
    if (!l->timeline)
        return;
    std::erase(s.links, l);
    l->timeline->about.failed = !error.empty();
    l->timeline->about.ending = error.empty() ? how : how + ": " + error;
    l->timeline->finish(now_, still_open_);
    page_.end_link(std::move(l->timeline), s.window_series[l->sender]);
}

void flow_tracker::end_session(session_ptr s, std::string const& how, std::string const& error)
{
    while (!s->links.empty()) end_link(*s, s->links.front(), how, error);
    page_.unsettled_budget() += s->unsettled[0].size() + s->unsettled[1].size();
    *s = session{};
    s->ended = true;
    std::erase(sessions_, s);
}

void flow_tracker::on_frame(traced_frame const& frame)
{
    now_ = std::max(now_, frame.time);
    auto const& content = frame.content;
    if (auto const* const f = std::get_if<close>(&content)) {
        closed_ = true;
        while (!sessions_.empty())
            end_session(sessions_.front(), ended_by(frame, "closed the connection"),
                        peer_error_text(f->error));
    }
    auto const s = !closed_ && frame.in_session() ? session_of(frame) : nullptr;
    if (!s)
        return;
    auto const side = side_of(frame);
    if (auto const* const f = std::get_if<end>(&content)) {
        end_session(s, ended_by(frame, "ended the session"), peer_error_text(f->error));
        channels_[side].erase(frame.header.channel);
    }
    if (s->ended)
        return;
    if (auto const* const f = std::get_if<begin>(&content)) {
        s->window[side].next = s->window[side].initial = f->next_outgoing_id.value();
        s->window[1 - side].left = f->incoming_window;
        window_changed(*s, 1 - side, &frame);
    }
    if (auto const* const f = std::get_if<attach>(&content))
        on_attach(*s, frame, *f);
    if (auto const* const f = std::get_if<flow>(&content))
        on_flow(*s, frame, *f);
    if (auto const* const f = std::get_if<transfer>(&content))
        on_transfer(*s, frame, *f);
    if (auto const* const f = std::get_if<disposition>(&content); f && f->settled)
        settle(*s, f->role == role::sender ? side : 1 - side, f->first.value(),
               f->last.value_or(f->first).value(), &frame);
    if (auto const* const f = std::get_if<detach>(&content))
        on_detach(*s, frame, *f);
}

void flow_tracker::on_gap(audit::direction d, audit::time_point now)
{
    for (auto const& s : sessions_) {
        for (auto const& l : s->links) {
            l->timeline->interrupt(now_);
            l->timeline->history.add_gap(d, now);
            l->credit.left = time_series::unknown;
            l->partial = false;
        }
        for (std::size_t sender = 0; sender != 2; ++sender) {
            s->window[sender].left = time_series::unknown;
            window_changed(*s, sender, nullptr);
            settle(*s, sender, 0, UINT32_MAX, nullptr);
        }
        for (auto const& l : s->links) sample(*s, *l);
    }
}

void flow_tracker::on_tcp_window(audit::direction d, bool closed, audit::time_point now)
{
    if (std::exchange(tcp_closed_[static_cast<std::size_t>(d)], closed) == closed)
        return;
    now_ = std::max(now_, now);
    for (auto const& s : sessions_)
        for (auto const& l : s->links) sample(*s, *l);
}

void flow_tracker::finish(std::string const& how, audit::time_point now)
{
    now_ = std::max(now_, now);
    still_open_ = how != "closed" && how != "reset";
    while (!sessions_.empty())
        end_session(sessions_.front(), still_open_ ? how : "the TCP connection was " + how,
                    still_open_ ? "" : "no AMQP close was seen");
}

}  // namespace sluice::tools
