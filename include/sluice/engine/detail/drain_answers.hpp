// The answers that a sender can still give to flows with the drain flag.
#pragma once

#include <algorithm>
#include <cstdint>

namespace sluice::engine::detail {

/// Lets link_credit recognise the answer to a drain, which does not say which drain it belongs to.
///
/// A sender answers by advancing its delivery-count to the limit of a drain that it has read, and
/// it does so only once for each limit. This class keeps the lowest and highest of those limits,
/// and their number. So it can expect an answer that never comes, but it misses none.
///
/// All counts are relative to the receiver's delivery-count. For example, drains with a credit of 5
/// and then 8 give lowest_ 5, highest_ 8 and returns_ 2. Two deliveries later, the bounds are 3 and
/// 6: a flow that returns 3 or 6 is taken for an answer, and one that returns 2 is not.
class drain_answers {
public:
    drain_answers() = default;
    /// Those to one flow with `credit`, while the sender may have used up to `granted`.
    drain_answers(std::uint32_t credit, std::uint32_t granted) noexcept
        : highest_{granted}, lowest_{credit}, returns_{credit > 0 ? 1U : 0U}
    {
    }

    /// Whether no flow at the current count or a later one can be such an answer.
    bool empty() const noexcept { return highest_ < 0; }
    bool may_return_credit() const noexcept { return returns_ > 0; }

    void merge(drain_answers const& other) noexcept
    {
        if (other.returns_ > 0)
            lowest_ = returns_ > 0 ? (std::min)(lowest_, other.lowest_) : other.lowest_;
        returns_ += (std::min)(other.returns_, UINT32_MAX - returns_);
        end_at((std::max)(highest_, other.highest_));
    }
    /// Counts an answer that returns `credit`. @returns false if it is none of these
    bool take(std::uint32_t credit) noexcept
    {
        if (returns_ == 0 || credit < lowest_ || credit > highest_)
            return false;
        --returns_;
        return true;
    }
    /// The count has advanced `by` this much, and the sender cannot go more than `granted` further.
    void advance(std::uint32_t by, std::uint32_t granted) noexcept
    {
        lowest_ = lowest_ > by ? lowest_ - by : 1;
        end_at(std::clamp<std::int64_t>(highest_ - by, -1, granted));
    }

private:
    void end_at(std::int64_t highest) noexcept
    {
        highest_ = highest;
        returns_ = static_cast<std::uint32_t>(
            std::clamp<std::int64_t>(highest_ - lowest_ + 1, 0, returns_));
        if (returns_ == 0)
            lowest_ = 0;
    }

    /// The highest count that any answer can have, including one that returns no credit. It falls
    /// as the receiver's count advances, and is -1 once no answer can come.
    std::int64_t highest_ = -1;
    /// The least credit that an answer can return, if it returns any. It is 0 while returns_ is 0.
    std::uint32_t lowest_ = 0;
    /// How many answers that return credit can still come. Each drain flow with credit adds one,
    /// and take() removes one. It is at most the number of counts from lowest_ to highest_.
    std::uint32_t returns_ = 0;
};

}  // namespace sluice::engine::detail
