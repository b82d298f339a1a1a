// A mutex for the few instructions that pass a message between threads.
#pragma once

#include <sluice/client/detail/waitable.hpp>

#include <atomic>
#include <cstdint>

namespace sluice::client::detail {

/// Without contention, locking and unlocking are one inline instruction each. std::mutex takes
/// about sixty for the pair, and a round trip needs sixteen pairs.
class short_mutex {
public:
    void lock() noexcept
    {
        if (auto expected = unlocked;
            !state_.compare_exchange_strong(expected, locked, std::memory_order_acquire,
                                            std::memory_order_relaxed)) [[unlikely]]
            wait();
    }
    void unlock() noexcept
    {
        // Sequentially consistent, or notify_one() could look for waiters before the store.
        if (state_.exchange(unlocked, std::memory_order_seq_cst) == contended) [[unlikely]]
            notify();
    }

private:
    static constexpr std::int32_t unlocked = 0;
    static constexpr std::int32_t locked = 1;
    static constexpr std::int32_t contended = 2;

    [[gnu::noinline]] void wait() noexcept
    {
        while (state_.exchange(contended, std::memory_order_acquire) != unlocked)
            state_.wait(contended, std::memory_order_relaxed);
    }
    /// Uses only the address: another thread may have destroyed the mutex by now.
    [[gnu::noinline]] void notify() noexcept { state_.notify_one(); }

    waitable<std::int32_t> state_{unlocked};
};

}  // namespace sluice::client::detail
