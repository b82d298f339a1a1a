// Sleeping on a 32-bit word and waking by its address.
//
// std::atomic::notify_one() cannot replace this. It needs the object alive, but a waiter may see
// the new value and destroy the object first. With MinGW, libstdc++ 12 also loses wake-ups.
#pragma once

#include <atomic>
#include <cstdint>

#ifdef __linux__
#include <sys/syscall.h>
#include <unistd.h>
#else
#include <condition_variable>
#include <cstddef>
#include <mutex>
#endif

namespace sluice::platform {

/// Refers to a word by address, so that it stays usable after the word has been destroyed. Create
/// it before the store that lets the waiter continue.
class futex {
public:
    explicit futex(std::atomic<std::uint32_t> const& word) noexcept
        : address_{reinterpret_cast<std::uintptr_t>(&word)}
    {
    }

    /// Sleeps if `word` equals `value`. May return without a wake-up.
    static void wait(std::atomic<std::uint32_t> const& word, std::uint32_t value) noexcept
    {
#ifdef __linux__
        ::syscall(SYS_futex, &word, wait_private, value, nullptr);
#else
        auto& shared = futex{word}.bucket();
        std::unique_lock lock{shared.mutex};
        if (word.load() == value)
            shared.changed.wait(lock);
#endif
    }

    /// Wakes at least one of the threads that sleep on the word.
    void wake() const noexcept
    {
#ifdef __linux__
        ::syscall(SYS_futex, address_, wake_private, 1);
#else
        auto& shared = bucket();
        std::lock_guard const lock{shared.mutex};
        shared.changed.notify_all();
#endif
    }

private:
#ifdef __linux__
    // From <linux/futex.h>, which musl systems install separately.
    static constexpr int wait_private = 128;
    static constexpr int wake_private = 129;
#else
    struct waiters {
        std::mutex mutex;
        std::condition_variable changed;
    };

    waiters& bucket() const
    {
        constexpr std::size_t count = 61;             // prime, because stacks are aligned alike
        static auto* const all = new waiters[count];  // threads may still wait at exit
        return all[address_ % count];
    }
#endif

    std::uintptr_t address_;
};

}  // namespace sluice::platform
