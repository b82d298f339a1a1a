// Per-thread caches of small blocks over a depot that all threads share. Both keep addresses and
// never look into a block, which may lie in another processor's cache.
#include "client/threads/prefetch.hpp"
#include "net/memory_shortage.hpp"
#include "net/platform/thread_instance.hpp"

#include <sluice/client/detail/recycle.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <mutex>
#include <new>
#include <span>

#if defined(__SANITIZE_ADDRESS__)
#define SLUICE_PLAIN_HEAP
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define SLUICE_PLAIN_HEAP
#endif
#endif

namespace sluice::client::detail {
namespace {

// A recycled block would hide a use after free from AddressSanitizer.
#ifdef SLUICE_PLAIN_HEAP
constexpr bool recycles = false;
#else
constexpr bool recycles = true;
#endif

// Blocks are whole cache lines: two threads never write to the same one.
constexpr std::size_t class_count = 8;    // 64, 128, ... 512 octets
constexpr std::size_t batch = 32;         // blocks that move between a thread and the depot at once
constexpr std::size_t depot_max = 4'096;  // blocks of one class that the depot keeps
constexpr std::size_t blocks_ahead = 3;   // that are prefetched

constexpr std::size_t class_of(std::size_t size) noexcept { return (size - 1) / cache_line; }
constexpr std::size_t size_of(std::size_t index) noexcept { return (index + 1) * cache_line; }

void* new_block(std::size_t index)
{
    return net::detail::retry_allocation(
        [&] { return ::operator new(size_of(index), std::align_val_t{cache_line}); });
}
void delete_block(void* block) noexcept { ::operator delete(block, std::align_val_t{cache_line}); }

/// Blocks of one class; the last that came is the first to go.
template <std::size_t Capacity>
struct shelf {
    std::size_t size = 0;
    std::array<void*, Capacity> blocks;

    bool needs_refill() const noexcept { return size == blocks_ahead || size == 0; }
    /// @pre size > 0
    void* take(std::size_t block_size) noexcept
    {
        auto const top = --size;
        if (top >= blocks_ahead)
            prefetch(blocks[top - blocks_ahead], block_size);
        return blocks[top];
    }
};

class depot {
public:
    /// @returns how many there were
    std::size_t take(std::size_t index, std::span<void*> into) noexcept
    {
        std::lock_guard const lock{mutex_};
        auto& from = shelves_[index];
        auto const count = std::min(into.size(), from.size);
        from.size -= count;
        std::copy_n(from.blocks.data() + from.size, count, into.data());
        return count;
    }
    /// Frees those that it has no room for.
    void give(std::size_t index, std::span<void*> blocks) noexcept
    {
        std::unique_lock lock{mutex_};
        auto& to = shelves_[index];
        auto const count = std::min(blocks.size(), depot_max - to.size);
        std::copy_n(blocks.data(), count, to.blocks.data() + to.size);
        to.size += count;
        lock.unlock();
        std::ranges::for_each(blocks.subspan(count), delete_block);
    }

private:
    std::mutex mutex_;
    std::array<shelf<depot_max>, class_count> shelves_;
};

depot& the_depot() noexcept
{
    static auto* const the = net::detail::retry_allocation(
        [] { return new depot; });  // never destroyed: blocks come back until the very end
    return *the;
}

/// Two batches, so that a thread that takes and gives by turns does not ask the depot each time.
using thread_cache = std::array<shelf<2 * batch>, class_count>;

// Without constructors and destructors: reached without a check at each use.
constinit thread_local thread_cache* cache = nullptr;
constinit thread_local bool cache_gone = false;

struct cache_owner {
    std::unique_ptr<thread_cache> owned{new (std::nothrow) thread_cache};
    ~cache_owner()
    {
        cache = nullptr;
        cache_gone = true;
        for (std::size_t i = 0; owned && i < class_count; ++i)
            the_depot().give(i, std::span{(*owned)[i].blocks}.first((*owned)[i].size));
    }
};

/// @returns false for a thread that is ending
[[gnu::cold]] bool make_cache() noexcept
{
    if (cache_gone)
        return false;
    if (auto const* const owner = platform::thread_instance<cache_owner>())
        cache = owner->owned.get();
    return cache != nullptr;
}

[[gnu::noinline]] void* allocate_slowly(std::size_t size)
{
    auto const index = class_of(size);
    if (!recycles || index >= class_count)
        return net::detail::retry_allocation([&] { return ::operator new(size); });
    if (!cache && !make_cache())
        return new_block(index);
    auto& mine = (*cache)[index];
    if (mine.needs_refill()) {
        // New ones go below those that are prefetched already.
        auto* const first = mine.blocks.data();
        std::array<void*, blocks_ahead> next{};
        std::copy_n(first, mine.size, next.data());
        auto const added = the_depot().take(index, {first, batch});
        std::copy_n(next.data(), mine.size, first + added);
        mine.size += added;
    }
    return mine.size == 0 ? new_block(index) : mine.take(size);
}

[[gnu::noinline]] void free_slowly(void* memory, std::size_t index) noexcept
{
    if (!recycles || index >= class_count)
        return ::operator delete(memory);
    if (!cache && !make_cache())
        return delete_block(memory);
    auto& mine = (*cache)[index];
    if (mine.size == mine.blocks.size()) {
        mine.size -= batch;
        the_depot().give(index, std::span{mine.blocks}.last(batch));
    }
    mine.blocks[mine.size++] = memory;
}

}  // namespace

void* recycle_allocate(std::size_t size)
{
    auto const index = class_of(size);
    auto* const shelves = cache;
    if (!shelves || index >= class_count || (*shelves)[index].needs_refill()) [[unlikely]]
        return allocate_slowly(size);
    return (*shelves)[index].take(size);
}

void recycle_free(void* memory, std::size_t size) noexcept
{
    auto const index = class_of(size);
    auto* const shelves = cache;
    if (!shelves || index >= class_count || (*shelves)[index].size == 2 * batch) [[unlikely]]
        return free_slowly(memory, index);
    auto& mine = (*shelves)[index];
    mine.blocks[mine.size++] = memory;
}

}  // namespace sluice::client::detail
