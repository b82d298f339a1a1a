// Bookkeeping of requests: every one gets exactly one result.
#include "redis/ledger.hpp"

#include <sluice/channel/error.hpp>

#include <boost/algorithm/hex.hpp>

#include <algorithm>
#include <iterator>

namespace sluice::redis::detail {
namespace {

// These three match the node's default limits.
constexpr std::size_t name_bytes_limit = 1'024;
constexpr std::size_t call_bytes_limit = 128U << 20;
constexpr std::size_t pending_calls_limit = 65'536;
constexpr std::uint32_t batch_limit = 4'096;
constexpr milliseconds partner_patience{2'000};

std::vector<call_ptr> calls_of(channel_handle const& h)
{
    std::vector<call_ptr> out;
    out.reserve(h.calls.size());
    for (auto const& entry : h.calls) out.push_back(entry.second);
    return out;
}

fault check_call(pending_call const& call, bool is_cluster)
{
    auto const& first = *call.cases.front().handle;
    std::size_t size = 0;
    for (auto const& c : call.cases) {
        size += c.value.size();
        if (c.handle->gone)
            return c.handle->gone;
        if (is_cluster && c.handle->keys.slot != first.keys.slot)
            return {make_error_code(channels::errc::other_connection),
                    "channel '" + c.handle->request.name
                        + "' is in another cluster slot; use a common hash tag, as in "
                          "'{shop}orders' and "
                          "'{shop}results'"};
    }
    if (size > call_bytes_limit)
        return {make_error_code(error::message_size_exceeded), "a value can have at most 128 MiB"};
    return {};
}

}  // namespace

bool pending_call::has(call_case::exposure state) const noexcept
{
    return std::ranges::find(cases, state, &call_case::exposed) != cases.end();
}

/// A pickup request needs no action, because the script that takes a value is its pickup.
void ledger::add(protocol::request const& request, bool is_cluster)
{
    using kind = control_request::kind;
    if (auto const* const select = std::get_if<protocol::select>(&request)) {
        add_select(*select, is_cluster);
    } else if (auto const* const ack = std::get_if<protocol::ack>(&request)) {
        for (auto const& [first, last] : ack->ranges)
            for (auto token = first; token <= last; ++token) add(protocol::settle{.token = token});
    } else if (auto const* const settle = std::get_if<protocol::settle>(&request)) {
        add(*settle);
    } else if (auto const* const open = std::get_if<protocol::open>(&request)) {
        add(*open);
    } else if (auto const* const cancel = std::get_if<protocol::cancel>(&request)) {
        if (auto const it = calls_.find(cancel->id); it != calls_.end())
            end_call(it->second, {.status = protocol::status::withdrawn});
    } else if (auto const* const end = std::get_if<protocol::end>(&request)) {
        auto const what = end->how == protocol::ending::close  ? kind::close
                          : end->how == protocol::ending::stop ? kind::stop
                                                               : kind::destroy;
        add_control(end->channel, {.id = end->id, .what = what, .keep_ms = end->keep_ms});
    } else if (auto const* const stat = std::get_if<protocol::stat>(&request)) {
        add_control(stat->channel, {.id = stat->id,
                                    .what = kind::stat,
                                    .detailed = stat->detailed,
                                    .requeue = stat->requeue});
    }
}

void ledger::add(protocol::open const& r)
{
    if (r.name.empty()
        || std::max({r.name.size(), r.options.codec.size(), r.options.dead_letter.size()})
               > name_bytes_limit)
        return fail(r.id, {make_error_code(channels::errc::malformed),
                           "channel, codec and dead-letter names must have 1 to 1024 bytes"});
    auto const h = std::make_shared<channel_handle>();
    h->request = r;
    h->number = ++last_number_;
    auto const* const random = reinterpret_cast<unsigned char const*>(r.handle.data());
    boost::algorithm::hex_lower(random, random + 8, std::back_inserter(h->id));
    h->keys = {r.name, r.create ? protocol::dead_letter_queue(r.name, r.options) : ""};
    handles_.emplace(h->number, h);
    enqueue(h);
}

void ledger::add_select(protocol::select const& r, bool is_cluster)
{
    auto const call = std::make_shared<pending_call>();
    for (std::uint32_t i = 0; i < r.cases.size(); ++i) {
        auto const found =
            handles_.find(std::visit([](auto const& c) { return c.channel; }, r.cases[i]));
        if (found == handles_.end()
            || found->second->gone.code == channels::errc::channel_destroyed)
            return answer(
                protocol::done{.id = r.id, .index = i, .status = protocol::status::destroyed});
        auto& made = call->cases.emplace_back(call_case{.handle = found->second, .index = i});
        if (auto const* const send = std::get_if<protocol::send_case>(&r.cases[i])) {
            made.sequence = std::to_string(send->sequence);
            made.value.assign(reinterpret_cast<char const*>(send->octets.data()),
                              send->octets.size());
        } else {
            made.batch = std::min(std::get<protocol::recv_case>(r.cases[i]).max, batch_limit);
        }
    }
    if (auto why = check_call(*call, is_cluster))
        return fail(r.id, std::move(why));
    if (call->cases.front().handle->calls.size() >= pending_calls_limit)
        return fail(r.id,
                    {make_error_code(channels::errc::limit), "65536 calls are already waiting"});
    call->id = r.id;
    call->arrival = ++last_number_;
    if (r.otherwise)
        call->try_until = clock::now() + partner_patience;
    calls_.emplace(r.id, call);
    for (auto const& c : call->cases) {
        c.handle->calls.emplace(call->arrival, call);
        if (c.batch == 0)
            c.handle->sending_calls.insert(call->arrival);
        if (!call->is_plain())
            c.handle->special_calls.insert(call->arrival);
        touch(c.handle);
    }
}

void ledger::add(protocol::settle const& r)
{
    if (r.verdict == protocol::verdict::renewed)
        return add_renewal(r);
    auto token = tokens_.extract(r.token);
    auto const found = token ? handles_.find(token.mapped().first) : handles_.end();
    if (found == handles_.end() || found->second->gone)
        return fail(r.id, {make_error_code(channels::errc::expired), {}});
    found->second->settlements.push_back({r, std::move(token.mapped().second)});
    touch(found->second);
}

void ledger::add_renewal(protocol::settle const& r)
{
    auto const token = tokens_.find(r.token);
    auto const found = token == tokens_.end() ? handles_.end() : handles_.find(token->second.first);
    if (found == handles_.end())
        return;
    auto const& h = found->second;
    auto const held = h->held.find(token->second.second);
    if (held == h->held.end() || held->second.token != r.token
        || std::exchange(held->second.renewing, true))
        return;
    h->settlements.push_back({r, held->first});
    touch(h);
}

void ledger::add_control(protocol::channel_id channel, control_request request)
{
    auto const found = handles_.find(channel);
    if (found == handles_.end())
        return answer(protocol::done{.id = request.id, .status = protocol::status::destroyed});
    auto const h = found->second;
    request.arrival = ++last_number_;
    request.ready = !h->dirty && !h->busy && h->controls.empty();
    h->controls.push_back(request);
    if (h->gone)
        return fail_controls(h, h->gone);
    if (request.what == control_request::kind::stop)
        leaving_.emplace(h->request.name, h->number);
    enqueue(h);
}

void ledger::enqueue(handle_ptr const& h)
{
    if (!std::exchange(h->queued, true))
        queue_.push_back(h);
}

void ledger::touch(handle_ptr const& h)
{
    h->dirty = true;
    enqueue(h);
}

handle_ptr ledger::next_queued()
{
    if (queue_.empty())
        return nullptr;
    auto h = std::move(queue_.front());
    queue_.pop_front();
    h->queued = false;
    return h;
}

void ledger::fail(protocol::request_id id, fault why)
{
    if (id != 0)
        results_.emplace_back(failed_request{id, std::move(why)});
}

void ledger::remove(call_ptr call)
{
    calls_.erase(call->id);
    for (auto const& c : call->cases) {
        c.handle->calls.erase(call->arrival);
        c.handle->sending_calls.erase(call->arrival);
        c.handle->special_calls.erase(call->arrival);
    }
}

void ledger::finish_send(call_ptr const& call, std::uint32_t index, fault const& unconfirmed)
{
    if (unconfirmed)
        fail(call->id, unconfirmed);
    else
        answer(protocol::done{.id = call->id, .index = index});
    remove(call);
}

/// A value that is redelivered to the same handle gets a new token, and the old one expires.
protocol::token ledger::hold(handle_ptr const& h, std::string_view entry, clock::time_point now)
{
    auto const visibility_ms = h->request.options.visibility_timeout_ms;
    milliseconds const safe{visibility_ms == 0 ? 1'000 : std::min(visibility_ms / 2, 1'000U)};
    h->held[std::string{entry}] = {++last_token_, now + safe};
    tokens_.try_emplace(last_token_, h->number, entry);
    return last_token_;
}

void ledger::end_call(call_ptr const& call, protocol::done how)
{
    if (!call->ending) {
        how.id = call->id;
        call->ending = std::move(how);
        ending_.push_back(call);
    }
    for (auto const& c : call->cases) {
        if (c.handle->calls.contains(call->arrival))
            c.handle->special_calls.insert(call->arrival);
        touch(c.handle);
    }
}

void ledger::end_calls(handle_ptr const& h, protocol::status why)
{
    for (auto const& call : calls_of(*h)) {
        ++call->attempts;
        end_call(call, {.index = std::ranges::find(call->cases, h, &call_case::handle)->index,
                        .status = why});
    }
}

void ledger::conclude()
{
    std::erase_if(ending_, [this](call_ptr const& call) {
        if (!calls_.contains(call->id))
            return true;
        // Even with a timeout of 0, a call gets one attempt if the server is reachable.
        auto const attached = [](call_case const& c) { return c.handle->route.attached; };
        if (call->in_flight || call->has(call_case::exposure::offered)
            || call->has(call_case::exposure::in_doubt)
            || (call->attempts == 0 && std::ranges::all_of(call->cases, attached)))
            return false;
        answer(*call->ending);
        remove(call);
        for (auto const& c : call->cases) touch(c.handle);
        return true;
    });
}

void ledger::resolve(handle_ptr const& h, std::string_view stored, fault const& unconfirmed)
{
    std::uint64_t latest_stored = 0;
    for (auto const& call : calls_of(*h))
        for (auto& c : call->cases) {
            touch(c.handle);
            if (c.handle == h
                && std::exchange(c.exposed, call_case::exposure::none) != call_case::exposure::none
                && stored.find(" " + c.sequence + " ") != stored.npos) {
                latest_stored = call->arrival;
                finish_send(call, c.index, unconfirmed);
            }
        }
    // An earlier try or select has let that send pass, so its value would now be out of order.
    for (auto const& [arrival, call] : h->calls)
        for (auto& c : call->cases) {
            if (arrival >= latest_stored || c.handle != h || c.batch != 0)
                continue;
            c.is_overtaken = true;
            if (call->try_until && std::ranges::none_of(call->cases, &call_case::batch))
                end_call(call, {.status = protocol::status::otherwise});
        }
}

void ledger::fail_call(call_ptr const& call, fault why)
{
    if (call->has(call_case::exposure::offered) || call->has(call_case::exposure::in_doubt)) {
        why.text += why.text.empty() ? "" : ", and ";
        why.text += "Redis may have taken the value";
        why.in_doubt = true;
        if (why.code != channels::errc::channel_destroyed)
            why.code = make_error_code(error::outcome_unknown);
    }
    fail(call->id, std::move(why));
    remove(call);
    for (auto const& c : call->cases) {
        if (c.exposed != call_case::exposure::none)
            c.handle->route.attached = false;  // resuming retracts the offer
        touch(c.handle);
    }
}

void ledger::fail_exposed(handle_ptr const& h, fault const& why, call_case::exposure state)
{
    for (auto const& call : calls_of(*h))
        if (std::ranges::any_of(call->cases,
                                [&](auto const& c) { return c.handle == h && c.exposed == state; }))
            fail_call(call, why);
}

void ledger::fail_controls(handle_ptr const& h, fault const& why)
{
    using kind = control_request::kind;
    for (auto const& control : std::exchange(h->controls, {})) {
        auto const destroyed = why.code == channels::errc::channel_destroyed;
        if ((control.what == kind::stop && h->gone) || (control.what == kind::destroy && destroyed))
            answer(protocol::done{.id = control.id});
        else
            fail(control.id, why);
        if (control.what == kind::stop || (control.what == kind::destroy && destroyed))
            erase(h);
    }
}

void ledger::fail_all(handle_ptr const& h, fault const& why)
{
    for (auto const& call : calls_of(*h)) fail_call(call, why);
    for (auto& s : h->settlements)  // still carried out if the server comes back
        fail(std::exchange(s.request.id, 0), {make_error_code(error::outcome_unknown), why.text});
    fail_controls(h, why);
    if (h->incarnation.empty()) {
        fail(h->request.id, why);
        erase(h);
    }
}

void ledger::retire(handle_ptr const& h, fault const& why)
{
    h->gone = why;
    for (auto const& s : std::exchange(h->settlements, {}))
        fail(s.request.id, {make_error_code(channels::errc::expired), {}});
    h->held.clear();
    enqueue(h);
    if (why.code != channels::errc::channel_destroyed)
        return fail_all(h, why);
    fail_exposed(h, why, call_case::exposure::in_doubt);
    resolve(h, " " + h->picked_up + " ", {});
    end_calls(h, protocol::status::destroyed);
    fail_controls(h, why);
}

void ledger::erase(handle_ptr const& h)
{
    if (!h->gone)
        h->gone = {make_error_code(channels::errc::channel_stopped), {}};
    enqueue(h);
    for (auto [it, end] = leaving_.equal_range(h->request.name); it != end;)
        it = it->second == h->number ? leaving_.erase(it) : std::next(it);
    handles_.erase(h->number);
}

bool ledger::awaits_predecessor(channel_handle const& h) const
{
    auto const [first, last] = leaving_.equal_range(h.request.name);
    return std::any_of(first, last, [&](auto const& entry) { return entry.second < h.number; });
}

}  // namespace sluice::redis::detail
