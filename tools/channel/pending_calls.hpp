// Calls on a channel that one thread has started, and whose results it takes in order.
#pragma once

#include <sluice/channel/channel.hpp>

#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <string>

namespace sluice::tools {

struct call_result {
    std::error_code code;
    channels::detail::came what = channels::detail::came::nothing;
    std::string text;  ///< of a failure
};

/// Unlike a future for each call, it wakes its thread once for many results. Not thread-safe.
class pending_calls {
public:
    pending_calls() = default;
    /// Cancels the calls, and waits for them.
    ~pending_calls();
    pending_calls(pending_calls const&) = delete;
    pending_calls& operator=(pending_calls const&) = delete;

    /// The reply to pass to a call.
    channels::detail::raw_reply add();
    std::size_t size() const noexcept { return calls_.size(); }
    /// Waits for the result of one call; the oldest is 0. @returns whether it has come
    bool wait_for(std::size_t index, std::chrono::milliseconds patience);
    /// The result of the oldest call, if it has come.
    std::optional<call_result> take();
    /// The newest first, so that a server performs no call after it has withdrawn an older one.
    void cancel_all() noexcept;

private:
    class call final : public client::detail::reply<channels::detail::raw_answer> {
    public:
        explicit call(pending_calls& owner) noexcept : reply{false}, owner_{owner} {}

        void run() override { deliver(); }
        void deliver() noexcept override;
        void discard() noexcept override;
        bool cancellable() const noexcept override { return true; }
        void connect(std::shared_ptr<client::detail::canceller> what) override
        {
            canceller_ = std::move(what);
        }

    private:
        friend class pending_calls;

        pending_calls& owner_;
        std::shared_ptr<client::detail::canceller> canceller_;
        bool is_done_ = false;
        bool is_awaited_ = false;
    };

    std::mutex mutex_;  // of each call's is_done_ and is_awaited_
    std::condition_variable done_;
    std::deque<call> calls_;
};

}  // namespace sluice::tools
