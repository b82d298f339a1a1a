// The interface between channel<T> and the server that stores channels.
#pragma once

#include "channel/port_core.hpp"
#include "io/io_thread.hpp"

#include <boost/asio/steady_timer.hpp>

#include <memory>
#include <mutex>

namespace sluice::channels::detail {

/// A back end carries out the requests of docs/internals/channel-protocol.md and passes the replies
/// to its port_core. Call order, backpressure, timeouts and cancellation are thus the same on every
/// back end. The implementations are `port` (a node) and the Redis component.
///
/// Thread-safe. No user code runs under its lock.
class backend {
public:
    virtual ~backend() = default;
    virtual client::executor get_executor() const = 0;
    /// Closes the underlying connection and waits until it is closed.
    virtual void close() = 0;
    /// Writes a warning to the container's log.
    virtual void warn(std::string_view text) const noexcept = 0;

    /// Completes a call on its handler's executor. Calls that finish together share one wake-up.
    void complete(raw_reply r) { client::detail::complete_reply(*completions_, *r.release()); }

    operation_id next_id()
    {
        std::lock_guard const lock{mutex_};
        return core_.next_id();
    }

    /// Calls `f(core, now)` under the lock, then sends new requests and completes finished calls.
    template <class F>
    auto with(F f)
    {
        std::unique_lock lock{mutex_};
        if constexpr (std::is_void_v<decltype(f(core_, time_point{}))>) {
            f(core_, std::chrono::steady_clock::now());
            leave(std::move(lock));
        } else {
            auto out = f(core_, std::chrono::steady_clock::now());
            leave(std::move(lock));
            return out;
        }
    }

protected:
    /// @param io runs the timer
    backend(std::shared_ptr<io::io_thread> io,
            std::shared_ptr<client::detail::completion_queue> completions, port_settings settings);

    /// Sends encoded requests in order. Called under the lock, so it must not block.
    virtual void transmit(std::vector<bytes> requests) = 0;
    /// Called after transmit(), without the lock. A thread that is woken under the lock may preempt
    /// its holder, only to wait for it.
    virtual void after_transmit() {}
    virtual std::weak_ptr<backend> weak_self() = 0;
    /// A deadline has come. It runs on the I/O thread, so it must not block.
    virtual void on_time();
    /// When the implementation itself next needs on_time(). Called under the lock.
    virtual time_point own_deadline() const noexcept { return never; }

    /// Sends new requests, releases the lock and completes finished calls.
    void leave(std::unique_lock<std::mutex> lock);

    std::shared_ptr<io::io_thread> const io_;  // outlives the timers
    std::mutex mutex_;  // guards core_, the timer and the state of the implementation
    port_core core_;

private:
    void set_timer();

    std::shared_ptr<client::detail::completion_queue> const completions_;
    boost::asio::steady_timer timer_{io_->executor()};
    time_point armed_ = never;
};

}  // namespace sluice::channels::detail
