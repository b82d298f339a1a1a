// Default limits that follow the memory of the process.
#include "node/memory.hpp"

#include "io/memory_limit.hpp"

#include <algorithm>

namespace sluice::node::detail {
namespace {

constexpr std::size_t reserve_block_bytes = 1U << 20;
constexpr std::uint64_t typical_endpoint_bytes = 4'096;

template <class T>
T fitted(T configured, T by_default, std::size_t share) noexcept
{
    return configured == by_default ? std::min<T>(configured, share) : configured;
}

}  // namespace

memory_budget::memory_budget(node_options& options) : process_limit_{io::process_memory_limit()}
{
    node_options const defaults;
    options.stored_max = fitted(options.stored_max, defaults.stored_max, process_limit_ / 2);
    options.buffered_max = fitted(options.buffered_max, defaults.buffered_max, process_limit_ / 8);
    metadata_max_ = fitted(options.metadata_max, defaults.metadata_max, process_limit_ / 8);
    // Whoever has allowed more sessions or links must be able to use them.
    if (options.connection_metadata_max == defaults.connection_metadata_max) {
        auto const endpoints = std::uint64_t{options.channel_max} + options.links_max;
        options.connection_metadata_max = static_cast<std::size_t>(
            std::max<std::uint64_t>(defaults.connection_metadata_max,
                                    std::min(endpoints * typical_endpoint_bytes, metadata_max_)));
    }
    if (!allocate(reserve_))
        throw std::bad_alloc{};
}

/// Below the default stored_max, so that one full queue leaves room for others.
std::uint64_t memory_budget::bytes_max(queue_options const& options) const noexcept
{
    return fitted(options.bytes_max, queue_options{}.bytes_max, process_limit_ / 8 * 3);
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
