// Messages that have reached a dispatcher, and that its core has not taken in yet.
#pragma once

#include <atomic>
#include <mutex>
#include <utility>
#include <vector>

namespace sluice::dispatch::detail {

/// Items are added one by one and taken by the batch. The queue has a mutex of its own, so that
/// whoever adds an item does not wait for a thread that works on the previous batch.
///
/// push() is thread-safe. Only one thread at a time may call take_all().
template <class Item>
class arrival_queue {
public:
    /// @throws std::bad_alloc, and then leaves the queue as it was
    void push(Item&& item)
    {
        std::lock_guard const lock{mutex_};
        waiting_.push_back(std::move(item));
        has_waiting_.store(true, std::memory_order_seq_cst);
    }

    /// Calls `take(std::vector<Item>&)` with all items, oldest first, and then destroys them. The
    /// mutex is not held meanwhile, and what is added during the call goes into the next batch.
    /// @returns false, without locking or calling `take`, if the queue is empty
    template <class Take>
    bool take_all(Take take)
    {
        if (!has_waiting_.load(std::memory_order_seq_cst))
            return false;
        {
            std::lock_guard const lock{mutex_};
            batch_.swap(waiting_);
            has_waiting_.store(false, std::memory_order_seq_cst);
        }
        take(batch_);
        batch_.clear();
        return true;
    }

private:
    /// Guards waiting_. No other mutex is taken while it is held.
    std::mutex mutex_;
    /// The items that were added since the latest take_all().
    std::vector<Item> waiting_;
    /// Whether waiting_ has an item. It is sequentially consistent, so that a thread that says it
    /// sleeps and then looks here cannot miss one that adds an item and then looks for a sleeper.
    std::atomic<bool> has_waiting_{false};
    /// The items that take_all() is handing over. It is a member to keep its storage.
    std::vector<Item> batch_;
};

}  // namespace sluice::dispatch::detail
