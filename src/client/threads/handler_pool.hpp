// Threads for the users' handlers: few, and more while those are blocked.
#pragma once

#include "net/memory_shortage.hpp"

#include <sluice/net/detail/thread.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/execution.hpp>
#include <boost/asio/execution_context.hpp>
#include <boost/asio/strand.hpp>

#include <atomic>
#include <chrono>
#include <exception>
#include <functional>
#include <memory>
#include <utility>

namespace sluice::net {
class shared_input;
}

namespace sluice::client::detail {

/// Something to run once.
class pool_task {
public:
    virtual ~pool_task() = default;
    virtual void run() = 0;

    unsigned generation = 0;  ///< how many tasks led to this one since the pool began to stop
};

/// Where what handlers throw goes.
using exception_sink = std::shared_ptr<std::function<void(std::exception_ptr)>>;

/// Containers whose handlers run on a user's executor. While there is none, calls skip the work
/// count.
inline std::atomic<unsigned> user_executors{0};

struct pool_state;

/// Begins with no thread. Grows to the number of processors at once, and beyond as pool_growth
/// decides; never beyond `threads_max`: then tasks wait. A thread without work for `idle_max` ends,
/// except the last: the system may refuse a new one.
///
/// Executors keep the pool's memory, so that one which outlives stop() is harmless.
class handler_pool : public boost::asio::execution_context,
                     public std::enable_shared_from_this<handler_pool> {
public:
    /// @param sink gets what a task throws that is not the library's, such as a handler on its
    ///     user's strand over the pool; does not throw
    /// @param starved called under the pool's lock, before stop(), when a thread cannot be started;
    /// arranges a later retry()
    static std::shared_ptr<handler_pool> make(
        unsigned threads_max, exception_sink sink, std::function<void()> starved = {},
        net::detail::signal_mask signals = {},
        std::chrono::milliseconds idle_max = std::chrono::seconds{10});
    ~handler_pool();

    class executor_type;
    executor_type get_executor() noexcept;

    /// Runs the queued tasks and those that they queue in turn, for `generations_max` steps, and
    /// joins the threads. Called on a pool thread, it leaves the rest of this to that thread.
    void stop();
    /// Limits handlers that keep restarting a failed call.
    static constexpr unsigned generations_max = 16;

    /// Calls `post`, which posts to a strand over this pool, unless another thread has called
    /// stop(). That shuts the strands down, which Asio does not allow during a post.
    template <class F>
    void unless_stopped(F post)
    {
        struct leave {
            std::atomic<unsigned>& count;
            ~leave() { --count; }
        };
        ++posting_;
        leave const guard{posting_};
        if (!sealed_ || runs_here())
            post();
    }

    /// From now on an idle thread reads `input`, and so finds its next task without a wake-up.
    /// @pre no task has been posted
    void read_while_idle(std::shared_ptr<net::shared_input> input) noexcept;

    /// The caller runs in `strand` and has posted to it. When the strand queues itself again, at
    /// the end of this task, this thread takes it and no other is woken.
    static void continue_here(boost::asio::strand<boost::asio::any_io_executor> const& strand);

    /// Starts a thread if tasks wait for one.
    void retry();
    /// Starts the first thread now, because the system may refuse it when a task needs it.
    void reserve_thread();

    unsigned threads() const;
    /// Whether the caller runs in a pool where tasks wait because all `threads_max` are busy.
    static bool is_exhausted_here() noexcept;

private:
    handler_pool(unsigned threads_max, exception_sink sink);

    template <class F>
    class task_of final : public pool_task {
    public:
        explicit task_of(F&& f) : function_{std::move(f)} {}
        void run() override { function_(); }

        static void* operator new(std::size_t size)
        {
            return net::detail::retry_allocation([&] { return ::operator new(size); });
        }
        static void operator delete(void* block) noexcept { ::operator delete(block); }

    private:
        F function_;
    };
    friend pool_state;
    void push(std::unique_ptr<pool_task> t);
    bool runs_here() const noexcept;

    std::shared_ptr<pool_state> state_;
    std::atomic<unsigned> posting_{0};
    std::atomic<bool> sealed_{false};
};

class handler_pool::executor_type {
public:
    explicit executor_type(std::shared_ptr<handler_pool> pool) noexcept : pool_{std::move(pool)} {}

    boost::asio::execution_context& query(boost::asio::execution::context_t) const noexcept
    {
        return *pool_;
    }
    static constexpr boost::asio::execution::blocking_t query(
        boost::asio::execution::blocking_t) noexcept
    {
        return boost::asio::execution::blocking.never;
    }
    executor_type require(boost::asio::execution::blocking_t::never_t) const noexcept
    {
        return *this;
    }

    template <class F>
    void execute(F&& f) const
    {
        pool_->push(
            std::make_unique<task_of<std::decay_t<F>>>(std::decay_t<F>{std::forward<F>(f)}));
    }

    friend bool operator==(executor_type const&, executor_type const&) noexcept = default;

private:
    std::shared_ptr<handler_pool> pool_;
};

inline handler_pool::executor_type handler_pool::get_executor() noexcept
{
    return executor_type{shared_from_this()};
}

/// A new strand on the threads of `sibling`, or `sibling` itself if its pool has stopped. A strand
/// that is made after the stop would keep its handlers forever, and they would keep the pool.
boost::asio::strand<boost::asio::any_io_executor> make_sibling_strand(
    boost::asio::strand<boost::asio::any_io_executor> const& sibling);

}  // namespace sluice::client::detail
