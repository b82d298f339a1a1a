// Decides whether asynchronous sends come one at a time, so that their caller should write them.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>

namespace sluice::client::detail {

/// A caller's own write saves a wake-up, but gives up batching, and hides whether other sends
/// would have joined. So callers get an allowance, and the send after it goes through the mailbox
/// as a probe. The allowance doubles while probes arrive alone, and the first batch ends it.
///
/// allowed() and suspend() are for any thread, and the rest for the one that has the turn.
class lone_sends {
public:
    static constexpr unsigned allowance_max = 255;

    bool allowed() const noexcept { return left_.load(std::memory_order_relaxed) > 0; }
    /// Sends the next one through the mailbox.
    void suspend() noexcept
    {
        if (allowed())
            left_.store(0, std::memory_order_relaxed);
    }
    /// @returns false if the allowance is used up
    bool take() noexcept
    {
        auto const left = left_.load(std::memory_order_relaxed);
        if (left > 0)
            left_.store(left - 1, std::memory_order_relaxed);
        return left > 0;
    }

    /// @param sends how many the turn took from the mailbox
    void on_turn(std::size_t sends) noexcept
    {
        if (sends == 0 || (sends > 1 && allowance_ == 0))
            return;  // without a store: callers read this cache line for every send
        allowance_ = sends == 1 ? std::min(2 * allowance_ + 1, allowance_max) : 0;
        left_.store(allowance_, std::memory_order_relaxed);
    }

private:
    /// How many more sends their callers may write. take() lowers it, and on_turn() renews it.
    std::atomic<unsigned> left_{0};
    /// What left_ was last renewed to: 1, 3, 7 and so on while probes arrive alone; 0 after a
    /// batch.
    unsigned allowance_ = 0;
};

}  // namespace sluice::client::detail
