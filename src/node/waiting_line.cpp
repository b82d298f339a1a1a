// Deciding whether a message is stored, waits or is refused.
#include "node/waiting_line.hpp"

#include "node/node_core.hpp"
#include "node/producer.hpp"
#include "node/transactions/transactions.hpp"

#include <set>

namespace sluice::node::detail {
namespace {

std::size_t waiting_cost(arrival const& a) noexcept
{
    constexpr std::size_t overhead = 512;
    return a.message->size() + a.from->user.size() + a.from->container_id.size() + overhead;
}

}  // namespace

/// In a transaction, room is reserved now and the message appears at the commit. [4.4.1]
amqp_error waiting_line::store(arrival const& a)
{
    auto& core = owner_.core();
    std::vector<reservation> reserved;
    auto why = core.addresses().reserve(reserved, owner_, a.kind, a.message, *a.from, a.in);
    if (!why.empty())
        return why;
    if (reserved.empty())
        core.on_unrouted(owner_);
    if (a.in)
        a.in->post(std::move(reserved));
    else
        reservation::store(reserved);
    if (a.message->durable())
        core.on_durable_accepted();
    return {};
}

bool waiting_line::may_wait(arrival const& a) const noexcept
{
    return owner_.core().addresses().may_wait(owner_, a.kind, a.message->size(), a.in);
}

amqp_error waiting_line::offer(arrival const& a, producer* link)
{
    if (empty() || !may_wait(a))
        if (auto why = store(a); why.empty() || !link || !may_wait(a))
            return why;
    auto& core = owner_.core();
    if (!link)
        return {condition::resource_limit_exceeded, owner_.description() + " is full"};
    if (!core.can_wait(waiting_cost(a)))
        return {condition::resource_limit_exceeded,
                owner_.description() + " is full, and waiting messages take up half of the node's "
                    + "buffered_max of " + std::to_string(core.memory().buffered_max())};
    // Nothing may fail once the transaction has counted it.
    std::list<waiter> added{waiter{a, link->reference(), link->is_withheld()}};
    if (a.in)
        a.in->begin_wait(owner_);
    line_.splice(line_.end(), added);
    withheld_ += line_.back().withheld ? 1U : 0U;
    core.begin_wait(waiting_cost(a));
    line_.back().number = link->begin_wait(a.message->size());
    return {};
}

bool waiting_line::waiter::lacks_outcome() const noexcept
{
    return *link && (*link)->holds_outcome(number);
}

void waiting_line::remove(position at, amqp_error const& why)
{
    auto* const link = *at->link;
    auto const number = at->number;
    withheld_ -= at->withheld ? 1U : 0U;
    arrival const a{std::move(static_cast<arrival&>(*at))};
    line_.erase(at);
    owner_.core().end_wait(waiting_cost(a));
    if (link)
        link->end_wait(a.message->size());
    if (a.in)
        a.in->end_wait();
    if (link)
        link->release_outcome(number, why);
}

void waiting_line::drop(position at, amqp_error const& why)
{
    if (at->in)
        at->in->doom(why.description);
    else if (!at->lacks_outcome())
        owner_.core().on_discarded(warning::dropped, owner_, 1, why.description.c_str());
    remove(at, why);
}

/// @returns false if the message goes on waiting
bool waiting_line::try_store(position at)
{
    if (auto const why = store(*at); why.empty())
        remove(at);
    else if (may_wait(*at))
        return false;
    else
        drop(at, why);
    return true;
}

bool waiting_line::advance()
{
    auto const others_before = size() - withheld_;
    while (!empty())
        if (!try_store(line_.begin()))
            break;
    if (auto const* const favoured = owner_.core().addresses().favoured(owner_))
        for (auto next = line_.begin(); next != line_.end();)
            if (auto const at = next++; at->in == favoured && !try_store(at))
                break;
    return withheld_ == 0 && size() < others_before;
}

/// A link without an address keeps its credit at a full queue, so it could fill it without limit.
void waiting_line::store_committed(transaction const& in)
{
    std::set<std::shared_ptr<producer*>> still_waiting;
    for (auto next = line_.begin(); next != line_.end();) {
        auto const at = next++;
        if (at->in == &in && at->withheld && !still_waiting.contains(at->link)
            && store(*at).empty())
            remove(at);
        else
            still_waiting.insert(at->link);
    }
}

void waiting_line::commit(transaction const& in) noexcept
{
    try {
        store_committed(in);
    } catch (std::bad_alloc const&) {  // The rest keep their places.
    }
    for (auto& one : line_)
        if (one.in == &in)
            std::exchange(one.in, nullptr)->end_wait();
}

void waiting_line::cancel(transaction const& in)
{
    for (auto next = line_.begin(); next != line_.end();)
        if (auto const at = next++; at->in == &in)
            remove(at, {condition::transaction_rollback, "the transaction was rolled back while "
                                                             + owner_.description() + " was full"});
    owner_.core().advance_later(owner_);
}

void waiting_line::release_outcomes(clock_time now)
{
    if (size() == withheld_)
        return;
    for (auto const& one : line_)
        if (*one.link)
            (*one.link)->release_outcomes(now);
}

std::uint64_t waiting_line::purge()
{
    auto const before = size();
    for (auto next = line_.begin(); next != line_.end();)
        if (auto const at = next++; !at->in && !at->lacks_outcome())
            remove(at);
    return before - size();
}

void waiting_line::drop_all(amqp_error const& why)
{
    while (!empty()) drop(line_.begin(), why);
}

}  // namespace sluice::node::detail
