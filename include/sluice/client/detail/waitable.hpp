// An atomic whose waits and notifications work on every platform.
#pragma once

#include <atomic>

// Without futexes, as with MinGW, libstdc++ 12 checks the value before it takes its lock, and so
// loses wake-ups.
#if defined(__GLIBCXX__) && !defined(__linux__)

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <mutex>

namespace sluice::client::detail {

template <class T>
class waitable : public std::atomic<T> {
public:
    using std::atomic<T>::atomic;

    void wait(T old, std::memory_order order) const noexcept
    {
        auto& shared = waiters_at(this);
        std::unique_lock lock{shared.mutex};
        shared.changed.wait(lock, [&] { return this->load(order) != old; });
    }
    /// Uses only the address, because a waiter may have destroyed the object.
    void notify_one() noexcept { notify_all(); }
    void notify_all() noexcept
    {
        auto& shared = waiters_at(this);
        std::lock_guard const lock{shared.mutex};
        shared.changed.notify_all();
    }

private:
    struct waiters {
        std::mutex mutex;
        std::condition_variable changed;
    };

    static waiters& waiters_at(void const* address)
    {
        constexpr std::size_t count = 61;             // prime, because stacks are aligned alike
        static auto* const all = new waiters[count];  // threads may still wait at exit
        return all[reinterpret_cast<std::uintptr_t>(address) % count];
    }
};

}  // namespace sluice::client::detail

#else

namespace sluice::client::detail {

template <class T>
using waitable = std::atomic<T>;

}  // namespace sluice::client::detail

#endif
