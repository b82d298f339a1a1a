// Objects that are used again instead of freed, in slabs: their buffers keep their capacity.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <unordered_map>
#include <vector>

namespace sluice::engine::detail {

/// Under AddressSanitizer every object is allocated and freed alone, so that stale use is reported.
#if defined(__SANITIZE_ADDRESS__)
constexpr bool pool_uses_plain_heap = true;
#elif defined(__has_feature)
constexpr bool pool_uses_plain_heap = __has_feature(address_sanitizer);
#else
constexpr bool pool_uses_plain_heap = false;
#endif

/// T is default-constructible and has a member `T* next_free_`; what `release` hands back must be
/// reset by the caller.
template <class T>
class pool {
public:
    T& acquire()
    {
        if constexpr (pool_uses_plain_heap)
            return allocate_single();
        if (!free_) [[unlikely]]
            grow();
        auto* const item = free_;
        free_ = item->next_free_;
        return *item;
    }
    void release(T& item) noexcept
    {
        // Decided at run time: this is inlined into programs that are built with other flags.
        if (singles_) [[unlikely]]
            return free_single(item);
        item.next_free_ = free_;
        free_ = &item;
    }

private:
    static constexpr std::size_t slab_size_max = 256;
    [[gnu::cold]] void grow()
    {
        // Small at first: an idle connection should stay small.
        auto const size = slabs_.empty() ? std::size_t{4} : (std::min)(total_, slab_size_max);
        slabs_.push_back(std::make_unique<T[]>(size));
        total_ += size;
        for (std::size_t i = size; i-- > 0;) release(slabs_.back()[i]);
    }

    T& allocate_single()
    {
        if (!singles_)
            singles_ = std::make_unique<single_objects>();
        auto item = std::make_unique<T>();
        auto* const address = item.get();
        singles_->emplace(address, std::move(item));
        return *address;
    }
    [[gnu::cold, gnu::noinline]] void free_single(T& item) noexcept { singles_->erase(&item); }

    using single_objects = std::unordered_map<T*, std::unique_ptr<T>>;

    T* free_ = nullptr;
    std::unique_ptr<single_objects> singles_;
    std::vector<std::unique_ptr<T[]>> slabs_;
    std::size_t total_ = 0;
};

}  // namespace sluice::engine::detail
