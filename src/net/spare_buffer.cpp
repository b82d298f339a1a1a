// Each thread's spare buffers.
#include "net/spare_buffer.hpp"

#include "net/platform/thread_instance.hpp"

#include <array>
#include <utility>

namespace sluice::net {
namespace {

constexpr std::size_t spare_bytes_max = std::size_t{256} * 1024;

constinit thread_local bool spare_buffers_gone = false;
struct spare_buffers : std::array<std::vector<char>, 3> {
    ~spare_buffers() { spare_buffers_gone = true; }
};

/// Null for calls from destructors as the thread ends.
std::vector<char>* spare_for(buffer_use use) noexcept
{
    auto* const all = spare_buffers_gone ? nullptr : platform::thread_instance<spare_buffers>();
    return all ? &(*all)[std::to_underlying(use)] : nullptr;
}

}  // namespace

std::vector<char> take_spare(buffer_use use) noexcept
{
    auto* const spare = spare_for(use);
    return spare ? std::move(*spare) : std::vector<char>{};
}

void keep_spare(buffer_use use, std::vector<char>& buffer) noexcept
{
    auto given = std::move(buffer);
    auto* const spare = spare_for(use);
    if (spare && given.capacity() > spare->capacity() && given.capacity() <= spare_bytes_max)
        spare->swap(given);
}

}  // namespace sluice::net
