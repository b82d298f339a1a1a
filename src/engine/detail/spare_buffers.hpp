// Large buffers that are kept between deliveries, because fresh memory costs a page fault per page.
#pragma once

#include <sluice/codec/types.hpp>

namespace sluice::engine::detail {

/// Holds empty buffers by size class. A buffer that is handed out for a size that is only a guess
/// is a loan: it counts towards the limit until its user has shown how much it needs.
class spare_buffers {
public:
    explicit spare_buffers(std::size_t bytes_max) noexcept : bytes_max_{bytes_max} {}

    /// A buffer with a capacity from `size` to `capacity_max`, or one without capacity.
    bytes take(std::size_t size, std::size_t capacity_max) noexcept;
    /// A spare or new buffer with room for `size` bytes, or none if that would exceed the limit.
    bytes lend(std::size_t size);
    /// @returns whether `buffer` was a loan
    bool end_loan(bytes const& buffer) noexcept;
    /// Keeps `buffer`, or frees it if it is small or exceeds the limit.
    void give(bytes buffer) noexcept;

    /// Frees the buffers that have not been used since the previous call.
    void free_unused() noexcept;
    void free_all() noexcept;
    /// Whether `buffer` was lent before the previous call of free_unused().
    bool is_overdue(bytes const& buffer) const noexcept;
    /// Whether free_unused() has anything left to do.
    bool awaits_freeing() const noexcept;

    /// The capacity of spare and lent buffers.
    std::size_t size() const noexcept { return spare_ + lent_; }

private:
    struct size_class {
        std::vector<bytes> buffers_;  // the most recently used is last
        std::size_t unused_ = 0;      // at the front
    };
    struct loan {
        std::byte const* data = nullptr;  // null: the entry is free
        std::size_t capacity = 0;
        unsigned age = 0;  // calls of free_unused()
    };
    static constexpr unsigned overdue_age = 2;

    bytes pop(size_class& from) noexcept;
    bool make_room(std::size_t size) noexcept;

    /// The limit for spare_ and lent_ together, in bytes.
    std::size_t bytes_max_;
    /// The capacity of all buffers in classes_, in bytes. It grows with give(), and falls when a
    /// buffer is handed out or freed.
    std::size_t spare_ = 0;
    /// The capacity of the buffers in loans_, in bytes, from lend() until end_loan().
    std::size_t lent_ = 0;
    /// The spare buffers by capacity, with four classes for each doubling.
    std::vector<size_class> classes_;
    /// The buffers that are lent. While every entry is in use, lend() refuses.
    std::array<loan, 16> loans_{};
};

}  // namespace sluice::engine::detail
