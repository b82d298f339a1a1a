// The client's half of exchange.lua, whose header describes the format.
#include "redis/exchange.hpp"

#include <sluice/channel/error.hpp>

#include <algorithm>
#include <array>
#include <functional>

namespace sluice::redis::detail {
namespace {

constexpr unsigned flag_has_dead = 1, flag_at_most_once = 2, flag_sweep = 4, flag_offered = 8,
                   flag_retries = 16;
constexpr unsigned mode_first = 1, mode_try = 2, mode_no_wait = 4, mode_retract = 8;
enum class call_outcome : std::uint64_t { waits, waits_briefly, sent, values, closed, otherwise };

constexpr std::size_t listed_limit = 64;          // plain sends, and plain receives, of one handle
constexpr std::size_t stored_offer = UINT32_MAX;  // in place of a batch size
constexpr milliseconds sweep_interval{100};
constexpr milliseconds reply_limit_lifetime{30'000};

bool is_at_most_once(channel_handle const& h)
{
    return h.request.options.delivery == protocol::guarantee::at_most_once;
}

call_outcome outcome_at(element result, std::size_t at)
{
    return call_outcome{result[at].number()};
}

std::size_t values_at(element result, std::size_t at)
{
    return static_cast<std::size_t>(
        std::min<std::uint64_t>(result[at + 2].number(), result.size()));
}

std::size_t after_outcome(element result, std::size_t at)
{
    return at
           + (outcome_at(result, at) == call_outcome::values ? 3 + 3 * values_at(result, at) : 2);
}

call_case* case_at(pending_call& call, element result, std::size_t at)
{
    auto const position = static_cast<std::size_t>(result[at + 1].number());
    return position >= 1 && position <= call.cases.size() ? &call.cases[position - 1] : nullptr;
}

}  // namespace

std::vector<handle_ptr> exchange::group_of(handle_ptr const& first)
{
    std::vector<handle_ptr> group{first};
    std::vector<pending_call const*> seen;
    for (std::size_t i = 0; i < group.size(); ++i)
        for (auto const arrival : group[i]->special_calls) {
            auto const& call = group[i]->calls.at(arrival);
            if (call->cases.size() == 1 || std::ranges::find(seen, call.get()) != seen.end())
                continue;
            seen.push_back(call.get());
            for (auto const& c : call->cases)
                if (!c.handle->gone && std::ranges::find(group, c.handle) == group.end())
                    group.push_back(c.handle);
        }
    return group;
}

exchange::exchange(ledger& book, std::vector<handle_ptr> group, std::minstd_rand& random)
    : ledger_{book}, group_{std::move(group)}, members_(group_.size())
{
    for (auto const& h : group_)
        if (!h->controls.empty())
            barrier_ = std::min(barrier_, h->controls.front().arrival);
    auto const& route = group_.front()->route;
    command_.code = &scripts().exchange;
    command_.asking = route.asked.has_value();
    command_.arguments.reserve(16);
    command_.arguments.resize(2);
    add_number(group_.size());
    for (std::size_t i = 0; i < group_.size(); ++i) {
        group_[i]->dirty = false;
        take_settlements(*group_[i], members_[i]);
        choose_calls(group_[i], members_[i]);
        add_handle(group_[i], members_[i]);
    }
    std::ranges::sort(calls_, {}, [](call_ptr const& call) { return call->arrival; });
    for (auto const& call : calls_) add_call(*call, random);
    command_.arguments[0] = route.server->id();
    command_.arguments[1] = numbers_;
}

void exchange::take_settlements(channel_handle& h, member& m)
{
    for (auto& s : h.settlements) {
        auto const held = h.held.find(s.entry);
        if (held == h.held.end() || held->second.token != s.request.token)
            ledger_.fail(s.request.id, {make_error_code(channels::errc::expired), {}});
        else if (s.request.id == 0 && s.request.verdict == protocol::verdict::accepted
                 && started_ < held->second.safe_until)
            m.acks.push_back(std::move(s));
        else
            m.checked.push_back(std::move(s));
    }
    h.settlements.clear();
}

/// Sends to a channel that is known to be full are only counted, so their values stay here.
void exchange::choose_calls(handle_ptr const& h, member& m)
{
    auto const capacity = h->request.options.capacity;
    auto const all_plain = h->special_calls.empty();
    auto quota = capacity == 0 ? 1 : std::min<std::size_t>(h->send_quota + m.acks.size(), capacity);
    if (!all_plain || !h->controls.empty())
        quota = SIZE_MAX;  // nothing may overtake a send
    if (started_ >= h->replies.until)
        h->replies.values_max = SIZE_MAX;
    auto const receives_max = std::min(listed_limit, h->replies.values_max);
    auto const skips_receives = [&] {
        return all_plain && barrier_ == UINT64_MAX && m.omits_receives;
    };
    auto const after = [&](auto at) {
        if (!skips_receives())
            return std::next(at);
        auto const send = h->sending_calls.upper_bound(at->first);
        return send == h->sending_calls.end() ? h->calls.end() : h->calls.find(*send);
    };
    for (auto at = h->calls.begin(); at != h->calls.end(); at = after(at)) {
        auto const& [arrival, call] = *at;
        for (auto const& c : call->cases)
            if (c.handle == h)
                ++(c.batch == 0 ? m.sends : m.receives);
        auto const offered = call->has(call_case::exposure::offered);
        if (call->in_flight)
            continue;
        if (arrival > barrier_ && !offered) {
            h->dirty = true;  // The barrier's handle may no longer be in this group afterwards.
            continue;
        }
        auto const sends = call->cases.front().batch == 0;
        if (call->is_plain() && !offered && (sends ? m.sends > quota : m.receives > receives_max)) {
            (sends ? m.omits_sends : m.omits_receives) = true;
            continue;
        }
        call->in_flight = true;
        calls_.push_back(call);
    }
    if (skips_receives())
        m.receives = static_cast<decltype(m.receives)>(h->calls.size() - h->sending_calls.size());
}

void exchange::add_number(std::size_t value)
{
    for (unsigned shift = 0; shift < 32; shift += 8) numbers_ += static_cast<char>(value >> shift);
}

void exchange::add_handle(handle_ptr const& h, member const& m)
{
    auto flags =
        (h->keys.dead.empty() ? 0 : flag_has_dead) | (is_at_most_once(*h) ? flag_at_most_once : 0);
    if ((m.receives > 0 || !m.checked.empty()) && started_ - h->swept >= sweep_interval) {
        h->swept = started_;
        flags |= flag_sweep;
    }
    for (; !h->retries.empty() && h->retries.front() <= started_; h->retries.pop_front())
        flags |= flag_retries;
    for (auto const arrival : h->sending_calls)
        for (auto const& c : h->calls.at(arrival)->cases)
            if (c.handle == h && c.exposed == call_case::exposure::offered)
                flags |= flag_offered;
    for (auto const number : {flags, h->request.options.capacity, m.sends, m.receives})
        add_number(number);
    add_number(m.acks.size());
    add_number(m.checked.size());

    command_.add_keys(h->keys);
    auto& arguments = command_.arguments;
    arguments.insert(arguments.end(), {h->keys.wake, h->incarnation, h->id, h->route.session});
    for (auto const& s : m.acks) arguments.emplace_back(s.entry);
    constexpr std::array verdicts{"accepted", "released",    "failed",
                                  "rejected", "undecodable", "renewed"};
    for (auto const& s : m.checked) {
        arguments.insert(arguments.end(),
                         {s.entry, verdicts.at(static_cast<std::size_t>(s.request.verdict))});
        if (s.request.verdict == protocol::verdict::failed)
            command_.add_copy(std::to_string(s.request.delay_ms));
        else
            arguments.emplace_back(s.request.reason);
    }
}

std::size_t exchange::position_of(handle_ptr const& h) const
{
    return static_cast<std::size_t>(std::ranges::find(group_, h) - group_.begin());
}

void exchange::add_call(pending_call& call, std::minstd_rand& random)
{
    auto const retracts = call.ending && call.attempts > 0;
    auto mode = retracts ? mode_retract : 0;
    if (call.attempts++ == 0 && call.cases.size() > 1 && !call.ending)
        mode |= mode_first;
    if (call.try_until)
        mode |= started_ < *call.try_until ? mode_try : mode_try | mode_no_wait;
    // The script takes the first ready case, so a shuffle gives each the same chance.
    std::shuffle(call.cases.begin(), call.cases.end(), random);
    auto const usable = std::partition(call.cases.begin(), call.cases.end(),
                                       [](call_case const& c) { return !c.handle->gone; });
    std::ranges::partition(call.cases.begin(), usable, std::logical_not{},
                           &call_case::is_overtaken);
    add_number(mode);
    add_number(static_cast<std::size_t>(usable - call.cases.begin()));
    for (auto c = call.cases.begin(); c != usable; ++c) {
        auto const position = position_of(c->handle);
        auto& m = members_[position];
        auto const share =
            c->handle->replies.values_max / std::clamp<std::size_t>(m.receives, 1, listed_limit);
        auto const batch = std::min<std::size_t>(c->batch, std::max<std::size_t>(share, 1));
        m.asked += batch;
        add_number(position + 1);
        auto const is_stored = !retracts && c->exposed == call_case::exposure::offered;
        add_number(is_stored ? stored_offer : batch);
        if (c->batch != 0)
            continue;
        command_.arguments.emplace_back(c->sequence);
        command_.arguments.push_back(retracts || is_stored ? std::string_view{} : c->value);
        if (!retracts && !is_stored)
            command_.code = &scripts().exchange_with_sends;
    }
}

bool exchange::needs_confirmation(element result) const
{
    std::size_t at = 0;
    for (auto const& m : members_) at += m.checked.size();
    for (auto const& call : calls_) {
        auto const what = outcome_at(result, at);
        auto const* const chosen = case_at(*call, result, at);
        if (what == call_outcome::sent
            || (what == call_outcome::values && chosen && is_at_most_once(*chosen->handle)))
            return true;
        at = after_outcome(result, at);
    }
    return false;
}

std::optional<milliseconds> exchange::finish(element result, fault const& unconfirmed)
{
    std::optional<milliseconds> retry;
    auto at = finish_settlements(result);
    for (auto const& call : calls_) {
        if (outcome_at(result, at) == call_outcome::waits_briefly)
            retry = std::min(retry.value_or(milliseconds::max()),
                             milliseconds{5 << std::min(call->attempts, 6U)});
        finish_call(call, result, at, unconfirmed);
        at = after_outcome(result, at);
    }
    for (std::size_t i = 0; i < group_.size(); ++i) {
        auto& h = *group_[i];
        auto const& m = members_[i];
        if (m.asked > 0)
            h.replies.losses = h.replies.single_losses = 0;
        h.send_quota =
            m.sends == 0 ? listed_limit : static_cast<std::size_t>(result[at++].number());
        if (m.sends > 0 && h.send_quota > 0 && (m.omits_sends || h.request.options.capacity == 0))
            h.dirty = true;
        if (!h.controls.empty() && h.controls.front().arrival == barrier_)
            h.controls.front().ready = true;
    }
    return retry;
}

std::size_t exchange::finish_settlements(element result)
{
    std::size_t at = 0;
    for (std::size_t i = 0; i < group_.size(); ++i) {
        for (auto const& s : members_[i].acks) group_[i]->held.erase(s.entry);
        for (auto const& s : members_[i].checked) {
            if (s.request.verdict == protocol::verdict::renewed) {
                if (auto const held = group_[i]->held.find(s.entry); held != group_[i]->held.end())
                    held->second.renewing = false;
                ++at;
                continue;
            }
            if (s.request.delay_ms != 0) {  // The server rounds times to milliseconds.
                auto const due = clock::now() + milliseconds{s.request.delay_ms} + milliseconds{2};
                auto& retries = group_[i]->retries;
                retries.insert(std::ranges::upper_bound(retries, due), due);
            }
            group_[i]->held.erase(s.entry);
            if (result[at++].number() != 0)
                ledger_.answer(protocol::done{.id = s.request.id});
            else if (s.repeated)
                ledger_.fail(s.request.id, {make_error_code(error::outcome_unknown),
                                            "the connection was lost before Redis answered"});
            else
                ledger_.fail(s.request.id, {make_error_code(channels::errc::expired), {}});
        }
    }
    return at;
}

void exchange::finish_call(call_ptr const& call, element result, std::size_t at,
                           fault const& unconfirmed)
{
    call->in_flight = false;
    call->lost_replies = 0;
    for (auto& c : call->cases) c.exposed = call_case::exposure::none;
    auto const what = outcome_at(result, at);
    auto* const chosen = case_at(*call, result, at);
    if (what == call_outcome::waits || what == call_outcome::waits_briefly) {
        if (chosen)
            chosen->exposed = call_case::exposure::offered;
        if (call->ending)
            ledger_.touch(call->cases.front().handle);
        return;
    }
    for (auto const& c : call->cases) {
        if (c.handle->gone)
            continue;
        auto& m = members_[position_of(c.handle)];
        m.sends -= c.batch == 0 ? 1U : 0U;
        c.handle->dirty = c.handle->dirty || m.omits_receives;
    }
    if (!chosen)
        ledger_.answer(call->ending.value_or(
            protocol::done{.id = call->id, .status = protocol::status::otherwise}));
    else if (what == call_outcome::sent)
        return ledger_.finish_send(call, chosen->index, unconfirmed);
    else if (what != call_outcome::values)
        ledger_.answer(protocol::done{
            .id = call->id, .index = chosen->index, .status = protocol::status::closed});
    else if (unconfirmed && is_at_most_once(*chosen->handle))
        ledger_.fail(call->id, unconfirmed);
    else
        deliver(*call, *chosen, result, at);
    ledger_.remove(call);
}

void exchange::deliver(pending_call const& call, call_case const& from, element result,
                       std::size_t at)
{
    auto const count = values_at(result, at);
    for (std::size_t i = 0; i < count; ++i) {
        auto const entry = at + 3 + 3 * i;
        auto const value = result[entry + 2].text();
        ledger_.answer(protocol::delivered{
            .id = call.id,
            .index = from.index,
            .token = is_at_most_once(*from.handle)
                         ? 0
                         : ledger_.hold(from.handle, result[entry].text(), started_),
            .tries = static_cast<std::uint32_t>(result[entry + 1].number()),
            .more = i + 1 < count,
            .octets = std::as_bytes(std::span{value})});
    }
}

void exchange::abandon(bool may_have_run)
{
    for (std::size_t i = 0; i < group_.size(); ++i) {
        for (auto* const list : {&members_[i].acks, &members_[i].checked})
            for (auto& s : *list) {
                s.repeated = s.repeated || may_have_run;
                group_[i]->settlements.push_back(std::move(s));
            }
        ledger_.touch(group_[i]);
        if (may_have_run && members_[i].asked > 0)
            on_reply_lost(group_[i], members_[i]);
    }
    for (auto const& call : calls_) {
        call->in_flight = false;
        for (auto& c : call->cases) {
            if (!may_have_run || c.batch != 0 || c.handle->gone)
                continue;
            c.exposed = call_case::exposure::in_doubt;
            // Redis disconnects a client that exceeds either limit; both are at least 1 MiB.
            if (c.value.size() >= 1'000'000 && ++call->lost_replies >= 5)
                ledger_.end_call(call,
                                 {.index = c.index,
                                  .status = protocol::status::limit,
                                  .text = "Redis keeps disconnecting on this value; check "
                                          "proto-max-bulk-len and client-query-buffer-limit"});
        }
    }
}

/// A single loss is more likely a broken connection, and changes nothing.
void exchange::on_reply_lost(handle_ptr const& h, member const& m)
{
    auto& replies = h->replies;
    if (++replies.losses < 2)
        return;
    replies.values_max = std::max<std::size_t>(m.asked / 4, 1);
    replies.until = clock::now() + reply_limit_lifetime;
    if (replies.values_max > 1 || !replies.has_large_values || ++replies.single_losses < 5)
        return;
    replies.single_losses = 0;
    for (auto const& call : calls_)
        for (auto const& c : call->cases)
            if (c.handle == h && c.batch != 0)
                ledger_.end_call(call,
                                 {.index = c.index,
                                  .status = protocol::status::limit,
                                  .text = "Redis keeps disconnecting instead of sending the next "
                                          "value, which stays in the channel; check "
                                          "maxmemory-clients and client-output-buffer-limit"});
}

void exchange::refuse_sends(std::string const& text)
{
    for (auto const& call : calls_)
        if (auto const send = std::ranges::find(call->cases, 0U, &call_case::batch);
            send != call->cases.end())
            ledger_.end_call(
                call, {.index = send->index, .status = protocol::status::limit, .text = text});
}

}  // namespace sluice::redis::detail
