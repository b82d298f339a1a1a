// Loops and select handlers that hold a value: receives from inside them, and stops during them.
#include "channel/port_core.hpp"

#include <algorithm>

namespace sluice::channels::detail {

bool port_core::begin_body(handle_key k, std::uint64_t generation, arrival const& value,
                           std::thread::id thread)
{
    if (value.token == 0)
        return true;
    if (auto const& h = handles_.at(k); h.gone == errc::channel_stopped && !h.stop_is_deferred)
        return false;
    renew(k, generation, {&value, 1});
    if (generation == generation_)
        bodies_.begin({.handle = k, .token = value.token, .thread = thread});
    return true;
}

/// @pre the value's settlement has been sent, or is among the acknowledgements that wait
void port_core::end_body(protocol::token token)
{
    auto const k = bodies_.end(token);
    if (!k || bodies_.uses(*k))
        return;
    if (auto& h = handles_.at(*k); std::exchange(h.stop_is_deferred, false))
        stop_at_node(h);
}

/// A stop at the server would requeue the bodies' values, so only the handle's calls end now. The
/// answer to a `stat` shows that the server has read what came before.
void port_core::defer_stop(operation const& stop, handle_record& h)
{
    h.stop_is_deferred = true;
    for (auto& [id, o] : operations_) {
        auto const at = std::ranges::find(o.parts, h.key, &part::handle);
        if (o.kind != operation_kind::select || !o.sent || o.given_up || at == o.parts.end())
            continue;
        o.given_up = h.gone;
        o.stopped_case = static_cast<std::uint32_t>(at - o.parts.begin());
        send(protocol::cancel{.id = id});
    }
    send(protocol::stat{.id = stop.id, .channel = h.channel});
}

// ---- receives from inside a body

bool port_core::is_inside_body(operation const& o, part const& p) const
{
    return !p.send && bodies_.runs_on(o.caller, [&](handle_key k) {
        return handles_.at(k).name == handles_.at(p.handle).name;
    });
}

void port_core::note_caller(operation_id id, std::thread::id thread, time_point now)
{
    auto* const o = bodies_.empty() ? nullptr : find(id);
    if (!o)
        return;
    o->caller = thread;
    if (!o->otherwise && ask_for_states(*o))
        looks_.add(now + look_interval, id);
}

/// No reply says that a channel is closed while it has unacknowledged values, so the client asks.
/// @returns whether `o` receives inside a body
bool port_core::ask_for_states(operation& o)
{
    auto is_nested = false;
    auto const may_ask = o.sent && o.states_awaited == 0;
    for (std::uint32_t i = 0; i < o.parts.size() && !o.given_up; ++i) {
        if (!is_inside_body(o, o.parts[i]))
            continue;
        is_nested = true;
        if (!may_ask)
            continue;
        auto& question = add(next_id(), operation_kind::stat, nullptr, never);
        question.parts.push_back({.handle = o.parts[i].handle});
        question.asks_for = o.id;
        question.asks_for_case = i;
        ++o.states_awaited;
        go(question);
    }
    return is_nested;
}

/// @param a has no state if the question has failed
void port_core::on_state_for(operation_id id, std::uint32_t index, answer const& a)
{
    auto* const o = find(id);
    if (!o)
        return;
    --o->states_awaited;
    // Only held values are left. If one of them returns, its holder or the loop gets it.
    auto const is_drained = a.what == came::done && a.state.closed && a.state.buffered == 0
                            && !o->given_up && is_inside_body(*o, o->parts[index]);
    if (o->otherwise) {  // The server has answered it already.
        if (is_drained)
            finish(*o, {.what = came::drained, .index = index});
        else if (o->states_awaited == 0)
            finish(*o, {.what = came::otherwise});
    } else if (is_drained) {
        o->drained_case = index;
        arm(*o, time_point{});  // It is withdrawn as at a timeout, unless it has got a value.
    }
}

}  // namespace sluice::channels::detail
