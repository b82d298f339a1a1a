// What one thread hands to another lies in another processor's cache. Waiting for it there, object
// by object, costs more than all else that a message needs; so it is asked for ahead of its turn.
#pragma once

#include "client/state/io_names.hpp"
#include "io/cache_gap.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

namespace sluice::client::detail {

/// A hint that these octets will be written soon. Any address will do: nothing is accessed.
inline void prefetch(void const* from, std::size_t size) noexcept
{
    for (std::size_t at = 0; at < size; at += cache_line) {
        [[maybe_unused]] auto const line = reinterpret_cast<std::uintptr_t>(from) + at;
#if defined(__GNUC__) && defined(__x86_64__)
        asm volatile("prefetchw (%0)" : : "r"(line));  // the builtin needs -mprfchw for this
#elif defined(__GNUC__)
        __builtin_prefetch(reinterpret_cast<void const*>(line), 1);
#endif
    }
}

/// The same for a constant size, with one instruction for each cache line.
template <std::size_t Size, std::size_t Offset = 0>
[[gnu::always_inline]] inline void prefetch(void const* from) noexcept
{
#if defined(__GNUC__) && defined(__x86_64__)
    asm volatile("prefetchw %c1(%0)" : : "r"(from), "n"(Offset));
    if constexpr (Offset + cache_line < Size)
        prefetch<Size, Offset + cache_line>(from);
#else
    prefetch(from, Size);
#endif
}

/// Of a long message the beginning: from there on the processor sees what comes.
inline void prefetch(std::span<std::byte const> message) noexcept
{
    if (message.empty())
        return;
    if (message.size() <= 2 * cache_line)
        return prefetch<2 * cache_line>(message.data());
    prefetch(message.data(), std::min(message.size(), 20 * cache_line));
}

}  // namespace sluice::client::detail
