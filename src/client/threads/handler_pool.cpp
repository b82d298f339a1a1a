// The pool's threads, and the one that watches whether they are blocked.
#include "client/threads/handler_pool.hpp"

#include "net/platform/thread_instance.hpp"

#include <sluice/client/detail/reply.hpp>
#include <sluice/net/detail/thread.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <mutex>
#include <thread>

namespace sluice::client::detail {
namespace {

using namespace std::chrono_literals;
constexpr auto blocked_after = 5ms;
constexpr auto idle_max = 10s;

thread_local pool_state const* worker_of = nullptr;

}  // namespace

/// Outlives the pool while one of its threads, perhaps the one that destroys the pool, is still at
/// work.
struct pool_state : std::enable_shared_from_this<pool_state> {
    pool_state(unsigned max, exception_sink exceptions)
        : sink{std::move(exceptions)},
          threads_max{std::max(max, 1u)},
          threads_usual{std::min(threads_max, std::max(std::thread::hardware_concurrency(), 2u))}
    {
    }

    void push(std::unique_ptr<pool_task> t)
    {
        std::unique_lock lock{mutex};
        if (stopping)
            return lock.unlock();  // before the task is destroyed
        tasks.push_back(std::move(t));
        ++waiting;
        auto const sleeps = idle >= waiting;
        grow();
        lock.unlock();  // first: who is woken wants it
        if (sleeps)
            work_here.notify_one();
    }

    /// @pre locked
    void grow()
    {
        if (idle >= waiting)
            return;
        if (threads < threads_usual)
            add_thread();
        else if (threads < threads_max)
            watch_from_now_on();
    }

    /// @returns false if the system has no thread or no memory for one
    bool start(void (pool_state::*job)())
    {
        try {
            net::detail::start_thread([self = shared_from_this(), job] {
                ((*self).*job)();
            }).detach();
            return true;
        } catch (std::exception const&) {
            if (starved && !stopping)
                starved();
            return false;
        }
    }

    void add_thread()
    {
        if (start(&pool_state::work))
            ++threads;
    }

    void watch_from_now_on()
    {
        if (std::exchange(watching, true)) {
            if (std::exchange(watcher_sleeps, false))
                watch_here.notify_one();
            return;
        }
        watching = start(&pool_state::watch);
        if (watching)
            ++watchers;
    }

    void work()
    {
        worker_of = this;
        std::unique_lock lock{mutex};
        while (true) {
            ++idle;
            work_here.wait_for(lock, idle_max, [this] { return !tasks.empty() || stopping; });
            --idle;
            if (tasks.empty())
                break;  // stopping, or nothing to do for long
            auto t = std::move(tasks.front());
            tasks.pop_front();
            --waiting;
            ++taken;
            lock.unlock();
            {
                // The task may hold the last executor, and a strand needs its pool longer than
                // that.
                auto const keep = pool.lock();
                try {
                    std::exchange(t, nullptr)->run();
                } catch (...) {
                    (*sink)(std::current_exception());
                }
            }
            lock.lock();
        }
        --threads;
        if (threads == 0 || stopping)
            gone.notify_all();
    }

    void watch()
    {
        std::unique_lock lock{mutex};
        while (!stopping) {
            // Who was called for a task that is gone by then sleeps on, and has to be called again.
            auto const pressed = [this] {
                auto const now = stopping || (waiting > idle && threads < threads_max);
                watcher_sleeps = !now;
                return now;
            };
            auto const called = watch_here.wait_for(lock, idle_max, pressed);
            watcher_sleeps = false;
            if (!called)
                break;
            auto const before = taken;
            watch_here.wait_for(lock, blocked_after, [this] { return stopping; });
            if (!stopping && waiting > idle && taken == before && threads < threads_max)
                add_thread();
        }
        watching = false;
        --watchers;
        gone.notify_all();
    }

    void stop()
    {
        std::unique_lock lock{mutex};
        stopping = true;
        if (!tasks.empty() && threads == 0)
            add_thread();
        if (!tasks.empty()
            && threads == 0) {  // None can be started, so the caller runs what waits.
            ++threads;
            auto const* const before = worker_of;
            lock.unlock();
            work();
            lock.lock();
            worker_of = before;
        }
        work_here.notify_all();
        watch_here.notify_all();
        auto const self = worker_of == this ? 1u : 0u;
        gone.wait(lock, [&] { return threads <= self && watchers == 0; });
        auto dropped = std::exchange(tasks, {});  // if the one thread left is the one that stops
        lock.unlock();
        dropped.clear();
        lock.lock();
        waiting = 0;
    }

    std::weak_ptr<handler_pool> pool;
    std::function<void()> starved;
    exception_sink const sink;
    unsigned const threads_max;
    unsigned const threads_usual;
    std::mutex mutex;
    std::condition_variable work_here;
    std::condition_variable watch_here;
    std::condition_variable gone;
    std::deque<std::unique_ptr<pool_task>> tasks;
    std::uint64_t taken = 0;
    std::size_t waiting = 0;
    unsigned threads = 0;
    unsigned idle = 0;
    unsigned watchers = 0;
    bool watching = false;
    bool watcher_sleeps = false;  // until there are more tasks than threads
    bool stopping = false;
};

handler_pool::handler_pool(unsigned threads_max, exception_sink sink)
    : state_{std::make_shared<pool_state>(threads_max, std::move(sink))}
{
}

std::shared_ptr<handler_pool> handler_pool::make(unsigned threads_max, exception_sink sink,
                                                 std::function<void()> starved)
{
    std::shared_ptr<handler_pool> made{new handler_pool{threads_max, std::move(sink)}};
    never_watch(*made);
    made->state_->pool = made;
    made->state_->starved = std::move(starved);
    return made;
}

handler_pool::~handler_pool()
{
    state_->stop();
    shutdown();
    destroy();
}

void handler_pool::push(std::unique_ptr<pool_task> t) { state_->push(std::move(t)); }

void handler_pool::retry()
{
    std::lock_guard const lock{state_->mutex};
    if (state_->stopping)
        return;
    state_->grow();
    if (state_->waiting > state_->idle + 1)  // The one new thread may block.
        state_->watch_from_now_on();
}

void handler_pool::stop()
{
    state_->stop();
    // What still waits on a strand, because the strand's own handler is who stops the pool, keeps
    // that strand and with it the pool: without this neither would ever go.
    shutdown();
}

unsigned handler_pool::threads() const
{
    std::lock_guard const lock{state_->mutex};
    return state_->threads;
}

namespace {

struct shared_work {
    executor strand;
    boost::asio::any_io_executor tracked;
};

constinit thread_local bool latest_work_gone = false;
struct latest_work : std::weak_ptr<shared_work const> {
    ~latest_work() { latest_work_gone = true; }
};

}  // namespace

/// The pending calls that a thread has made on one strand share one unit of work.
std::shared_ptr<void const> work_on(executor const& handlers)
{
    if (user_executors.load(std::memory_order_relaxed) == 0)
        return nullptr;
    auto* const of_thread = latest_work_gone ? nullptr : platform::thread_instance<latest_work>();
    std::weak_ptr<shared_work const> none;  // for calls from destructors as the thread ends
    auto& latest = of_thread ? *of_thread : none;
    if (auto held = latest.lock(); held && held->strand == handlers)
        return held;
    auto const inner = handlers.get_inner_executor();
    if (inner.target_type() == typeid(handler_pool::executor_type))
        return nullptr;
    auto made = std::make_shared<shared_work const>(shared_work{
        handlers, boost::asio::prefer(inner, boost::asio::execution::outstanding_work.tracked)});
    latest = made;
    return made;
}

}  // namespace sluice::client::detail
