// The pool's threads, and the one that watches whether they are blocked.
#include "client/threads/handler_pool.hpp"

#include "client/state/pool_growth.hpp"
#include "net/platform/thread_instance.hpp"
#include "net/platform/thread_state.hpp"
#include "net/shared_input.hpp"

#include <sluice/client/detail/reply.hpp>
#include <sluice/net/detail/thread.hpp>

#include <boost/intrusive/list.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <list>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

namespace sluice::client::detail {
namespace {

using namespace std::chrono_literals;

/// On the stack of a thread that runs tasks.
struct pool_worker : boost::intrusive::list_base_hook<> {
    platform::thread_id const id = platform::this_thread_id();
    bool is_busy = false;
};

thread_local pool_state const* worker_of = nullptr;
thread_local unsigned running_generation = 0;

/// What a thread runs after its current task; see continue_here().
struct continuation {
    std::optional<executor> strand;
    std::unique_ptr<pool_task> next;
};
thread_local continuation* this_task = nullptr;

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

    enum class stage : std::uint8_t {
        running,
        draining,
        last_thread,  ///< stop() was called in a task, whose thread runs what is left
        stopped,
    };
    using thread_list = std::list<std::thread>;

    void push(std::unique_ptr<pool_task> t)
    {
        std::unique_lock lock{mutex};
        if (now != stage::running) [[unlikely]] {
            t->generation = worker_of == this ? running_generation + 1 : ++pushed_from_outside;
            if (now == stage::stopped || t->generation > handler_pool::generations_max)
                return lock.unlock();  // before the task is destroyed
        }
        if (tasks.empty() && now == stage::running && is_ending_task_here()) {
            this_task->strand.reset();
            this_task->next = std::move(t);
            return;
        }
        net::detail::retry_allocation([&] { tasks.push_back(std::move(t)); });
        ++waiting;
        note_load();
        auto const sleeps = idle >= waiting;
        auto const for_leader = has_leader && waiting == 1;
        grow();
        lock.unlock();  // first: who is woken wants it
        if (for_leader)
            net::shared_input::interrupt(input->bell());
        else if (sleeps)
            work_here.notify_one();
    }

    bool is_ending_task_here() const noexcept
    {
        return worker_of == this && this_task && this_task->strand
               && !this_task->strand->running_in_this_thread();
    }

    /// @pre locked
    void grow()
    {
        if (idle >= waiting || is_over())
            return;
        if (threads < threads_usual)
            add_thread();
        else if (threads < threads_max)
            watch_from_now_on();
    }

    void note_load() noexcept
    {
        exhausted.store(busy + waiting > threads_max && threads >= threads_max,
                        std::memory_order_relaxed);
    }

    bool is_over() const noexcept { return now >= stage::last_thread; }

    /// @returns false if the system has no thread or no memory for one
    bool start(void (pool_state::*job)())
    {
        try {
            thread_list made(1);
            auto run = [self = shared_from_this(), job] {
                ((*self).*job)();
                self->retire();
            };
            made.front() = net::detail::start_thread(std::move(run), signals);
            live.splice(live.end(), made);
            return true;
        } catch (std::exception const&) {
            if (starved && now == stage::running)
                starved();
            return false;
        }
    }

    /// A thread that ends early joins the one that ended before it, and stop() joins the last.
    void retire()
    {
        std::unique_lock lock{mutex};
        auto const own = std::ranges::find(live, std::this_thread::get_id(), &std::thread::get_id);
        if (own == live.end())
            return;
        auto earlier = std::exchange(retired, std::move(*own));
        live.erase(own);
        lock.unlock();
        if (earlier.joinable())
            earlier.join();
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
    }

    /// @pre locked, and there is a task
    void run_next(std::unique_lock<std::mutex>& lock)
    {
        auto t = std::move(tasks.front());
        tasks.pop_front();
        --waiting;
        ++taken;
        caught_up |= waiting <= idle;
        ++busy;
        note_load();
        lock.unlock();
        {
            // The task may hold the last executor, and a strand needs its pool longer than that.
            auto const keep = pool.lock();
            running_generation = t->generation;
            continuation after;
            auto* const outer = std::exchange(this_task, &after);
            for (; t; t = std::move(after.next)) {
                try {
                    std::exchange(t, nullptr)->run();
                    after.strand.reset();
                } catch (...) {
                    after.strand.reset();
                    (*sink)(std::current_exception());
                }
            }
            this_task = outer;
        }
        lock.lock();
        --busy;
        if (now == stage::draining)
            drained.notify_all();
    }

    /// Reads input, unless another thread does. @returns false after idle_max without any
    bool lead(std::unique_lock<std::mutex>& lock)
    {
        if (!tasks.empty() || has_leader)
            return true;
        net::shared_input::leader leader{input.get()};
        auto in_time = true;
        has_leader = leader.leads();
        if (has_leader)
            input->set_attended(true);
        while (in_time && leader.leads() && tasks.empty() && !is_over()) {
            lock.unlock();
            in_time = leader.read(idle_max);
            lock.lock();
        }
        has_leader = false;
        return in_time;
    }

    /// This thread is about to sleep. If no other will come to read, the I/O threads have to.
    void return_input(std::unique_lock<std::mutex>& lock) const
    {
        if (!input || busy > 0 || has_leader)
            return;
        input->set_attended(false);
        if (!input->is_lent())
            return;
        lock.unlock();
        input->hand_back_lent();
        lock.lock();
    }

    void work()
    {
        worker_of = this;
        pool_worker self;
        std::unique_lock lock{mutex};
        workers.push_back(self);
        while (true) {
            ++idle;
            auto const is_called = [this] { return !tasks.empty() || is_over(); };
            if (lead(lock) && !is_called()) {
                return_input(lock);
                work_here.wait_for(lock, idle_max, is_called);
            }
            if (threads == 1 && !is_called()) {
                return_input(lock);
                work_here.wait(lock, is_called);
            }
            --idle;
            if (tasks.empty() || is_over())
                break;
            self.is_busy = true;
            run_next(lock);
            self.is_busy = false;
            if (now == stage::last_thread)
                finish(lock);
        }
        workers.erase(workers.iterator_to(self));
        --threads;
    }

    /// Unlocks meanwhile, or the threads would be asleep at this lock. A thread without a task
    /// counts as awake, because it is about to take one.
    pool_sample sample_threads(std::unique_lock<std::mutex>& lock) const
    {
        std::vector<platform::thread_id> ids;
        try {
            for (auto const& worker : workers)
                if (worker.is_busy)
                    ids.push_back(worker.id);
        } catch (std::bad_alloc const&) {
            return {.unknown = threads};
        }
        pool_sample seen{.awake = threads - static_cast<unsigned>(ids.size())};
        lock.unlock();
        for (auto id = ids.begin(); id != ids.end() && seen.awake < threads_usual; ++id) {
            auto const state = platform::state_of(*id);
            seen.awake += state == platform::thread_state::awake ? 1U : 0U;
            seen.unknown += state == platform::thread_state::unknown ? 1U : 0U;
        }
        lock.lock();
        return seen;
    }

    bool may_grow() const noexcept { return !is_over() && waiting > idle && threads < threads_max; }

    void watch_backlog(std::unique_lock<std::mutex>& lock)
    {
        pool_growth growth{threads_usual};
        for (caught_up = false; may_grow();) {
            auto const before = taken;
            watch_here.wait_for(lock, pool_growth::interval, [this] { return is_over(); });
            if (caught_up)
                return;
            auto seen = sample_threads(lock);
            seen.took_task = taken != before;
            if (growth.needs_thread(seen) && may_grow())
                add_thread();
        }
    }

    void watch()
    {
        std::unique_lock lock{mutex};
        while (!is_over()) {
            // Who was called for a task that is gone by then sleeps on, and has to be called again.
            auto const pressed = [this] {
                watcher_sleeps = !is_over() && !may_grow();
                return !watcher_sleeps;
            };
            auto const called = watch_here.wait_for(lock, idle_max, pressed);
            watcher_sleeps = false;
            if (!called)
                break;
            watch_backlog(lock);
        }
        watching = false;
    }

    void stop()
    {
        std::unique_lock lock{mutex};
        if (now != stage::running)
            return;
        now = stage::draining;
        grow();
        auto const self = worker_of == this ? 1u : 0u;
        drained.wait(lock, [&] { return busy == self && (tasks.empty() || threads == self); });
        now = stage::last_thread;
        work_here.notify_all();
        watch_here.notify_all();
        if (has_leader)
            net::shared_input::interrupt(input->bell());
        auto all = std::exchange(live, {});
        auto earlier = std::move(retired);
        lock.unlock();
        auto const end = [](std::thread& t) {
            if (t.joinable())
                t.get_id() == std::this_thread::get_id() ? t.detach() : t.join();
        };
        std::ranges::for_each(all, end);
        end(earlier);
        if (self != 0)
            return;
        lock.lock();
        auto const* const before = std::exchange(worker_of, this);
        finish(lock);  // Tasks are left if no thread could be started.
        worker_of = before;
    }

    void finish(std::unique_lock<std::mutex>& lock)
    {
        while (!tasks.empty()) run_next(lock);
        now = stage::stopped;
        lock.unlock();
        // What waits on a strand or a timer holds that strand, and with it the pool.
        if (auto const live_pool = pool.lock())
            live_pool->shutdown();
        lock.lock();
    }

    std::weak_ptr<handler_pool> pool;
    std::function<void()> starved;
    net::detail::signal_mask signals;
    std::chrono::milliseconds idle_max{};
    exception_sink const sink;
    unsigned const threads_max;
    unsigned const threads_usual;
    std::shared_ptr<net::shared_input> input;
    std::mutex mutex;
    std::condition_variable work_here;
    std::condition_variable watch_here;
    std::condition_variable drained;
    thread_list live;
    boost::intrusive::list<pool_worker> workers;
    std::thread retired;
    std::deque<std::unique_ptr<pool_task>> tasks;
    std::uint64_t taken = 0;
    std::size_t waiting = 0;
    unsigned threads = 0;
    unsigned idle = 0;
    unsigned busy = 0;
    unsigned pushed_from_outside = 0;    // since it began to stop
    std::atomic<bool> exhausted{false};  // read without the lock
    bool has_leader = false;             // an idle thread that waits for input, not for work_here
    bool caught_up = false;              // every task has had a thread since the backlog began
    bool watching = false;
    bool watcher_sleeps = false;  // until there are more tasks than threads
    stage now = stage::running;
};

handler_pool::handler_pool(unsigned threads_max, exception_sink sink)
    : state_{std::make_shared<pool_state>(threads_max, std::move(sink))}
{
}

std::shared_ptr<handler_pool> handler_pool::make(unsigned threads_max, exception_sink sink,
                                                 std::function<void()> starved,
                                                 net::detail::signal_mask signals,
                                                 std::chrono::milliseconds idle_max)
{
    std::shared_ptr<handler_pool> made{new handler_pool{threads_max, std::move(sink)}};
    never_watch(*made);
    made->state_->pool = made;
    made->state_->starved = std::move(starved);
    made->state_->signals = std::move(signals);
    made->state_->idle_max = idle_max;
    return made;
}

handler_pool::~handler_pool()
{
    state_->stop();
    shutdown();
    destroy();
}

void handler_pool::push(std::unique_ptr<pool_task> t) { state_->push(std::move(t)); }

void handler_pool::read_while_idle(std::shared_ptr<net::shared_input> input) noexcept
{
    state_->input = std::move(input);
}

void handler_pool::continue_here(executor const& strand)
{
    if (this_task)
        this_task->strand = strand;
}

void handler_pool::retry()
{
    std::lock_guard const lock{state_->mutex};
    if (state_->is_over())
        return;
    state_->grow();
    if (state_->waiting > state_->idle + 1)  // The one new thread may block.
        state_->watch_from_now_on();
}

void handler_pool::reserve_thread()
{
    std::lock_guard const lock{state_->mutex};
    if (state_->threads == 0 && state_->now == pool_state::stage::running)
        state_->add_thread();
}

void handler_pool::stop()
{
    sealed_ = true;
    while (posting_ > 0) std::this_thread::sleep_for(50us);
    state_->stop();
}

bool handler_pool::runs_here() const noexcept { return worker_of == state_.get(); }

bool handler_pool::is_exhausted_here() noexcept
{
    return worker_of && worker_of->exhausted.load(std::memory_order_relaxed);
}

unsigned handler_pool::threads() const
{
    std::lock_guard const lock{state_->mutex};
    return state_->threads;
}

executor make_sibling_strand(executor const& sibling)
{
    auto const inner = sibling.get_inner_executor();
    net::detail::await_memory(net::detail::bytes_for_strand);
    if (!inner.target<handler_pool::executor_type>())
        return boost::asio::make_strand(inner);
    auto made = sibling;
    static_cast<handler_pool&>(boost::asio::query(inner, boost::asio::execution::context))
        .unless_stopped([&] { made = boost::asio::make_strand(inner); });
    return made;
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

/// The pending calls that a thread has made on one strand share one unit of work.
[[gnu::noinline]] std::shared_ptr<void const> shared_work_on(executor const& handlers)
{
    auto* const of_thread = latest_work_gone ? nullptr : platform::thread_instance<latest_work>();
    std::weak_ptr<shared_work const> none;  // for calls from destructors as the thread ends
    auto& latest = of_thread ? *of_thread : none;
    if (auto held = latest.lock(); held && held->strand == handlers)
        return held;
    auto const inner = handlers.get_inner_executor();
    if (inner.target<handler_pool::executor_type>())
        return nullptr;
    auto made = std::make_shared<shared_work const>(shared_work{
        handlers, boost::asio::prefer(inner, boost::asio::execution::outstanding_work.tracked)});
    latest = made;
    return made;
}

}  // namespace

std::shared_ptr<void const> work_on(executor const& handlers)
{
    return user_executors.load(std::memory_order_relaxed) == 0 ? nullptr : shared_work_on(handlers);
}

}  // namespace sluice::client::detail
