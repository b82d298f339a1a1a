// Deadlines by key, for state machines that are given the time and have no timer.
#pragma once

#include <optional>
#include <set>
#include <utility>

namespace sluice::io {

/// Keys that are due at the same time come out in key order.
template <class Time, class Key>
class deadline_set {
public:
    void add(Time at, Key key) { entries_.emplace(at, std::move(key)); }
    void remove(Time at, Key key) noexcept { entries_.erase({at, std::move(key)}); }
    void clear() noexcept { entries_.clear(); }

    bool empty() const noexcept { return entries_.empty(); }
    /// Time::max() if it is empty.
    Time next() const noexcept { return empty() ? Time::max() : entries_.begin()->first; }
    /// Removes and returns the earliest key that is due.
    std::optional<Key> take_due(Time now)
    {
        if (empty() || now < next())
            return std::nullopt;
        return std::move(entries_.extract(entries_.begin()).value().second);
    }

private:
    std::set<std::pair<Time, Key>> entries_;
};

}  // namespace sluice::io
