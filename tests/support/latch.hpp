// A latch for tests. Where there is no futex, as with MinGW, the std::latch of libstdc++ 12 checks
// its count before it takes its mutex, and so can miss the wake-up.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <mutex>

namespace sluice::test {

class latch {
public:
    explicit latch(std::ptrdiff_t count) : count_{count} {}

    void count_down()
    {
        std::lock_guard const lock{mutex_};
        --count_;
        changed_.notify_all();
    }
    void wait() const
    {
        std::unique_lock lock{mutex_};
        changed_.wait(lock, [this] { return count_ <= 0; });
    }
    void arrive_and_wait()
    {
        count_down();
        wait();
    }

private:
    mutable std::mutex mutex_;
    mutable std::condition_variable changed_;
    std::ptrdiff_t count_;
};

}  // namespace sluice::test
