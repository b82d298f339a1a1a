// Values on their way to another thread, in order.
#pragma once

#include "client/state/slot.hpp"
#include "client/threads/prefetch.hpp"

#include <sluice/client/detail/recycle.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <new>
#include <utility>

namespace sluice::client::detail {

/// A queue in recycled blocks; an empty one holds no memory. It owns its values, and calls
/// `prefetch_target(T const&)` for those that come next. Not thread-safe.
template <class T>
class handover_list {
public:
    handover_list() noexcept = default;
    handover_list(handover_list&& other) noexcept { splice(other); }
    ~handover_list()
    {
        while (first_) pop();
    }

    bool empty() const noexcept { return first_ == nullptr; }

    /// The arguments are untouched if this throws.
    template <class... Arguments>
    [[gnu::always_inline]] void emplace(Arguments&&... arguments)
    {
        if (!first_ || last_->end == capacity) [[unlikely]]
            add_block();
        ::new (&last_->slots[last_->end++].value) T(std::forward<Arguments>(arguments)...);
    }
    void push(T&& value) { emplace(std::move(value)); }

    /// Moves all of `other` to the end of this.
    void splice(handover_list& other) noexcept
    {
        if (other.empty())
            return;
        auto* const added = std::exchange(other.first_, nullptr);
        (first_ ? last_->next : first_) = added;
        last_ = other.last_;
    }

    /// @pre !empty()
    T& front() noexcept
    {
        auto& b = *first_;
        if (b.begin == 0) [[unlikely]]
            prefetch_start();
        else if (auto const i = b.begin + ahead - 1; i < b.end)
            prefetch_target(b.slots[i].value);
        return b.slots[b.begin].value;
    }
    /// As front(), without prefetching.
    T const& peek() const noexcept { return first_->slots[first_->begin].value; }
    /// @pre !empty(), and the destructor of front() does not use this list
    void pop_front() noexcept
    {
        auto& b = *first_;
        std::destroy_at(&b.slots[b.begin].value);
        if (++b.begin == b.end) [[unlikely]]
            recycle_free(std::exchange(first_, b.next), sizeof(block));
    }
    /// @pre !empty()
    T pop() noexcept
    {
        T out{std::move(front())};
        pop_front();
        return out;
    }

    /// A value that comes soon and has been prefetched, or null.
    T const* soon() const noexcept
    {
        return first_ && first_->begin + 1 < first_->end ? &first_->slots[first_->begin + 1].value
                                                         : nullptr;
    }

private:
    static constexpr unsigned ahead = 6;
    static constexpr unsigned capacity = (512 - 16) / sizeof(T);
    struct block {
        block* next = nullptr;
        unsigned begin = 0;
        unsigned end = 0;
        std::array<slot<T>, capacity> slots;
    };

    [[gnu::noinline]] void add_block()
    {
        auto* const added = ::new (recycle_allocate(sizeof(block))) block;
        (first_ ? last_->next : first_) = added;
        last_ = added;
    }
    [[gnu::noinline]] void prefetch_start() const noexcept
    {
        if (first_->next)
            prefetch<sizeof(block)>(first_->next);
        for (unsigned i = 0; i < std::min(ahead, first_->end); ++i)
            prefetch_target(first_->slots[i].value);
    }

    block* first_ = nullptr;
    block* last_ = nullptr;  // while there is a first
};

}  // namespace sluice::client::detail
