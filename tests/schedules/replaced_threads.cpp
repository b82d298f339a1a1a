// Replaces the system's functions for threads, locks, time and randomness at link time. The
// library under test needs no hook, and the locks inside Asio and the standard library count too.
#include "schedules/next_function.hpp"
#include "schedules/scheduler.hpp"

#include <linux/futex.h>
#include <pthread.h>
#include <sched.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <climits>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <map>
#include <random>

namespace schedules = sluice::test::schedules;
using schedules::is_scheduled;
using schedules::next_function;
using schedules::wait_kind;

namespace {

std::uintptr_t key_of(void const* object) { return reinterpret_cast<std::uintptr_t>(object); }

/// All clocks show the same virtual time.
std::chrono::nanoseconds duration_of(timespec const& t)
{
    constexpr std::time_t seconds_max = 1'000'000'000;  // keeps "never" from overflowing
    return std::chrono::seconds{t.tv_sec < seconds_max ? t.tv_sec : seconds_max}
           + std::chrono::nanoseconds{t.tv_nsec};
}

int try_lock(pthread_mutex_t* mutex)
{
    static auto* const next = next_function<int(pthread_mutex_t*)>("pthread_mutex_trylock");
    return next(mutex);
}

void lock(pthread_mutex_t* mutex)
{
    while (try_lock(mutex) != 0) schedules::block(wait_kind::mutex, key_of(mutex));
}

int unlock(pthread_mutex_t* mutex)
{
    static auto* const next = next_function<int(pthread_mutex_t*)>("pthread_mutex_unlock");
    auto const result = next(mutex);
    if (is_scheduled())
        schedules::wake(wait_kind::mutex, key_of(mutex), INT_MAX);
    return result;
}

/// Outside a schedule this program has one thread, which has nobody to wait for.
void require_schedule(char const* function)
{
    if (is_scheduled())
        return;
    std::fprintf(stderr, "%s was called outside run_schedule()\n", function);
    std::abort();
}

int wait(pthread_cond_t* condition, pthread_mutex_t* mutex, schedules::deadline until)
{
    require_schedule("pthread_cond_wait");
    schedules::step();  // a notification without the mutex can get lost here
    unlock(mutex);
    auto const woken = schedules::block(wait_kind::condition, key_of(condition), until);
    lock(mutex);
    return woken ? 0 : ETIMEDOUT;
}

int notify(pthread_cond_t* condition, int count_max)
{
    if (is_scheduled()) {
        schedules::wake(wait_kind::condition, key_of(condition), count_max);
        schedules::step();
    }
    return 0;
}

long futex(std::uint32_t const* word, int operation, std::uint32_t value, timespec const* timeout)
{
    schedules::step();
    if (operation == FUTEX_WAKE)
        return schedules::wake(wait_kind::futex, key_of(word), static_cast<int>(value & INT_MAX));
    if (operation != FUTEX_WAIT && operation != FUTEX_WAIT_BITSET) {
        std::fprintf(stderr, "the scheduler does not know futex operation %d\n", operation);
        std::abort();
    }
    if (*word != value) {
        errno = EAGAIN;
        return -1;
    }
    schedules::deadline until;
    if (timeout)
        until = duration_of(*timeout)
                + (operation == FUTEX_WAIT ? schedules::virtual_now() : std::chrono::seconds{0});
    if (schedules::block(wait_kind::futex, key_of(word), until))
        return 0;
    errno = ETIMEDOUT;
    return -1;
}

struct thread_start {
    schedules::thread_record* record;
    void* (*function)(void*);
    void* argument;
};

void* run_thread(void* given)
{
    auto const* const start = static_cast<thread_start const*>(given);
    schedules::enter_thread(*start->record);
    auto const copy = *start;
    delete start;
    return copy.function(copy.argument);
}

std::map<pthread_t, schedules::thread_record*> records;

}  // namespace

extern "C" {

// A thread is switched before it locks and after it unlocks. Asio's strands share mutexes by a
// hash of their addresses, so a switch in between would make a run depend on the memory layout.
int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept
{
    static auto* const next = next_function<int(pthread_mutex_t*)>("pthread_mutex_lock");
    if (!is_scheduled())
        return next(mutex);
    schedules::step();
    lock(mutex);
    return 0;
}

int pthread_mutex_trylock(pthread_mutex_t* mutex) noexcept
{
    if (is_scheduled())
        schedules::step();
    return try_lock(mutex);
}

int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept
{
    auto const result = unlock(mutex);
    if (is_scheduled())
        schedules::step();
    return result;
}

int pthread_cond_wait(pthread_cond_t* condition, pthread_mutex_t* mutex)
{
    return wait(condition, mutex, {});
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex, timespec const* until)
{
    return wait(condition, mutex, duration_of(*until));
}

int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t,
                           timespec const* until)
{
    return wait(condition, mutex, duration_of(*until));
}

int pthread_cond_signal(pthread_cond_t* condition) noexcept { return notify(condition, 1); }
int pthread_cond_broadcast(pthread_cond_t* condition) noexcept
{
    return notify(condition, INT_MAX);
}

int pthread_create(pthread_t* thread, pthread_attr_t const* attributes, void* (*function)(void*),
                   void* argument) noexcept
{
    static auto* const next =
        next_function<int(pthread_t*, pthread_attr_t const*, void* (*)(void*), void*)>(
            "pthread_create");
    require_schedule("pthread_create");
    auto& record = schedules::add_thread();
    if (next(thread, attributes, run_thread, new thread_start{&record, function, argument}) != 0) {
        std::fputs("the system cannot create a thread\n", stderr);
        std::abort();
    }
    records[*thread] = &record;
    schedules::step();
    return 0;
}

int pthread_join(pthread_t thread, void** result)
{
    static auto* const next = next_function<int(pthread_t, void**)>("pthread_join");
    require_schedule("pthread_join");
    schedules::step();
    if (thread == ::pthread_self())
        return EDEADLK;
    schedules::wait_for_exit(*records.at(thread));
    return next(thread, result);
}

long syscall(long number, ...) noexcept
{
    static auto* const next = next_function<long(long, ...)>("syscall");
    std::array<long, 6> a{};
    std::va_list arguments;
    va_start(arguments, number);
    for (auto& one : a) one = va_arg(arguments, long);
    va_end(arguments);
    // The kernel's state of a thread is not part of the schedule, so the handler pool gets none.
    if (number == SYS_gettid && is_scheduled())
        return -1;
    if (number != SYS_futex || !is_scheduled())
        return next(number, a[0], a[1], a[2], a[3], a[4], a[5]);
    return futex(reinterpret_cast<std::uint32_t const*>(a[0]),
                 static_cast<int>(a[1]) & FUTEX_CMD_MASK, static_cast<std::uint32_t>(a[2]),
                 reinterpret_cast<timespec const*>(a[3]));
}

int sched_yield() noexcept
{
    if (is_scheduled())
        schedules::yield();
    return 0;
}

int nanosleep(timespec const* duration, timespec*)
{
    require_schedule("nanosleep");
    schedules::block(wait_kind::sleep, 0, schedules::virtual_now() + duration_of(*duration));
    return 0;
}

int clock_gettime(clockid_t clock, timespec* time) noexcept
{
    static auto* const next = next_function<int(clockid_t, timespec*)>("clock_gettime");
    if (!is_scheduled())
        return next(clock, time);
    schedules::step();
    auto const now = schedules::virtual_now().count();
    *time = {.tv_sec = now / 1'000'000'000, .tv_nsec = now % 1'000'000'000};
    return 0;
}

/// The size of the handler pool depends on it, and a seed must mean the same on every machine.
int get_nprocs() noexcept { return 2; }

}  // extern "C"

// NOLINTNEXTLINE(readability-identifier-naming): a name of libstdc++
std::random_device::result_type std::random_device::_M_getval()
{
    result_type value = 0;
    if (is_scheduled())
        value = static_cast<result_type>(schedules::draw());
    else if (::getentropy(&value, sizeof value) != 0)
        std::abort();
    return value;
}
