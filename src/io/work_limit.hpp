// Limits the work that peers can queue for other threads.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>

namespace sluice::io {

class work_limit {
public:
    explicit work_limit(std::size_t max) : max_{max} {}

    /// One thread takes tickets. They may be released on any thread, and may outlive this object.
    /// @returns null if `max` tickets exist
    std::shared_ptr<void> take()
    {
        if (taken_->load(std::memory_order_relaxed) >= max_)
            return nullptr;
        taken_->fetch_add(1, std::memory_order_relaxed);
        return {taken_.get(),
                [taken = taken_](void*) { taken->fetch_sub(1, std::memory_order_relaxed); }};
    }

private:
    std::size_t max_;
    std::shared_ptr<std::atomic<std::size_t>> taken_ =
        std::make_shared<std::atomic<std::size_t>>(0);
};

}  // namespace sluice::io
