// The message handlers that are running, so that a blocking close can wait for them.
#pragma once

#include <array>
#include <condition_variable>
#include <mutex>
#include <thread>

namespace sluice::client::detail {

/// After a close, applications destroy what their handlers refer to.
class running_handlers {
public:
    /// A handler's receiver, session, connection and listener. The last may be null.
    using owners = std::array<void const*, 4>;

    /// Registers a handler that runs on this thread.
    class scope {
    public:
        scope(running_handlers& all, owners const& of) noexcept;
        scope(scope const&) = delete;
        scope& operator=(scope const&) = delete;
        ~scope();

    private:
        friend running_handlers;
        running_handlers& all_;
        owners const owners_;
        std::thread::id const thread_ = std::this_thread::get_id();
        scope* next_ = nullptr;
    };

    /// Waits until no handler of `owner` runs on another thread, for at most a second: a handler
    /// may itself be waiting for the caller.
    void wait_for(void const* owner);

private:
    std::mutex mutex_;  // guards the members below
    scope* first_ = nullptr;
    unsigned waiting_ = 0;
    std::condition_variable_any finished_;
};

}  // namespace sluice::client::detail
