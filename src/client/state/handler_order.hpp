// Decides which of a session's receivers runs its handler next.
#pragma once

#include <sluice/codec/serial.hpp>

#include <boost/intrusive/list.hpp>

#include <cstdint>
#include <optional>

namespace sluice::client::detail {

/// Handlers run in slices. A shared slice takes deliveries in the order of their arrival, whatever
/// their link, so that neighbouring outcomes fit into one disposition frame.
///
/// Promise: no link waits for two shared slices. One that a shared slice has passed over gets a
/// slice of its own first. So does every other link after a slice that ran out of time. A link gets
/// at most one such slice between two shared ones, so of n links none waits for more than
/// 2 (n - 1) slices.
class handler_order {
public:
    /// A receiver that has deliveries for its handler.
    class link : public boost::intrusive::list_base_hook<> {
        friend handler_order;
        /// The id of its oldest delivery, as of add() or put_back().
        delivery_number next_{};
        /// The number of the latest shared slice in which it ran.
        std::uint64_t served_in_ = 0;
        /// The number of the shared slice that preceded its latest slice of its own.
        std::uint64_t ran_alone_after_ = 0;
    };
    struct choice {
        link& whose;
        std::optional<delivery_number> until;  ///< the oldest delivery of another link
    };

    bool empty() const noexcept { return oldest_first_.empty() && owed_.empty(); }

    /// Between slices. @param next its oldest delivery
    void add(link& l, delivery_number next) noexcept
    {
        l.next_ = next;
        if (left_work_ && l.ran_alone_after_ != slice_ && (was_slow_ || l.served_in_ != slice_))
            owed_.push_back(l);
        else
            insert(l);
    }

    /// @pre !empty()
    void begin_slice() noexcept
    {
        is_shared_ = owed_.empty();
        slice_ += is_shared_ ? 1 : 0;
        last_ = nullptr;
    }
    /// Removes the link that runs next. @returns nothing if the slice has no further link
    std::optional<choice> take() noexcept
    {
        auto& from = is_shared_ ? oldest_first_ : owed_;
        if (from.empty() || (!is_shared_ && last_))
            return std::nullopt;
        last_ = &from.front();
        from.pop_front();
        if (!is_shared_) {
            last_->ran_alone_after_ = slice_;
            return choice{*last_, std::nullopt};
        }
        last_->served_in_ = slice_;
        return choice{*last_, from.empty() ? std::nullopt : std::optional{from.front().next_}};
    }
    /// The link that take() chose last has more deliveries.
    void put_back(link& l, delivery_number next) noexcept
    {
        l.next_ = next;
        insert(l);
    }
    void end_slice(bool out_of_time) noexcept
    {
        left_work_ = !empty();
        if (!is_shared_)
            return;
        was_slow_ = out_of_time;
        oldest_first_.remove_and_dispose_if(
            [&](link const& l) { return out_of_time ? &l != last_ : l.served_in_ != slice_; },
            [&](link* l) { owed_.push_back(*l); });
    }

    /// Removes every link, and calls `f(link*)` for it.
    template <class F>
    void clear(F f) noexcept
    {
        left_work_ = false;
        oldest_first_.clear_and_dispose(f);
        owed_.clear_and_dispose(f);
    }

private:
    /// Searches from the end, where a link belongs when links alternate.
    void insert(link& l) noexcept
    {
        auto at = oldest_first_.end();
        while (at != oldest_first_.begin() && precedes(l.next_, std::prev(at)->next_)) --at;
        oldest_first_.insert(at, l);
    }

    using list = boost::intrusive::list<link, boost::intrusive::constant_time_size<false>>;
    /// The links that wait for a shared slice, sorted by their oldest delivery.
    list oldest_first_;
    /// The links that get a slice of their own before the next shared one, in that order.
    list owed_;
    /// The link that take() chose last in this slice; null before the first. It may be gone.
    link* last_ = nullptr;
    /// How many shared slices have begun, which is also the number of the latest.
    std::uint64_t slice_ = 0;
    /// Whether the current slice is shared. begin_slice() decides that.
    bool is_shared_ = true;
    /// Whether the latest shared slice ran out of time.
    bool was_slow_ = false;
    /// Whether links were still waiting when the latest slice ended.
    bool left_work_ = false;
};

}  // namespace sluice::client::detail
