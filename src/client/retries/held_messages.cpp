// Keeps the indexes and counts in step with each message's stage.
#include "client/retries/held_messages.hpp"

namespace sluice::client::detail {

message_slot held_messages::add(std::size_t size, clock_time arrived)
{
    if (free_slots_.empty()) {
        entries_.emplace_back();
        free_slots_.push_back(entries_.size() - 1);
    }
    auto const made = free_slots_.back();
    free_slots_.pop_back();
    auto& e = entries_[made];
    e.number = ++arrivals_;
    e.size = size;
    e.known = {.arrived = arrived};
    return made;
}

void held_messages::join_group(slot message, std::string_view group, std::optional<slot> behind)
{
    auto& e = entries_[message];
    e.group = behind ? entries_[*behind].group : groups_.try_emplace(std::string{group}).first;
    auto& members = (*e.group)->second.members;
    e.position =
        members.insert(behind ? std::next(entries_[*behind].position) : members.end(), message);
}

void held_messages::move_to(slot message, stage to, clock_time due)
{
    auto& e = entries_[message];
    if (e.at > stage::trying)
        list(message, false);
    e.at = to;
    e.due = due;
    if (to > stage::trying)
        list(message, true);
    if (e.group && is_first_of_group(message))
        mark((*e.group)->second, to > stage::trying && to != stage::ready);
}

void held_messages::list(slot message, bool is_listed)
{
    auto const& e = entries_[message];
    auto const count = [is_listed](std::size_t& total, std::size_t amount) {
        total = is_listed ? total + amount : total - amount;
    };
    if (e.at >= stage::ready)
        tables_[table_of(e.at)].set({e.due, e.number, message}, is_listed);
    if (e.known.past.failures > 0)
        failed_.set({e.known.past.first_try, e.number, message}, is_listed);
    if (e.at == stage::away || e.at == stage::awaited) {
        std::tuple const place{e.known.identity.fingerprint, e.number, message};
        if (is_listed)
            places_.insert(place);
        else
            places_.erase(place);
        return;
    }
    count(count_, 1);
    count(bytes_, e.size);
    if (e.at != stage::retrying)
        waiting_.set({e.known.arrived, e.number, message}, is_listed);
    if (e.at == stage::behind) {
        auto& group = (*e.group)->second;
        count(group.behind, 1);
        count(behind_[group.has_failed ? 1 : 0], 1);
    }
}

void held_messages::mark(group_state& group, bool has_failed) noexcept
{
    behind_[group.has_failed ? 1 : 0] -= group.behind;
    group.has_failed = has_failed;
    behind_[group.has_failed ? 1 : 0] += group.behind;
}

std::optional<message_slot> held_messages::remove(slot message)
{
    auto& e = entries_[message];
    if (e.at > stage::trying)
        list(message, false);
    e.at = stage::none;
    free_slots_.push_back(message);
    return e.group ? leave_group(e) : std::nullopt;
}

std::optional<message_slot> held_messages::leave_group(entry& e)
{
    auto const group = *std::exchange(e.group, std::nullopt);
    auto& members = group->second.members;
    auto const was_first = e.position == members.begin();
    members.erase(e.position);
    if (members.empty())
        groups_.erase(group);
    else if (was_first)
        return members.front();
    return std::nullopt;
}

bool held_messages::is_first_of_group(slot message) const
{
    auto const& e = entries_[message];
    return !e.group || (*e.group)->second.members.begin() == e.position;
}

std::optional<message_slot> held_messages::first_of_group(std::string_view group) const
{
    auto const found = groups_.find(group);
    return found == groups_.end() ? std::nullopt : std::optional{found->second.members.front()};
}

std::optional<message_slot> held_messages::place_of(std::uint64_t fingerprint) const
{
    auto const found = places_.lower_bound({fingerprint, 0, 0});
    if (found == places_.end() || std::get<0>(*found) != fingerprint)
        return std::nullopt;
    return std::get<2>(*found);
}

}  // namespace sluice::client::detail
