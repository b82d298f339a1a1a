// Merging neighbours.
#include "tools/common/number_ranges.hpp"

#include <iterator>

namespace sluice::tools {

void number_ranges::add(std::uint64_t first, std::uint64_t last)
{
    if (auto const next = last_by_first_.extract(last + 1))
        last = next.mapped();
    auto const after = last_by_first_.lower_bound(first);
    if (after != last_by_first_.begin() && std::prev(after)->second + 1 == first)
        std::prev(after)->second = last;
    else if (last_by_first_.size() < ranges_max)
        last_by_first_.emplace(first, last);
    else
        incomplete_ = true;
}

std::string number_ranges::text() const
{
    std::string out;
    for (auto const& [first, last] : last_by_first_) {
        if (!out.empty())
            out += ',';
        out += std::to_string(first);
        if (last != first)
            (out += '-') += std::to_string(last);
    }
    return incomplete_ ? out + ",..." : out;
}

}  // namespace sluice::tools
