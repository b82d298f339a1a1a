// When a call goes to the node: in its order, with its handle open, within the window.
#include "channel/port_core.hpp"

#include <sluice/net/never.hpp>

#include <algorithm>

namespace sluice::channels::detail {

// ---- the way to the node

/// Sends that may wait take their place behind the handle's earlier ones.
void port_core::queue_up(operation& o)
{
    auto const ordered = o.kind == operation_kind::select && !o.otherwise;
    auto is_queued = false;
    for (auto p = o.parts.begin(); p != o.parts.end(); ++p) {
        auto const again = [&](part const& q) { return q.handle == p->handle && q.send; };
        if (!ordered || !p->send || std::any_of(o.parts.begin(), p, again))
            continue;
        handles_.at(p->handle).queue.push_back(o.id);
        is_queued = true;
    }
    if (may_go(o)) {
        go(o);
        return pump();
    }
    if (is_queued && std::ranges::all_of(o.parts, &part::send))
        return;
    for (auto const& p : o.parts) handles_.at(p.handle).held.push_back(o.id);
}

/// The call of that number, if it is still to go.
operation* port_core::waiting(operation_id id)
{
    auto* const o = find(id);
    return o && !o->sent ? o : nullptr;
}

operation* port_core::first_of(handle_record& h)
{
    while (!h.queue.empty()) {
        // A probe or a partial select keeps its place, because it may have to be repeated.
        auto* const o = find(h.queue.front());
        if (o && (!o->sent || o->is_partial() || (o->probe && !h.closing)))
            return o;
        h.queue.pop_front();
    }
    return nullptr;
}

/// Whether a case may be part of a request now. A send needs its turn, and room in the window.
bool port_core::may_offer(operation const& o, part const& p)
{
    if (!p.send)
        return true;
    auto& h = handles_.at(p.handle);
    if (!o.otherwise && first_of(h) != &o)
        return false;
    if (h.at_node == 0)  // A request that exceeds the window goes alone, for the node to judge.
        return true;
    auto const wanted = static_cast<unsigned>(std::ranges::count_if(
        o.parts, [&](part const& q) { return q.send && q.handle == p.handle; }));
    if (h.at_node + wanted > (o.otherwise ? window : window - kept_for_tries))
        return false;
    return o.otherwise || h.closing
           || (h.bytes_at_node + p.octets.size() <= window_bytes && !exceeds_budget(o));
}

bool port_core::exceeds_budget(operation const& o) const
{
    return settings_.parks_sends && !o.otherwise && !budget_.admits(o.size_bytes());
}

/// Withdraws a partial select once a case that was held back may take part.
void port_core::widen(operation& o)
{
    auto const may_join = [&](part const& p) { return p.held_back && may_offer(o, p); };
    if (!open_ || o.widening || o.given_up || std::ranges::none_of(o.parts, may_join))
        return;
    o.widening = true;
    send(protocol::cancel{.id = o.id});
}

/// The server has ended the request without effect. @returns false if the call has ended too
bool port_core::take_back(operation& o)
{
    for (std::uint32_t i = 0; i < o.parts.size(); ++i)
        if (auto const why = o.given_up ? o.given_up : handles_.at(o.parts[i].handle).gone) {
            fail(o, why, i);
            return false;
        }
    release_window(o);
    o.sent = o.was_sent = false;
    return true;
}

/// @returns true if `o` was a probe that has to wait, and is taken care of
bool port_core::pause_probe(operation& o, protocol::status status)
{
    // A rendezvous waits at the node until the pickup even as a probe, and so can hit the limit.
    auto const no_budget = [&](part const& p) {
        return p.send && status == protocol::status::limit
               && o.size_bytes() <= send_budget::node_bytes
               && handles_.at(p.handle).in_force.capacity == 0;
    };
    if (!o.probe || !o.to
        || (status != protocol::status::otherwise && std::ranges::none_of(o.parts, no_budget)))
        return false;
    if (!take_back(o))
        return true;
    o.paused = true;
    budget_.pause(o.id, o.size_bytes());
    for (auto const& p : o.parts) {  // flush_sends() may have taken it out of the queue
        auto& queue = handles_.at(p.handle).queue;
        if (p.send && std::ranges::find(queue, o.id) == queue.end())
            queue.insert(std::ranges::find_if(queue, [&](auto id) { return id > o.id; }), o.id);
    }
    return true;
}

/// The node no longer has the sends of `o`.
void port_core::release_window(operation const& o)
{
    for (auto const& p : o.parts) {
        if (!p.is_offered())
            continue;
        budget_.remove(p.octets.size());
        if (auto const it = handles_.find(p.handle); it != handles_.end()) {
            --it->second.at_node;
            it->second.bytes_at_node -= p.octets.size();
        }
    }
}

/// A close must not overtake sends that were held back only because of their size.
void port_core::flush_sends(handle_record& h, operation_id close)
{
    h.closing = true;
    for (auto* o = first_of(h); o && o->id < close && may_go(*o); o = first_of(h)) go(*o);
    h.closing = false;
}

/// A select that may wait goes as soon as one case may, so that a full channel blocks no other.
/// It never leaves out a send that a lost port may have accepted.
bool port_core::may_go(operation const& o)
{
    if (!open_ || ended_ || o.sent || o.paused)
        return false;
    auto has_case = false;
    for (auto const& p : o.parts) {
        if (handles_.at(p.handle).channel == 0)
            return false;
        if (may_offer(o, p))
            has_case = true;
        else if (o.otherwise || (o.was_sent && p.is_offered()))
            return false;
    }
    return has_case;
}

void port_core::pump()
{
    // A try or a close may pass a waiting send, but no send passes them.
    auto const precedes_later_sends = [](operation const& o) {
        return o.otherwise || (o.kind == operation_kind::end && o.how == protocol::ending::close);
    };
    while (!changed_.empty()) {
        auto const it = handles_.find(changed_.back());
        changed_.pop_back();
        if (it == handles_.end())
            continue;
        auto& h = it->second;
        std::size_t next_held = 0;
        auto const next_in_order = [&](operation& first) -> operation& {
            while (next_held < h.held.size() && h.held[next_held] < first.id)
                if (auto* const o = waiting(h.held[next_held++]); o && precedes_later_sends(*o) && may_go(*o))
                    return *o;
            return first;
        };
        for (auto* o = first_of(h); o && may_go(*o); o = first_of(h)) go(next_in_order(*o));
        if (auto* const o = first_of(h); o && o->sent)
            widen(*o);
        if (h.held.empty())
            continue;
        for (auto const id : std::exchange(h.held, {})) {
            auto* const o = waiting(id);
            if (o && may_go(*o))
                go(*o);
            else if (o)
                h.held.push_back(id);
        }
    }
}

void port_core::go(operation& o)
{
    if (o.kind == operation_kind::select)
        return go_select(o);
    o.sent = true;
    auto& h = handle_of(o);
    if (o.kind != operation_kind::end)
        return send(protocol::stat{.id = o.id,
                                   .channel = h.channel,
                                   .detailed = o.query.detailed,
                                   .requeue = o.query.requeue});
    if (o.how == protocol::ending::close)
        flush_sends(h, o.id);
    flush_acks();  // first: what is not acknowledged goes back with the end
    if (o.how == protocol::ending::stop && bodies_.uses(h.key))
        return defer_stop(o, h);
    auto const keep_ms = o.how == protocol::ending::close ? h.keep_closed_ms : 0;
    send(protocol::end{
        .id = o.id, .how = o.how, .channel = h.channel, .handle = h.id, .keep_ms = keep_ms});
}

void port_core::go_select(operation& o)
{
    if (!std::holds_alternative<protocol::select>(scratch_))
        scratch_ = protocol::select{};
    auto& r = std::get<protocol::select>(scratch_);
    r.id = o.id;
    if (o.parts.size() > 1)
        for (auto& p : o.parts) p.held_back = !may_offer(o, p);
    o.sent = true;
    o.widening = false;
    o.probe = o.sends() && exceeds_budget(o);
    r.otherwise = o.otherwise || o.probe;
    r.cases.clear();
    for (auto& p : o.parts) {
        auto& h = handles_.at(p.handle);
        if (!p.send) {
            r.cases.emplace_back(
                protocol::recv_case{.channel = h.channel, .max = p.max, .handle = h.id});
            continue;
        }
        if (p.held_back)
            continue;
        if (p.sequence == 0)
            p.sequence = ++h.last_sequence;
        ++h.at_node;
        h.bytes_at_node += p.octets.size();
        budget_.add(p.octets.size());
        if (o.parts.size() > 1)
            changed_.push_back(p.handle);  // its queue has another first one
        r.cases.emplace_back(protocol::send_case{
            .channel = h.channel, .handle = h.id, .sequence = p.sequence, .octets = p.octets});
    }
    send(scratch_);
    if (o.given_up)
        send(protocol::cancel{.id = o.id});
}

void port_core::send_open(handle_record& h, operation const& o)
{
    auto const again = h.incarnation != 0;
    send(protocol::open{.id = o.id,
                        .name = h.name,
                        .handle = h.id,
                        .create = h.create && !again,
                        .expected = h.incarnation,
                        .options = h.wanted});
}

void port_core::send(protocol::request const& r)
{
    if (ack_lingers_)
        flush_acks();
    if (!together_)
        return encode(requests_.emplace_back(), r);
    if (requests_.empty() || !protocol::are_together(requests_.back()))
        requests_.emplace_back();
    auto& all = requests_.back();
    auto const before = all.size();
    encode_together(all, r);
    if (before == 0 || all.size() <= together_max)
        return;
    bytes own{all.begin() + static_cast<std::ptrdiff_t>(before), all.end()};
    all.resize(before);
    requests_.push_back(std::move(own));
}

std::vector<bytes> port_core::take_requests()
{
    if (ack_now_)
        flush_acks();
    flush(pickups_, true);
    return std::exchange(requests_, {});
}

// ---- acknowledgements

void port_core::ack(handle_key k, std::uint64_t generation, std::span<arrival const> values,
                    time_point now)
{
    if (generation != generation_ || !open_)
        return;  // they went back with their port
    for (auto const& v : values) {
        if (v.token == 0)
            continue;
        ++acks_waiting_;
        if (!acks_.empty() && acks_.back().second + 1 == v.token)
            acks_.back().second = v.token;
        else
            acks_.emplace_back(v.token, v.token);
        end_body(v.token);
    }
    if (acks_waiting_ == 0)
        return;
    auto const* const h = find_handle(k);
    // On a node of version 2.0, unacknowledged values take slots, for which a sender waits.
    auto const together =
        h && h->async_ack ? std::clamp<std::size_t>(h->in_force.capacity / 2, 1, acks_together) : 1;
    if (acks_waiting_ < together) {
        if (ack_due_ == never)
            ack_due_ = now + net::at_most_never(h->ack_delay);
    } else if (settings_.ack_linger.count() == 0) {
        ack_now_ = true;
    } else {
        ack_lingers_ = true;
        ack_due_ = std::min(ack_due_, now + settings_.ack_linger);
    }
}

void port_core::flush_acks()
{
    ack_lingers_ = false;
    ack_now_ = false;
    ack_due_ = never;
    acks_waiting_ = 0;
    for (auto const& [first, last] : acks_) renewals_.remove(first, last);
    flush(acks_, false);
}

void port_core::flush(ranges& all, bool pickup)
{
    if (all.empty())
        return;
    std::ranges::sort(all);
    ranges joined;
    for (auto const& r : all) {
        if (!joined.empty() && joined.back().second + 1 == r.first)
            joined.back().second = r.second;
        else
            joined.push_back(r);
    }
    all.clear();
    for (std::size_t i = 0; i < joined.size(); i += protocol::ranges_max) {
        auto const first = joined.begin() + static_cast<std::ptrdiff_t>(i);
        auto const count = std::min(joined.size() - i, protocol::ranges_max);
        ranges some{first, first + static_cast<std::ptrdiff_t>(count)};
        if (pickup)
            send(protocol::pickup{.ranges = std::move(some)});
        else
            send(protocol::ack{.ranges = std::move(some)});
    }
}

void port_core::give_back(std::uint64_t generation, std::span<arrival const> values)
{
    if (generation != generation_ || !open_)
        return;
    for (auto const& v : values) {
        if (v.token == 0)
            continue;
        renewals_.remove(v.token, v.token);
        send(protocol::settle{.token = v.token, .verdict = protocol::verdict::released});
        end_body(v.token);
    }
}

}  // namespace sluice::channels::detail
