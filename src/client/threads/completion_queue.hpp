// Answers on their way to the user's side: gathered, and run one after the other on one executor.
#pragma once

#include "client/threads/handler_pool.hpp"
#include "client/threads/handover_list.hpp"

#include <sluice/client/detail/reply.hpp>

#include <boost/asio/post.hpp>

#include <memory>
#include <mutex>
#include <tuple>
#include <utility>

namespace sluice::client::detail {

using owned_reply = std::unique_ptr<reply_base, reply_deleter>;

inline void prefetch_target(owned_reply const& r) noexcept
{
    prefetch(r.get(), reply_base::handed_size);
}

/// One wake-up of the executor runs all that has gathered. Thread-safe, except defer() and flush().
class completion_queue : public std::enable_shared_from_this<completion_queue> {
public:
    completion_queue(executor ex, exception_sink sink)
        : executor_{std::move(ex)}, sink_{std::move(sink)}
    {
    }

    executor const& get_executor() const noexcept { return executor_; }

    /// Any thread.
    void push(owned_reply r);

    /// Strand: keeps it until flush(). @returns true if it is the first since.
    bool defer(owned_reply r);
    /// @param may_run_here no turn and no call is in progress on this thread
    void flush(bool may_run_here = false);

    /// Hands an answer over from any thread but the strand.
    void complete(owned_reply r)
    {
        if (r->batched())
            push(std::move(r));
        else
            r.release()->deliver();
    }

private:
    void schedule(std::unique_lock<std::mutex> lock, bool may_run_here);
    void limit_spent(bytes& spent) noexcept;
    class runner;
    void run();
    void run_gathered();
    void run_one(reply_base& r);

    executor executor_;
    exception_sink sink_;
    handover_list<owned_reply> deferred_;

    std::mutex mutex_;  // of what follows
    handover_list<owned_reply> gathered_;
    bool scheduled_ = false;
    std::atomic<std::uint64_t> spent_bytes_{0};  // of large payloads since the last batch began
};

/// Users' objects end on no I/O thread: what they hold may call us when it goes, and wait.
/// @param there the library's own, for a user's may be gone by now
template <class... T>
void let_go_at(boost::asio::any_io_executor const& there, T&&... what) noexcept
{
    if (!(static_cast<bool>(what) || ...))
        return;
    try {
        // libc++ copies a small std::function when it is moved. No copy may outlive the post.
        auto held = std::make_unique<std::tuple<T...>>(std::exchange(what, {})...);
        boost::asio::post(there, [held = std::move(held)] {});
    } catch (std::exception const&) {  // no memory, or no thread: then here
    }
}

}  // namespace sluice::client::detail
