// Default limits that follow the memory of the process.
#include "node/memory.hpp"

#include "io/memory_limit.hpp"

#include <algorithm>

namespace sluice::node::detail {
namespace {

constexpr std::size_t reserve_block_bytes = 1U << 20;
constexpr std::uint64_t gibibyte = 1U << 30;
constexpr std::uint64_t typical_endpoint_bytes = 4'096;

/// Whoever has allowed more sessions or links must be able to use them.
std::size_t default_connection_metadata(node_options const& o, std::uint64_t total) noexcept
{
    auto const endpoints = std::uint64_t{o.channel_max} + o.links_max;
    return static_cast<std::size_t>(
        std::max(gibibyte / 16, std::min(endpoints * typical_endpoint_bytes, total)));
}

}  // namespace

memory_budget::memory_budget(node_options const& options)
    : process_limit_{io::process_memory_limit()},
      stored_max_{options.stored_max.value_or(std::min(4 * gibibyte, process_limit_ / 2))},
      buffered_max_{options.buffered_max.value_or(
          static_cast<std::size_t>(std::min(gibibyte, process_limit_ / 8)))},
      metadata_max_{options.metadata_max.value_or(std::min(2 * gibibyte, process_limit_ / 8))},
      connection_metadata_max_{options.connection_metadata_max.value_or(
          default_connection_metadata(options, metadata_max_))}
{
    if (!allocate(reserve_))
        throw std::bad_alloc{};
}

/// The default is below that of stored_max, so that one full queue leaves room for others.
std::uint64_t memory_budget::bytes_max(queue_options const& options) const noexcept
{
    return options.bytes_max.value_or(std::min(gibibyte, process_limit_ / 8 * 3));
}

/// Calls the allocation function itself, because a compiler may remove an unused new-expression.
bool memory_budget::allocate(blocks& all) noexcept
{
    for (auto& block : all) {
        block.reset(::operator new(reserve_block_bytes, std::nothrow));
        if (!block)
            return false;
    }
    return true;
}

/// As much again must be free. Otherwise nothing would be left for the consumers that can end the
/// shortage.
void memory_budget::recover() noexcept
{
    blocks headroom;
    if (exhausted() && !(allocate(reserve_) && allocate(headroom)))
        release_reserve();
}

}  // namespace sluice::node::detail
