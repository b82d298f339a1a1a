// Keeps the indexes and counts in step with each message's stage.
#include "client/state/held_messages.hpp"

#include <algorithm>
#include <cassert>

namespace sluice::client::detail {

message_slot held_messages::add(std::size_t size, std::optional<std::string_view> group)
{
    if (free_slots_.empty()) {
        entries_.emplace_back();
        free_slots_.push_back(entries_.size() - 1);
    }
    auto const made = free_slots_.back();
    free_slots_.pop_back();
    entries_[made] = {.arrived = ++arrivals_, .size = size};
    if (group) {
        auto const joined = groups_.try_emplace(std::string{*group}).first;
        auto& [members, has_failed] = joined->second;
        followers_[has_failed] += members.empty() ? 0 : 1;
        members.push_back(made);
        entries_[made].group = joined;
    }
    return made;
}

void held_messages::move_to(slot message, stage to, clock_time due)
{
    unlist(message);
    auto& e = entries_[message];
    if (e.at == stage::fresh) {
        held_.emplace(e.arrived, message);
        bytes_ += e.size;
    } else {
        --counts_[index(e.at)];
    }
    ++counts_[index(to)];
    e.at = to;
    e.due = due;
    if (e.group && !follows_in_group(message))
        mark((*e.group)->second, e.known.past.failures > 0);
    if (to >= stage::ready)
        timetables_[index(to)].emplace(due, message);
    else if (to == stage::in_line)
        line_.emplace(e.arrived, message);
}

void held_messages::unlist(slot message)
{
    auto const& e = entries_[message];
    if (e.at >= stage::ready)
        timetables_[index(e.at)].erase({e.due, message});
    else if (e.at == stage::in_line)
        line_.erase(e.arrived);
}

void held_messages::start(slot message)
{
    unlist(message);
    entries_[message].running = true;
    ++running_;
}

void held_messages::end_try(slot message) noexcept
{
    assert(entries_[message].running);
    entries_[message].running = false;
    --running_;
}

void held_messages::mark(group_state& group, bool has_failed) noexcept
{
    followers_[group.has_failed] -= group.members.size() - 1;
    group.has_failed = has_failed;
    followers_[group.has_failed] += group.members.size() - 1;
}

std::optional<message_slot> held_messages::leave_group(slot message)
{
    auto const group = std::exchange(entries_[message].group, std::nullopt);
    if (!group)
        return std::nullopt;
    auto& [members, has_failed] = (*group)->second;
    if (members.front() == message)
        mark((*group)->second, false);
    followers_[has_failed] -= members.size() > 1 ? 1 : 0;
    members.erase(std::ranges::find(members, message));
    if (members.empty())
        groups_.erase(*group);
    else if (stage_of(members.front()) == stage::behind_group)
        return members.front();
    return std::nullopt;
}

void held_messages::make_second_in_group(slot message)
{
    auto& members = (*entries_[message].group)->second.members;
    members.splice(std::next(members.begin()), members, std::ranges::find(members, message));
}

void held_messages::remove(slot message)
{
    auto const& e = entries_[message];
    assert(!e.group);
    if (e.at != stage::fresh) {
        unlist(message);
        held_.erase(e.arrived);
        bytes_ -= e.size;
        --counts_[index(e.at)];
    }
    free_slots_.push_back(message);
}

bool held_messages::follows_in_group(slot message) const
{
    auto const& group = entries_[message].group;
    return group && (*group)->second.members.front() != message;
}

std::optional<message_slot> held_messages::first_of_group(std::string_view group) const
{
    auto const found = groups_.find(group);
    return found == groups_.end() ? std::nullopt : std::optional{found->second.members.front()};
}

clock_time held_messages::next_due(stage at) const noexcept
{
    auto const& table = timetables_[index(at)];
    return table.empty() ? clock_time::max() : table.begin()->first;
}

std::size_t held_messages::waiting() const noexcept
{
    return line_.size() + count(stage::behind_group) + timetables_[index(stage::ready)].size();
}

bool held_messages::are_at_limit(consumer_rules const& of) const noexcept
{
    return held_.size() >= of.held_max || (held_.size() > 1 && bytes_ >= of.held_bytes_max);
}

}  // namespace sluice::client::detail
