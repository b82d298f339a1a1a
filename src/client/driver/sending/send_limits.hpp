// Backpressure: limits a sender's sends that have no outcome yet.
#pragma once

#include "client/driver/link_core.hpp"
#include "client/threads/outstanding_gauge.hpp"

namespace sluice::client::detail {

/// Enforces sender_options::outstanding_max and outstanding_bytes_max, and serves wait_for_room().
class send_limits {
public:
    enum class excess : std::uint8_t { none, messages, bytes };

    /// Fills in the default of `options.outstanding_bytes_max`.
    send_limits(link_core& link, sender_options& options);

    // ---- any thread

    /// Counts a send in any case. @returns the limit that was reached before it
    [[gnu::always_inline]] excess add(std::size_t size) noexcept
    {
        auto const too_many = !messages_.add(1, unchecked_max_) && exceeds_outstanding_max();
        auto const too_much = !bytes_.add(size, options_.outstanding_bytes_max);
        return too_many ? excess::messages : too_much ? excess::bytes : excess::none;
    }
    void on_failure(std::size_t size) noexcept
    {
        messages_.withdraw(1);
        bytes_.withdraw(size);
    }
    [[gnu::cold]] failure_ptr why_full(excess what) const;
    std::size_t outstanding() const noexcept { return messages_.value(); }
    std::size_t outstanding_bytes() const noexcept { return bytes_.value(); }
    void start_wait_for_room(milliseconds timeout, reply_ptr<> r);

    // ---- strand

    void on_outcome(std::size_t size) noexcept
    {
        messages_.complete(1);
        bytes_.complete(size);
    }
    bool has_waiters() const noexcept { return !waiters_.empty(); }
    void serve_waiters();

private:
    [[gnu::cold]] bool exceeds_outstanding_max() noexcept;
    std::size_t outstanding_memory() const noexcept
    {
        return outstanding_bytes() + outstanding() * record_bytes_;
    }
    bool has_room() const noexcept;

    link_core& link_;
    sender_options const& options_;
    std::size_t unchecked_max_ = options_.outstanding_max;  // sends that need no closer look
    std::size_t record_bytes_ = 0;  // counted for each send, with the default byte limit
    std::atomic<bool> warned_of_memory_{false};
    outstanding_gauge messages_;
    outstanding_gauge bytes_;
    call_list<> waiters_;
};

}  // namespace sluice::client::detail
