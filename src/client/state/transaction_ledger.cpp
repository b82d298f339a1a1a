// The transitions of a session's transactions.
#include "client/state/transaction_ledger.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

namespace sluice::client::detail {

transaction_report transaction_ledger::report(entry& e, transaction_report what) noexcept
{
    return std::exchange(e.caller_waits, false) ? what : transaction_report::none;
}

std::optional<bool> transaction_ledger::conclude(entry& e, bool committed) noexcept
{
    if (!e.is_begun || std::exchange(e.is_concluded, true))
        return std::nullopt;
    return committed;
}

transaction_ledger::key transaction_ledger::begin()
{
    entries_.try_emplace(++last_);
    return last_;
}

/// Broker-J reuses ids. Work of the lost transaction may have followed this declare on the wire,
/// and so be part of the new one, which is therefore rolled back and declared again.
transaction_action transaction_ledger::on_declared(key of, bytes id)
{
    auto& e = entries_.at(of);
    assert(e.pending == control_message::declare);
    e.is_begun = std::ranges::count(std::exchange(e.lost_ids, {}), id) == 0 && e.caller_waits;
    e.pending = e.is_begun ? control_message::none : control_message::rollback;
    if (!e.is_begun)
        return {.sends = e.pending};
    e.id = std::move(id);
    return {.reports = report(e, transaction_report::success)};
}

transaction_action transaction_ledger::discharge(key of, bool commits) noexcept
{
    auto& e = entries_.find(of)->second;
    assert(e.is_begun && e.pending == control_message::none);
    e.pending = commits ? control_message::commit : control_message::rollback;
    e.caller_waits = true;
    if (!e.id)
        return on_answer(of, control_answer::unsent);
    return {.sends = e.pending};
}

transaction_action transaction_ledger::on_answer(key of, control_answer answer) noexcept
{
    auto const at = entries_.find(of);
    auto const action = answered(at->second, answer);
    at->second.pending = action.sends;
    if (action.sends == control_message::none)
        entries_.erase(at);
    return action;
}

transaction_action transaction_ledger::answered(entry& e, control_answer answer) noexcept
{
    using enum transaction_report;
    if (e.pending == control_message::declare)
        return {.reports = report(e, failure)};
    if (!e.is_begun)
        return {.sends = e.caller_waits ? control_message::declare : control_message::none};
    if (e.pending == control_message::rollback)
        return {.concludes = conclude(e, false), .reports = report(e, success)};
    auto const is_open = answer == control_answer::unsent && e.id;
    auto const result = answer == control_answer::done      ? success
                        : answer == control_answer::unknown ? in_doubt
                                                            : rolled_back;
    return {.sends = is_open ? control_message::rollback : control_message::none,
            .concludes = conclude(e, result == success),
            .reports = report(e, result)};
}

/// After a cancellation, the answer still tells the receivers whether it has committed.
transaction_action transaction_ledger::give_up(key of, giving_up how) noexcept
{
    auto& e = entries_.find(of)->second;
    if (!how.is_written && e.pending != control_message::rollback)
        return {.withdraws = true};
    auto const commits = e.pending == control_message::commit;
    return {.concludes = how.is_timeout ? conclude(e, false) : std::nullopt,
            .reports =
                report(e, commits ? transaction_report::in_doubt : transaction_report::failure)};
}

std::optional<transaction_ledger::key> transaction_ledger::find(bytes_view id) const noexcept
{
    for (auto at = entries_.rbegin(); at != entries_.rend(); ++at)
        if (at->second.id && std::ranges::equal(*at->second.id, id))
            return at->first;
    return std::nullopt;
}

std::optional<bytes> transaction_ledger::lose(key of) noexcept
{
    auto const at = entries_.find(of);
    return at == entries_.end() ? std::nullopt : std::exchange(at->second.id, std::nullopt);
}

std::map<transaction_ledger::key, bytes> transaction_ledger::outlasting_end(
    peer_profile const& peer) const
{
    std::map<key, bytes> found;
    for (auto const& [number, e] : entries_)
        if (e.id && peer.keeps_transactions_after_end)
            found.emplace(number, *e.id);
    return found;
}

void transaction_ledger::on_id_lost(bytes const& id)
{
    for (auto& [number, e] : entries_)
        if (e.pending == control_message::declare)
            e.lost_ids.push_back(id);
}

}  // namespace sluice::client::detail
