// The rule for steps that must not fail for lack of memory: they wait for it, for a limited time.
#pragma once

#include <boost/asio/post.hpp>

#include <exception>
#include <new>
#include <optional>
#include <type_traits>
#include <utility>

namespace sluice::net::detail {

/// One wait for memory, of at most two seconds. After a wait in vain, no thread waits for ten
/// seconds, so a lasting shortage fails calls at once.
class memory_wait {
public:
    /// Sleeps briefly. @returns false if the time is up
    bool pause() noexcept;

private:
    unsigned pauses_ = 0;
};

/// Waits until there is memory for a step that cannot be repeated, such as ending a connection.
void await_memory(std::size_t bytes = std::size_t{64} << 10) noexcept;

/// Wait for this much before making a strand: Asio 1.81 crashes if one of its allocations fails.
inline constexpr std::size_t bytes_for_strand = 2'048;

/// Prints that `step` failed, and calls std::terminate(). For a failure that nobody could be told
/// of, and that would leave the program waiting for ever.
[[noreturn]] void terminate_without_memory(char const* step) noexcept;

/// Repeats `step` while it throws std::bad_alloc, and rethrows at the end of the wait.
/// @pre `step` changes nothing if it throws
template <class Step>
decltype(auto) retry_allocation(Step&& step)
{
    for (memory_wait wait;;) {
        try {
            return step();
        } catch (std::bad_alloc const&) {
            if (!wait.pause())
                throw;
        }
    }
}

/// As retry_allocation(), for a step whose failure would leave work undone with nobody to tell.
template <class Step>
void retry_or_terminate(char const* name, Step&& step) noexcept
try {
    retry_allocation(std::forward<Step>(step));
} catch (std::bad_alloc const&) {
    terminate_without_memory(name);
}

/// The task that this thread is posting in submit_with_retries().
inline constinit thread_local void const* task_being_posted = nullptr;

/// Moves its task back to where it came from if a failed post destroys it.
template <class Task>
class returning_task {
public:
    explicit returning_task(std::optional<Task>& origin)
        : task_{std::move(*origin)}, origin_{&origin}
    {
        origin.reset();
    }
    // NOLINTNEXTLINE(performance-noexcept-move-constructor): a const capture is copied
    returning_task(returning_task&& other) noexcept(std::is_nothrow_move_constructible_v<Task>)
        : task_{std::move(other.task_)}, origin_{std::exchange(other.origin_, nullptr)}
    {
    }
    ~returning_task()
    {
        if (origin_ && origin_ == task_being_posted && std::uncaught_exceptions() > 0) [[unlikely]]
            origin_->emplace(std::move(task_));
    }
    void operator()()
    {
        origin_ = nullptr;
        task_();
    }

private:
    Task task_;
    std::optional<Task>* origin_;
};

/// Calls `post` with `task`, and again while it throws std::bad_alloc. Terminates at the end of the
/// wait, or if a strand has queued the task and could not start: that strand never runs again.
template <class Task, class Post>
void submit_with_retries(Task&& task, Post post)
{
    std::optional<std::decay_t<Task>> kept{std::in_place, std::forward<Task>(task)};
    struct restorer {
        void const* before;
        ~restorer() { task_being_posted = before; }
    } const scope{std::exchange(task_being_posted, &kept)};
    for (memory_wait wait;;) {
        try {
            return post(returning_task<std::decay_t<Task>>{kept});
        } catch (std::bad_alloc const&) {
            if (!kept || !wait.pause())
                terminate_without_memory("passing work to another thread");
        }
    }
}

template <class Executor, class Task>
void post_with_retries(Executor const& to, Task&& task)
{
    submit_with_retries(std::forward<Task>(task), [&](auto&& each) {
        boost::asio::post(to, std::forward<decltype(each)>(each));
    });
}

}  // namespace sluice::net::detail
