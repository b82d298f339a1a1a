#include "heap.hpp"

#include <atomic>
#include <cstdlib>

#ifdef _WIN32
#include <windows.h>
#endif

namespace sluice::test {
namespace {

// Relaxed, so that the counter adds no synchronization that would hide a race from TSan.
constexpr auto heap_order = std::memory_order_relaxed;
constexpr std::size_t sampled_block_bytes = 1u << 20;
std::atomic<bool> heap_watched{false};
std::atomic<std::size_t> heap_peak{0};

void sample_heap()
{
    auto const now = heap_in_use();
    auto peak = heap_peak.load(heap_order);
    while (peak < now && !heap_peak.compare_exchange_weak(peak, now, heap_order)) {}
}

void* note_allocation(void* block, std::size_t size)
{
    if (size >= sampled_block_bytes && heap_watched.load(heap_order))
        sample_heap();
    return block;
}

}  // namespace

#ifdef _WIN32
std::size_t walk_heap()
{
    auto* const heap = reinterpret_cast<HANDLE>(::_get_heap_handle());
    std::size_t used = 0;
    ::HeapLock(heap);
    for (PROCESS_HEAP_ENTRY entry{}; ::HeapWalk(heap, &entry);)
        used += (entry.wFlags & PROCESS_HEAP_ENTRY_BUSY) != 0 ? entry.cbData : 0;
    ::HeapUnlock(heap);
    return used;
}
#endif

heap_watch::heap_watch() : start_{heap_in_use()}
{
    heap_peak.store(start_, heap_order);
    heap_watched.store(true, heap_order);
}

heap_watch::~heap_watch() { heap_watched.store(false, heap_order); }

std::size_t heap_watch::peak_growth() const
{
    sample_heap();
    return heap_peak.load(heap_order) - start_;
}

}  // namespace sluice::test

// NOLINTBEGIN(readability-*): the allocators define these names.
#pragma GCC visibility push(default)
extern "C" {
#ifdef SLUICE_SANITIZER_HEAP

// Also called while a thread starts or exits, when instrumented code must not run.
#ifdef __clang__
[[clang::disable_sanitizer_instrumentation]]
#else
[[gnu::no_sanitize("address", "thread")]]
#endif
void __sanitizer_malloc_hook(void const volatile*, std::size_t size)
{
    if (size >= sluice::test::sampled_block_bytes)
        sluice::test::note_allocation(nullptr, size);
}

#elif defined(_WIN32)

// lld also wraps the import behind __real_malloc, so calling that would recurse.
void* __wrap_malloc(std::size_t size)
{
    void* volatile none = nullptr;  // or the compiler turns the call into malloc
    return sluice::test::note_allocation(std::realloc(none, size), size);
}

#else

void* __libc_malloc(std::size_t);
void* __libc_calloc(std::size_t, std::size_t);
void* __libc_realloc(void*, std::size_t);
void* __libc_memalign(std::size_t, std::size_t);

void* malloc(std::size_t size) noexcept
{
    return sluice::test::note_allocation(__libc_malloc(size), size);
}

void* calloc(std::size_t count, std::size_t size) noexcept
{
    return sluice::test::note_allocation(__libc_calloc(count, size), count * size);
}

void* realloc(void* block, std::size_t size) noexcept
{
    return sluice::test::note_allocation(__libc_realloc(block, size), size);
}

void* aligned_alloc(std::size_t alignment, std::size_t size) noexcept
{
    return sluice::test::note_allocation(__libc_memalign(alignment, size), size);
}

#endif
}
#pragma GCC visibility pop
// NOLINTEND(readability-*)
