// Runs the threads of a program one at a time, in an order that a seed decides.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace sluice::test::schedules {

struct schedule_result {
    /// What the program returned or printed, and how it crashed or hung. Empty if all went well.
    std::string faults;
    std::uint64_t steps = 0;
    std::uint64_t digest = 0;  ///< of every switch between threads
};

/// Runs `program` and all threads that it starts in a child process, in virtual time.
///
/// The runnable thread with the highest priority runs. Priorities are random, and at random steps
/// the running thread drops to the lowest one or stalls for a few milliseconds. This is
/// probabilistic concurrency testing (PCT), with the change points drawn during the run.
///
/// A hang is reported with what each thread waits for, and ends the child with abort(), where a
/// debugger can show the stacks.
/// @pre the calling process has one thread
schedule_result run_schedule(std::uint64_t seed, std::function<std::string()> const& program);

/// Like run_schedule(), but a thread runs until it waits, the oldest runnable thread follows, and
/// time passes only while all threads wait. The order therefore does not depend on the number of
/// locks and clock readings, which differs between builds.
schedule_result run_without_preemption(std::function<std::string()> const& program);

/// Says what the calling thread does, for the report of a hang.
void describe_thread(std::string activity);
/// The number of the calling thread in that report.
std::size_t thread_number() noexcept;
/// The virtual time so far in which no thread could run, and the scheduler had stalled none.
std::chrono::nanoseconds idle_time() noexcept;
/// For the rest of the calling program, steps take almost no time, and no thread stalls.
void run_at_full_speed() noexcept;
/// For the rest of the calling program, waits are not rounded up to whole milliseconds.
void keep_exact_deadlines() noexcept;
/// For the rest of the calling program, epoll_ctl fails for EPOLLEXCLUSIVE.
void refuse_exclusive_wake_ups() noexcept;

// ---- for the replaced system functions ----------------------------------------------------------

enum class wait_kind : std::uint8_t { none, mutex, condition, futex, join, epoll, sleep };
using deadline = std::optional<std::chrono::nanoseconds>;

/// Whether the scheduler controls the calling thread. The functions below require it.
bool is_scheduled() noexcept;
std::chrono::nanoseconds virtual_now() noexcept;
std::uint64_t draw() noexcept;

/// A point at which another thread may run.
void step();
/// Lets all other runnable threads go first.
void yield();
/// Waits for wake() with the same kind and key. For epoll, the key is the descriptor.
/// @returns false if the deadline has passed
bool block(wait_kind kind, std::uintptr_t key, deadline until = {});
/// Makes up to `count_max` waiting threads runnable. @returns how many
int wake(wait_kind kind, std::uintptr_t key, int count_max);
/// Makes the threads runnable whose epoll descriptor has events.
void wake_pollers();

struct thread_record;
/// Registers a thread that is about to be created.
thread_record& add_thread();
/// The first call of that thread. It stays scheduled until its thread-local objects are destroyed.
void enter_thread(thread_record& record);
void wait_for_exit(thread_record const& record);

}  // namespace sluice::test::schedules
