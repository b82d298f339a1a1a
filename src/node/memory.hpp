// The node's memory accounts, and its reserve for when an allocation fails.
#pragma once

#include <sluice/node/options.hpp>

#include <array>
#include <memory>
#include <new>
#include <utility>

namespace sluice::node::detail {

/// What a message counts in stored_max besides its own bytes, in each queue.
inline constexpr std::uint64_t stored_overhead = 256;

/// Counts bytes in an account for as long as it lives.
class memory_charge {
public:
    memory_charge() noexcept = default;
    memory_charge(std::uint64_t& account, std::size_t size) noexcept
        : account_{&account}, size_{size}
    {
        account += size;
    }
    memory_charge(memory_charge&& other) noexcept
        : account_{std::exchange(other.account_, nullptr)}, size_{std::exchange(other.size_, 0)}
    {
    }
    memory_charge& operator=(memory_charge&& other) noexcept
    {
        std::swap(account_, other.account_);
        std::swap(size_, other.size_);
        return *this;
    }
    ~memory_charge()
    {
        if (account_)
            *account_ -= size_;
    }

    std::size_t size() const noexcept { return size_; }

private:
    std::uint64_t* account_ = nullptr;
    std::size_t size_ = 0;
};

/// How much of node_options::metadata_max a use may fill, in quarters. Addresses have an account of
/// their own. Connections share the other, whose last quarter is kept for small ones.
enum class metadata_use : std::uint8_t {
    addresses = 1,
    large_connection = 2,
    small_connection = 3
};

/// Used on the node's thread. Outlives every charge.
class memory_budget {
public:
    /// Limits that `options` leave unset are chosen to fit the process.
    explicit memory_budget(node_options const& options);

    std::uint64_t stored_max() const noexcept { return stored_max_; }
    std::size_t buffered_max() const noexcept { return buffered_max_; }
    std::size_t connection_metadata_max() const noexcept { return connection_metadata_max_; }

    memory_charge charge_message(std::size_t size) noexcept { return {messages_, size}; }
    memory_charge charge_metadata(std::size_t size) noexcept { return {metadata_, size}; }
    memory_charge charge_address(std::size_t size) noexcept { return {addresses_, size}; }
    std::uint64_t message_bytes() const noexcept { return messages_; }
    bool has_room(metadata_use use) const noexcept
    {
        return (use == metadata_use::addresses ? addresses_ : metadata_)
               <= metadata_max_ / 4 * static_cast<unsigned>(use);
    }
    /// The bytes_max in force for a queue.
    std::uint64_t bytes_max(queue_options const& options) const noexcept;

    /// An allocation has failed. No message is accepted until recover() succeeds.
    bool exhausted() const noexcept { return !reserve_.front(); }
    void release_reserve() noexcept { reserve_ = {}; }
    void recover() noexcept;

    /// For work that would lose a message if it failed. @pre `work` can be repeated after a throw
    template <class F>
    void with_reserve(F const& work)
    {
        try {
            work();
        } catch (std::bad_alloc const&) {
            release_reserve();
            work();
        }
    }

private:
    struct free_block {
        void operator()(void* block) const noexcept { ::operator delete(block); }
    };
    using blocks = std::array<std::unique_ptr<void, free_block>, 8>;  // fit a fragmented heap
    static bool allocate(blocks& all) noexcept;

    std::uint64_t process_limit_;
    std::uint64_t stored_max_;
    std::size_t buffered_max_;
    std::uint64_t metadata_max_;
    std::size_t connection_metadata_max_;
    std::uint64_t messages_ = 0;
    std::uint64_t metadata_ = 0;
    std::uint64_t addresses_ = 0;
    blocks reserve_;  // never written, so not resident
};

}  // namespace sluice::node::detail
