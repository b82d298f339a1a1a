// A stable order for links and sessions. Their tables are reordered when an entry is freed, and the
// time of that depends on how the input was cut and when the owner polled.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

namespace sluice::engine::detail {

struct creation_order {
    /// The entries that are not about to be freed, oldest first.
    template <class T>
    static std::vector<T*> of(std::vector<std::unique_ptr<T>> const& table)
    {
        std::vector<T*> entries;
        for (auto const& entry : table)
            if (!entry->gone_)
                entries.push_back(entry.get());
        std::sort(entries.begin(), entries.end(),
                  [](T const* a, T const* b) { return a->serial_ < b->serial_; });
        return entries;
    }

    /// The oldest entry that satisfies `wanted`, or null.
    template <class T, class Predicate>
    static T* first(std::vector<std::unique_ptr<T>> const& table, Predicate wanted)
    {
        T* oldest = nullptr;
        for (auto const& entry : table)
            if (wanted(*entry) && (!oldest || entry->serial_ < oldest->serial_))
                oldest = entry.get();
        return oldest;
    }
};

}  // namespace sluice::engine::detail
