// A mutex for the few instructions that pass a message between threads.
#pragma once

#include "net/platform/futex.hpp"

#include <atomic>
#include <cstdint>

namespace sluice::client::detail {

/// Without contention, locking and unlocking are one inline instruction each. std::mutex takes
/// about sixty for the pair. Use it only for a lock that every message takes: in the mailbox and
/// the inbox it saves a receiver 7 % of its instructions. It does not spin.
class short_mutex {
public:
    void lock() noexcept
    {
        if (!try_lock()) [[unlikely]]
            wait();
    }
    void unlock() noexcept
    {
        platform::futex const waiters{state_};  // the next owner may destroy the mutex
        if (state_.exchange(unlocked, std::memory_order_release) == contended) [[unlikely]]
            waiters.wake();
    }

private:
    static constexpr std::uint32_t unlocked = 0;
    static constexpr std::uint32_t locked = 1;
    static constexpr std::uint32_t contended = 2;

    bool try_lock() noexcept
    {
        auto expected = unlocked;
        return state_.compare_exchange_strong(expected, locked, std::memory_order_acquire,
                                              std::memory_order_relaxed);
    }
    [[gnu::noinline]] void wait() noexcept
    {
        while (state_.exchange(contended, std::memory_order_acquire) != unlocked)
            platform::futex::wait(state_, contended);
    }

    std::atomic<std::uint32_t> state_{unlocked};
};

}  // namespace sluice::client::detail
