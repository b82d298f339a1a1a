// Returning and removing entries.
#include "node/queues/backlog.hpp"

namespace sluice::node::detail {

void backlog_cursor::revisit(entry const& e)
{
    constexpr std::size_t revisit_max = 1'024;
    revisit_.emplace(e.message->priority(), e.sequence);
    if (revisit_.size() <= revisit_max)
        return;
    // Rewinding bounds the memory, at the price of one more scan for all of these entries.
    for (auto const& [priority, sequence] : revisit_)
        passed_[priority] = std::min(passed_[priority], sequence - 1);
    revisit_.clear();
}

std::vector<entry> backlog::take_expired(clock_time now)
{
    std::vector<entry*> found;
    auto const note = [&](entry& e) {
        if (e.message && e.expires_at() <= now)
            found.push_back(&e);
    };
    for (auto& [priority, l] : lanes_) {
        for (auto& [sequence, e] : l.returned) note(e);
        for (auto& e : l.fresh) note(e);
    }
    std::vector<entry> taken;
    taken.reserve(found.size());
    for (auto* const e : found) taken.push_back(std::move(*e));
    remove_if([](entry const& e) { return !e.message; });
    return taken;
}

void backlog::put_back(entry& e)
{
    auto& place = lanes_[e.message->priority()].returned[e.sequence];
    place = std::move(e);
    ++size_;
}

/// Compacts once half of the entries are gaps, which is amortised constant time.
void backlog::lane::add_gap()
{
    for (++gaps; gaps > 0 && !fresh.front().message; --gaps) fresh.pop_front();
    if (gaps == 0 || gaps < fresh.size() / 2)
        return;
    std::erase_if(fresh, [](entry const& e) { return !e.message; });
    gaps = 0;
}

}  // namespace sluice::node::detail
