// Runs the message handlers of one session.
#pragma once

#include "client/state/handler_order.hpp"
#include "client/threads/completion_queue.hpp"

#include <chrono>

namespace sluice::client::detail {

struct handler_lane;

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

/// Carries out a handler_order. It runs only in the completion_queue of its session or lane, and
/// needs no lock. While links have deliveries left, it is itself in that queue.
class session_handlers final : public reply_base {
public:
    /// A receiver's part. It goes through the queue when the receiver gets work for its handler.
    class entry final : public reply_base, public handler_order::link {
    public:
        entry() noexcept : reply_base{true} {}
        /// Keeps `receiver` alive until its inbox is empty. @pre it has no work yet
        /// @param lane whose queue it is for; null for the session's
        owned_reply for_queue(std::shared_ptr<receiver_core> receiver,
                              std::shared_ptr<handler_lane> lane) noexcept;
        /// Where it runs, while it has work.
        handler_lane const* lane() const noexcept { return runs_in_; }
        void run() override;
        void deliver() noexcept override {}
        void discard() noexcept override;

        bool followed = false;  ///< by another entry, with which it shares the first slice

    private:
        friend session_handlers;
        std::shared_ptr<receiver_core> receiver_;
        std::shared_ptr<handler_lane> queued_in_;
        handler_lane const* runs_in_ = nullptr;
    };

    session_handlers() noexcept : reply_base{true} {}

    void run() override;
    void deliver() noexcept override {}
    void discard() noexcept override;

private:
    /// It shares the ownership of the session or lane.
    using self_ptr = std::shared_ptr<session_handlers>;

    void run_slice(self_ptr const& self);
    void run_link(handler_order::choice const& chosen, handler_slice& slice);
    void end_slice(self_ptr const& self, bool out_of_time);

    handler_order order_;
    completion_queue* queue_ = nullptr;
    self_ptr queued_;  // set while this is in the queue
};

/// Runs the library's own message handlers apart from the session's. A handler of the session, or
/// the application's loop, can then block in a call that needs a message.
struct handler_lane {
    explicit handler_lane(std::shared_ptr<completion_queue> own) noexcept : queue{std::move(own)} {}

    std::shared_ptr<completion_queue> const queue;
    session_handlers handlers;
};

}  // namespace sluice::client::detail
