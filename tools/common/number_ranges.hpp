// A bounded set of numbers, written as ranges.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace sluice::tools {

/// Not thread-safe.
class number_ranges {
public:
    static constexpr std::size_t ranges_max = 1000;

    /// @pre no number is added twice
    void add(std::uint64_t first, std::uint64_t last);
    bool empty() const noexcept { return last_by_first_.empty(); }
    /// "2,4-10". It ends with ",..." if numbers were left out because of ranges_max.
    std::string text() const;

private:
    std::map<std::uint64_t, std::uint64_t> last_by_first_;
    bool incomplete_ = false;
};

}  // namespace sluice::tools
