// Requests for credit and flows, which bypass the mailbox.
#pragma once

#include "client/state/credit_ledger.hpp"

#include <atomic>
#include <cstdint>

namespace sluice::client::detail {

/// A request for credit or a flow, kept inside the object that it is for: merged while it waits, so
/// that no memory is needed. Taken on the strand, also in the middle of writing a transfer.
class flow_request {
public:
    flow_request* next_flow = nullptr;

    /// The low 32 bits of a request are a value, what it means stands above.
    enum what : std::uint64_t {
        none = 0,
        add = 1ull << 32,     // that much credit more
        set = 2ull << 32,     // exactly that credit
        window = 3ull << 32,  // the automatic window
        mode_mask = 3ull << 32,
        flow = 1ull << 34,  // a flow is wanted
        echo = 1ull << 35,  // with echo
    };
    static credit_order order_of(std::uint64_t word) noexcept
    {
        return {static_cast<credit_order::kind>((word & mode_mask) >> 32),
                static_cast<std::uint32_t>(word)};
    }

    /// Any thread. @returns true if this has to be pushed.
    bool merge(std::uint64_t what) noexcept
    {
        auto word = word_.load(std::memory_order_relaxed);
        while (!word_.compare_exchange_weak(word, merged(word, what), std::memory_order_acq_rel,
                                            std::memory_order_relaxed)) {}
        return !queued_.exchange(true, std::memory_order_acq_rel);
    }
    /// Strand: what take() gave goes back below what has come since. @returns as merge()
    bool put_back(std::uint64_t what) noexcept
    {
        auto word = word_.load(std::memory_order_relaxed);
        while (!word_.compare_exchange_weak(word, merged(what, word), std::memory_order_acq_rel,
                                            std::memory_order_relaxed)) {}
        return !queued_.exchange(true, std::memory_order_acq_rel);
    }
    /// Strand, after it was taken off the stack.
    std::uint64_t take() noexcept
    {
        queued_.store(false, std::memory_order_seq_cst);
        return word_.exchange(0, std::memory_order_seq_cst);
    }

    virtual void apply(std::uint64_t what) = 0;

protected:
    ~flow_request() = default;

private:
    static std::uint64_t merged(std::uint64_t earlier, std::uint64_t later) noexcept
    {
        auto const both = order_of(earlier).then(order_of(later));
        return ((earlier | later) & (flow | echo)) | static_cast<std::uint64_t>(both.what) << 32
               | both.value;
    }

    std::atomic<std::uint64_t> word_{0};
    std::atomic<bool> queued_{false};
};

class flow_stack {
public:
    void push(flow_request& r) noexcept
    {
        auto* head = head_.load(std::memory_order_relaxed);
        do r.next_flow = head;
        while (!head_.compare_exchange_weak(head, &r, std::memory_order_seq_cst,
                                            std::memory_order_relaxed));
    }
    bool empty() const noexcept { return head_.load(std::memory_order_seq_cst) == nullptr; }
    /// Strand.
    void apply_all()
    {
        apply_if([] { return true; });
    }
    /// Strand. Those for which `may` is true once they are taken; the others stay.
    template <class F>
    void apply_if(F may)
    {
        if (empty())
            return;
        auto* r = head_.exchange(nullptr, std::memory_order_seq_cst);
        while (r) {
            auto* const next = r->next_flow;  // read first: once taken, it may be pushed again
            auto const what = r->take();
            if (may())
                r->apply(what);
            else if (r->put_back(what))
                push(*r);
            r = next;
        }
    }

private:
    std::atomic<flow_request*> head_{nullptr};
};

}  // namespace sluice::client::detail
