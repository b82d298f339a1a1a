// Decides how long new messages wait for a failed one that is not of their group.
#pragma once

#include "client/retries/held_messages.hpp"

namespace sluice::client::detail {

/// Pure state machine.
class order_wait {
public:
    explicit order_wait(clock_time retry_for) noexcept : retry_for_{retry_for} {}

    /// No first try starts before this time.
    clock_time until() const noexcept
    {
        if (!impassable_.empty())
            return never_due;
        return single_ ? single_->until : clock_time{};
    }

    /// Nothing passes it, because of its source or the prefetch.
    void wait_indefinitely(message_slot message) { impassable_.insert(message); }
    /// @returns whether nothing could pass it before
    bool allow_passing(message_slot message) noexcept { return impassable_.erase(message) > 0; }
    /// A single worker waits at most `retry_for` for one message, and as long in total between two
    /// successes. So a run of messages that are given up delays good ones only once.
    void wait_briefly(message_slot message, clock_time first_failure, clock_time now) noexcept
    {
        if (!single_)
            single_ = {message, now, std::min(now - waited_, first_failure) + retry_for_};
    }
    /// It is finished, or back at the broker.
    void on_gone(message_slot message, clock_time now) noexcept
    {
        if (!impassable_.empty())
            impassable_.erase(message);
        if (!single_ || single_->message != message)
            return;
        waited_ += std::max(std::min(now, single_->until) - single_->from, clock_time{});
        single_.reset();
    }
    void on_success() noexcept { waited_ = {}; }

    /// An accept in a transaction makes room in a prefetch of 1, so the next message arrives before
    /// one that is rolled back. The search for that is short, because another consumer may have it.
    /// @param ready how many messages wait for their first try
    void begin_search(std::size_t ready) noexcept { search_ = search{.ready_max = ready + 8}; }
    /// While it is true, messages are taken, but no first try starts.
    bool is_searching() const noexcept { return search_.has_value(); }
    clock_time end_of_search() const noexcept { return search_ ? search_->end : never_due; }
    void review_search(std::size_t ready, clock_time now) noexcept
    {
        if (!search_)
            return;
        search_->end = std::min(search_->end, now + clock_time{1'000});
        if (now >= search_->end || ready >= search_->ready_max)
            search_.reset();
    }
    void on_found() noexcept { search_.reset(); }
    void on_halt() noexcept
    {
        if (search_)
            search_->end = never_due;
    }

private:
    struct brief_wait {
        message_slot message = 0;
        clock_time from{};
        clock_time until{};
    };

    struct search {
        std::size_t ready_max = 0;
        clock_time end = never_due;  ///< set by the first review after its begin or a halt
    };

    clock_time retry_for_;
    std::optional<search> search_;
    std::set<message_slot> impassable_;
    /// The message for which a single worker waits or has waited, until that message is gone.
    std::optional<brief_wait> single_;
    /// The length of the brief waits that have ended since the latest success.
    clock_time waited_{};
};

}  // namespace sluice::client::detail
