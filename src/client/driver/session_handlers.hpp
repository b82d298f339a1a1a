// Runs the message handlers of one session.
#pragma once

#include "client/state/handler_order.hpp"
#include "client/threads/completion_queue.hpp"

#include <chrono>

namespace sluice::client::detail {

/// Limits how long handlers run before the session's other work can run.
class handler_slice {
public:
    /// Counts a handler that has returned.
    void count() noexcept
    {
        constexpr int clock_every = 8;  // Reading it costs as much as a short handler.
        ++count_;
        out_of_time_ = (count_ <= 2 || count_ % clock_every == 0) && clock::now() > until_;
    }
    void end() noexcept { count_ = count_max; }
    bool is_over() const noexcept { return count_ >= count_max || out_of_time_; }
    bool is_out_of_time() const noexcept { return out_of_time_; }

private:
    using clock = std::chrono::steady_clock;
    static constexpr int count_max = 64;

    clock::time_point const until_ = clock::now() + std::chrono::milliseconds{1};
    int count_ = 0;
    bool out_of_time_ = false;
};

/// Carries out a handler_order. It runs only in the session's completion_queue, and needs no lock.
/// While links have deliveries left, it is itself in that queue.
class session_handlers final : public reply_base {
public:
    /// A receiver's part. It goes through the queue when the receiver gets work for its handler.
    class entry final : public reply_base, public handler_order::link {
    public:
        entry() noexcept : reply_base{true} {}
        /// Keeps `receiver` alive until its inbox is empty. @pre it has no work yet
        owned_reply for_queue(std::shared_ptr<receiver_core> receiver) noexcept;
        void run() override;
        void deliver() noexcept override {}
        void discard() noexcept override { receiver_.reset(); }

        bool followed = false;  ///< by another entry, with which it shares the first slice

    private:
        friend session_handlers;
        std::shared_ptr<receiver_core> receiver_;
    };

    session_handlers() noexcept : reply_base{true} {}

    void run() override;
    void deliver() noexcept override {}
    void discard() noexcept override;

private:
    void run_slice(std::shared_ptr<session_core> const& session);
    void run_link(handler_order::choice const& chosen, handler_slice& slice);
    void end_slice(std::shared_ptr<session_core> const& session, bool out_of_time);

    handler_order order_;
    std::shared_ptr<session_core> queued_for_;  // set while this is in the queue
};

}  // namespace sluice::client::detail
