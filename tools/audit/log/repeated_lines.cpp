// The search for repeated blocks.
#include "tools/audit/log/repeated_lines.hpp"

#include <algorithm>
#include <utility>

namespace sluice::tools::frame_log {

repeated_lines::repeated_lines(std::function<void(std::string_view, std::uint64_t)> pass,
                               std::function<bool(block)> discards)
    : pass_{std::move(pass)}, discards_{std::move(discards)}
{
}

void repeated_lines::add(std::string_view text, std::uint64_t number)
{
    held_.push_back({std::string{text}, number, std::hash<std::string_view>{}(text)});
    release(false);
}

/// @returns the size of the shortest block that the held lines repeat or begin to repeat, or 0.
std::size_t repeated_lines::shortest_repetition() const
{
    auto const* const last = passed_.data() + passed_.size();
    auto const first_hash = held_.front().hash;
    auto const size_max = std::min(passed_.size(), block_max);
    for (std::size_t size = 1; size <= size_max; ++size) {
        auto const* const start = last - size;
        if (*start == first_hash
            && std::equal(start, start + std::min(size, held_.size()), held_.begin(),
                          [](std::size_t hash, line const& l) { return hash == l.hash; }))
            return size;
    }
    return 0;
}

void repeated_lines::release(bool all)
{
    while (!held_.empty()) {
        auto const size = shortest_repetition();
        if (size > held_.size() && !all)
            return;
        bool const repeats = size != 0 && size <= held_.size();
        auto const next = block{held_}.first(repeats ? size : 1);
        if (!repeats || !discards_(next)) {
            for (auto const& l : next) {
                passed_.push_back(l.hash);
                pass_(l.text, l.number);
            }
        }
        held_.erase(held_.begin(), held_.begin() + std::ssize(next));
        if (passed_.size() >= 2 * block_max)
            passed_.erase(passed_.begin(), passed_.end() - block_max);
    }
}

}  // namespace sluice::tools::frame_log
