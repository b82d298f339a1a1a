// Bytes of a streamed delivery that its reader can take without a turn.
#pragma once

#include <sluice/codec/types.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <span>
#include <utility>

namespace sluice::client::detail {

/// They precede those that the engine has. It serves one delivery at a time, which is named by its
/// key in the ledger. Thread-safe.
class read_ahead {
public:
    /// Calls `append(bytes&)`, unless unread bytes are left.
    template <class Append>
    void fill(std::uint64_t delivery, Append append)
    {
        std::lock_guard const lock{mutex_};
        if (position_ < held_.size())
            return;
        delivery_ = delivery;
        position_ = 0;
        held_.clear();
        append(held_);
    }
    bool has(std::uint64_t delivery) const
    {
        std::lock_guard const lock{mutex_};
        return !unread(delivery).empty();
    }
    std::size_t read(std::uint64_t delivery, std::span<std::byte> into)
    {
        std::lock_guard const lock{mutex_};
        auto const from = unread(delivery);
        auto const size = std::min(from.size(), into.size());
        std::copy_n(from.data(), size, into.data());
        position_ += size;
        return size;
    }
    /// Frees the buffer if that delivery has it. @returns the bytes that it has not read
    bytes take(std::uint64_t delivery)
    {
        std::lock_guard const lock{mutex_};
        if (delivery != delivery_)
            return {};
        auto const read = static_cast<std::ptrdiff_t>(std::exchange(position_, 0));
        held_.erase(held_.begin(), held_.begin() + read);
        return std::exchange(held_, {});
    }

private:
    bytes_view unread(std::uint64_t delivery) const noexcept
    {
        return delivery == delivery_ ? bytes_view{held_}.subspan(position_) : bytes_view{};
    }

    mutable std::mutex mutex_;  // guards the members below
    bytes held_;
    std::size_t position_ = 0;
    std::uint64_t delivery_ = 0;
};

}  // namespace sluice::client::detail
