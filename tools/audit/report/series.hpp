// A value over time, in constant memory.
#pragma once

#include <sluice/audit/finding.hpp>

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

namespace sluice::tools {

/// Samples close in time are merged into buckets that keep their extremes, so a short dip to zero
/// stays visible. The bucket width doubles whenever there are too many.
class time_series {
public:
    static constexpr std::size_t buckets_max = 256;
    static constexpr std::int64_t unknown = -1;

    struct bucket {
        audit::time_point from{};
        audit::time_point to{};
        std::int64_t low = 0;
        std::int64_t high = 0;
        std::int64_t last = 0;  ///< holds until the next bucket
    };

    /// @pre `time` does not decrease.
    void record(audit::time_point time, std::int64_t sample)
    {
        if (sample == (buckets_.empty() ? unknown : buckets_.back().last))
            return;
        append({time, time, sample, sample, sample});
        while (buckets_.size() > buckets_max) {
            width_ *= 2;
            for (auto const& b : std::exchange(buckets_, {})) append(b);
        }
    }

    std::vector<bucket> const& buckets() const noexcept { return buckets_; }

private:
    void append(bucket const& added)
    {
        if (buckets_.empty() || buckets_.back().from / width_ != added.from / width_)
            return buckets_.push_back(added);
        auto& b = buckets_.back();
        if (b.low == unknown || (added.low != unknown && added.low < b.low))
            b.low = added.low;
        b.high = std::max(b.high, added.high);
        b.to = added.to;
        b.last = added.last;
    }

    std::vector<bucket> buckets_;
    audit::time_point width_{1};
};

}  // namespace sluice::tools
