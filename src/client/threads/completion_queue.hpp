// Answers on their way to the user's side: gathered, and run one after the other on one executor.
#pragma once

#include "client/threads/gate.hpp"
#include "client/threads/handler_pool.hpp"
#include "client/threads/handover_list.hpp"

#include <sluice/client/detail/reply.hpp>

#include <boost/asio/post.hpp>

#include <memory>
#include <mutex>
#include <tuple>
#include <utility>

namespace sluice::client::detail {

template <class T>
class notice_channel;

using owned_reply = std::unique_ptr<reply_base, reply_deleter>;

inline void prefetch_target(owned_reply const& r) noexcept
{
    prefetch<reply_base::handed_size>(r.get());
}

/// One wake-up of the executor runs all that has gathered. Thread-safe, except defer() and flush().
class completion_queue : public std::enable_shared_from_this<completion_queue> {
public:
    /// @param parent the gate of the object that contains this queue's owner
    /// @param pool what `ex` runs on; null for an executor of the application's
    completion_queue(executor ex, exception_sink sink, std::shared_ptr<gate> parent = nullptr,
                     std::shared_ptr<handler_pool> pool = nullptr)
        : executor_{std::move(ex)},
          sink_{std::move(sink)},
          gate_{std::make_shared<gate>(std::move(parent))},
          pool_{std::move(pool)}
    {
    }

    executor const& get_executor() const noexcept { return executor_; }
    /// The gate of the session, connection or listener that owns this queue.
    std::shared_ptr<gate> const& handlers() const noexcept { return gate_; }

    /// For a handler that may wait long for its first call.
    void reserve_thread() const
    {
        if (pool_)
            pool_->reserve_thread();
    }

    /// Runs `f` on the executor. It is destroyed instead if the container is gone.
    template <class F>
    void post(F&& f) const
    {
        auto const now = [&] { net::detail::post_with_retries(executor_, std::forward<F>(f)); };
        pool_ ? pool_->unless_stopped(now) : now();
    }
    /// Runs the handler of a peer's request, unless the gate is closed by then.
    template <class F>
    void post_request(F f) const
    {
        post([of = gate_, sink = sink_, f = std::move(f)]() mutable {
            gate::entry const running{*of};
            if (!of->is_closed())
                call(f, sink);
        });
    }
    /// Runs a handler that reports an event or an end. A close waits for it.
    template <class F>
    void post_report(F f) const
    {
        post([of = gate_, sink = sink_, queued = gate::expect_report(gate_),
              f = std::move(f)]() mutable {
            gate::entry const running{*of};
            queued.reset();
            call(f, sink);
        });
    }
    /// Destroys an object of the application's where its handlers run.
    void let_go(std::shared_ptr<void> held) const noexcept;

    /// Any thread.
    void push(owned_reply r);

    /// Strand: keeps it until flush(). @returns true if it is the first since.
    bool defer(owned_reply r);
    /// As defer(). `followed` is set if the next reply before the flush is deferred in this way
    /// too.
    bool defer_in_group(owned_reply r, bool& followed);
    void flush();
    /// As flush(), but may run the handlers here. @pre no turn or call is running on this thread
    /// @param turn_lock keeps other threads from defer(), and is released before any handler runs
    void flush_here(std::unique_lock<std::mutex> turn_lock);

    /// Hands an answer over from any thread but the strand.
    void complete(owned_reply r)
    {
        if (r->batched())
            push(std::move(r));
        else
            r.release()->deliver();
    }

private:
    template <class F>
    static void call(F& f, exception_sink const& sink)
    {
        try {
            f();
        } catch (...) {
            (*sink)(std::current_exception());
        }
    }
    void schedule(std::unique_lock<std::mutex> lock, bool may_run_here);
    void limit_spent(bytes& spent) noexcept;
    class runner;
    void run();
    bool run_gathered();
    void rethrow_later(handover_list<owned_reply>& rest);

    executor executor_;
    exception_sink sink_;
    std::shared_ptr<gate> const gate_;
    std::shared_ptr<handler_pool> const pool_;
    handover_list<owned_reply> deferred_;
    bool* last_followed_ = nullptr;  // of the last of them, if it is in a group

    std::mutex mutex_;  // of what follows
    handover_list<owned_reply> gathered_;
    bool scheduled_ = false;
    std::atomic<std::uint64_t> spent_bytes_{0};  // of large payloads since the last batch began
};

/// The notification of an end, for whoever asks after it.
std::shared_ptr<notice_channel<failure_ptr>> ended_channel(std::shared_ptr<completion_queue> queue,
                                                           failure_ptr const& why);

/// Users' objects end on no I/O thread: what they hold may call us when it goes, and wait.
/// @param there the library's own, for a user's may be gone by now
template <class... T>
void let_go_at(boost::asio::any_io_executor const& there, T&&... what) noexcept
{
    if (!(static_cast<bool>(what) || ...))
        return;
    try {
        auto held = std::make_unique<std::tuple<T...>>(std::exchange(what, {})...);
        boost::asio::post(there, [held = std::move(held)] {});
    } catch (std::exception const&) {  // no memory, or no thread: then here
    }
}

}  // namespace sluice::client::detail
