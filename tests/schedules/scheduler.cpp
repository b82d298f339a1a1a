// Only the thread whose turn it is touches the scheduler's state, so the state needs no lock.
#include "schedules/scheduler.hpp"

#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <exception>
#include <random>
#include <system_error>
#include <utility>
#include <vector>

#ifdef SLUICE_COVERAGE
extern "C" void __gcov_dump();
#endif

namespace sluice::test::schedules {

struct thread_record {
    std::size_t number = 0;
    std::int64_t priority = 0;
    sem_t turn{};  // the C library implements it without the replaced functions
    wait_kind waits_for = wait_kind::none;
    std::uintptr_t key = 0;
    deadline until;
    bool timed_out = false;
    bool exited = false;
    std::string activity;
};

namespace {

using namespace std::chrono_literals;
using std::chrono::nanoseconds;

constexpr nanoseconds start_time = 1'000s;
/// Heartbeats keep the threads of a hung program running, so time itself needs a limit.
constexpr nanoseconds duration_max = 600s;
constexpr std::uint64_t steps_max = 3'000'000;
/// For a thread that spins or blocks where the scheduler cannot see it.
constexpr unsigned real_seconds_max = 120;

/// In memory that the child shares with its parent.
struct progress {
    std::uint64_t steps = 0;
    std::uint64_t digest = 0;
};

thread_local thread_record* self = nullptr;

class scheduler {
public:
    /// Without a seed, no thread is preempted.
    scheduler(std::optional<std::uint64_t> seed, progress& shared)
        : random_{seed.value_or(0)}, progress_{shared}, preempts_{seed.has_value()}
    {
        if (!preempts_)
            return;
        change_gap_mean_ = std::array<std::uint64_t, 4>{8, 40, 200, 1'000}[draw() % 4];
        step_time_ = std::array<nanoseconds, 3>{100ns, 1us, 10us}[draw() % 3];
        stalls_ = draw() % 2 == 0;
    }

    std::uint64_t draw() noexcept { return random_(); }
    nanoseconds now() const noexcept { return now_; }
    nanoseconds idle_time() const noexcept { return idle_time_; }
    void run_at_full_speed() noexcept
    {
        step_time_ = 10ns;
        stalls_ = false;
    }
    void keep_exact_deadlines() noexcept { rounds_deadlines_ = false; }

    thread_record& add()
    {
        auto& added = threads_.emplace_back();
        added.number = threads_.size() - 1;
        added.priority = preempts_ ? random_priority() : 0;
        ::sem_init(&added.turn, 0, 0);
        return added;
    }

    void step()
    {
        count_step();
        if (!preempts_)
            return;
        if (progress_.steps >= next_change_) {
            next_change_ = progress_.steps + 1 + draw() % (2 * change_gap_mean_);
            if (stalls_ && draw() % 16 == 0) {
                ++stalled_threads_;
                block(wait_kind::sleep, 0, now_ + 1ms * (draw() % 8));
                --stalled_threads_;
                return;
            }
            self->priority = --lowest_priority_;
        }
        pass_turn();
    }

    void yield()
    {
        count_step();
        self->priority = --lowest_priority_;
        pass_turn();
    }

    bool block(wait_kind kind, std::uintptr_t key, deadline until)
    {
        count_step();
        if (until && *until <= now_)
            return false;
        if (until)
            until = std::min(*until, start_time + 2 * duration_max);
        if (until && rounds_deadlines_)  // Threads then wake at the same time, so that they race.
            until = std::chrono::ceil<std::chrono::milliseconds>(*until);
        self->waits_for = kind;
        self->key = key;
        self->until = until;
        self->timed_out = false;
        pass_turn();
        return !self->timed_out;
    }

    int wake(wait_kind kind, std::uintptr_t key, int count_max)
    {
        std::vector<thread_record*> waiting;
        for (auto& t : threads_)
            if (t.waits_for == kind && t.key == key)
                waiting.push_back(&t);
        while (!preempts_ && std::cmp_greater(waiting.size(), count_max)) waiting.pop_back();
        while (std::cmp_greater(waiting.size(), count_max))
            waiting.erase(waiting.begin() + static_cast<std::ptrdiff_t>(draw() % waiting.size()));
        for (auto* const t : waiting) t->waits_for = wait_kind::none;
        return static_cast<int>(waiting.size());
    }

    void wake_pollers()
    {
        for (auto& t : threads_) {
            pollfd events{.fd = static_cast<int>(t.key), .events = POLLIN, .revents = 0};
            if (t.waits_for == wait_kind::epoll && ::poll(&events, 1, 0) > 0)
                t.waits_for = wait_kind::none;
        }
    }

    void exit_thread()
    {
        self->exited = true;
        wake(wait_kind::join, self->number, static_cast<int>(threads_.size()));
        auto& next = choose();
        self = nullptr;
        ::sem_post(&next.turn);
    }

    void wait_for_other_threads()
    {
        self->activity = "the program has ended";
        for (std::size_t i = 1; i < threads_.size(); ++i) wait_for_exit(threads_[i]);
    }

    static void wait_for_turn()
    {
        while (::sem_wait(&self->turn) != 0) {}
    }

private:
    /// Some of the threads that were demoted rank above a new thread.
    std::int64_t random_priority()
    {
        auto const demoted =
            std::min<std::uint64_t>(static_cast<std::uint64_t>(-lowest_priority_), 8);
        return demoted > 0 && draw() % 2 == 0
                   ? lowest_priority_ + static_cast<std::int64_t>(draw() % demoted)
                   : static_cast<std::int64_t>(draw() % 1'000'000);
    }

    void count_step()
    {
        now_ += step_time_;
        if (++progress_.steps > steps_max)
            report_hang("the threads run without end");
    }

    void pass_turn()
    {
        auto const error = errno;
        if (auto& next = choose(); &next != self) {
            progress_.digest =
                (progress_.digest ^ (progress_.steps << 8 | next.number)) * 0x100000001b3;
            ::sem_post(&next.turn);
            wait_for_turn();
        }
        errno = error;
    }

    thread_record* best_runnable()
    {
        thread_record* best = nullptr;
        for (auto& t : threads_) {
            if (t.waits_for != wait_kind::none && t.until && *t.until <= now_) {
                t.waits_for = wait_kind::none;
                t.timed_out = true;
            }
            if (t.waits_for == wait_kind::none && !t.exited
                && (!best || t.priority > best->priority))
                best = &t;
        }
        return best;
    }

    thread_record& choose()
    {
        if (auto* const best = best_runnable())
            return *best;
        wake_pollers();
        if (auto* const best = best_runnable())
            return *best;
        auto earliest = nanoseconds::max();
        for (auto const& t : threads_)
            if (t.waits_for != wait_kind::none && t.until)
                earliest = std::min(earliest, *t.until);
        if (earliest == nanoseconds::max())
            report_hang("no thread can run");
        if (earliest > start_time + duration_max)
            report_hang("only timers have run for ten minutes");
        if (stalled_threads_ == 0) {
            idle_time_ += earliest - now_;
        }
        now_ = earliest;
        return *best_runnable();
    }

    [[noreturn]] void report_hang(char const* why) const
    {
        static constexpr std::array states{"can run",
                                           "waits for a mutex",
                                           "waits for a condition variable",
                                           "waits for a futex",
                                           "waits for thread ",
                                           "waits in epoll_wait",
                                           "sleeps"};
        auto text = std::string{"hang: "} + why + '\n';
        for (auto const& t : threads_) {
            if (t.exited)
                continue;
            text += "  thread " + std::to_string(t.number) + ' '
                    + states.at(static_cast<std::size_t>(t.waits_for))
                    + (t.waits_for == wait_kind::join ? std::to_string(t.key) : "")
                    + (t.waits_for != wait_kind::none && t.until ? " with a timeout" : "")
                    + (t.activity.empty() ? "" : ": " + t.activity) + '\n';
        }
        std::fputs(text.c_str(), stderr);
        std::abort();
    }

    std::mt19937_64 random_;
    progress& progress_;
    bool preempts_;
    std::deque<thread_record> threads_;
    nanoseconds now_ = start_time;
    nanoseconds step_time_{};
    nanoseconds idle_time_{};
    unsigned stalled_threads_ = 0;
    std::uint64_t change_gap_mean_ = 0;
    std::uint64_t next_change_ = 0;
    std::int64_t lowest_priority_ = 0;
    bool stalls_ = false;
    bool rounds_deadlines_ = true;
};

scheduler* active = nullptr;
pthread_key_t exit_key;

[[noreturn]] void run_child(std::optional<std::uint64_t> seed, progress& shared,
                            std::function<std::string()> const& program)
{
    ::alarm(real_seconds_max);
    rlimit const no_core{0, 0};
    ::setrlimit(RLIMIT_CORE, &no_core);
    // Passing the turn is several times cheaper on one CPU.
    if (auto const cpu = ::sched_getcpu(); cpu >= 0) {
        cpu_set_t one{};
        CPU_SET(static_cast<std::size_t>(cpu), &one);
        ::sched_setaffinity(0, sizeof one, &one);
    }
    // The C library destroys thread-local objects before the values of keys.
    ::pthread_key_create(&exit_key, [](void*) { active->exit_thread(); });

    scheduler instance{seed, shared};
    active = &instance;
    self = &instance.add();
    try {
        std::fputs(program().c_str(), stderr);
    } catch (std::exception const& e) {
        std::fprintf(stderr, "the program threw: %s\n", e.what());
        ::_exit(EXIT_FAILURE);
    }
    instance.wait_for_other_threads();
#ifdef SLUICE_COVERAGE
    __gcov_dump();  // _exit() would discard the counts.
#endif
    ::_exit(EXIT_SUCCESS);
}

void require(bool succeeded, char const* call)
{
    if (!succeeded)
        throw std::system_error{errno, std::generic_category(), call};
}

schedule_result run_in_child(std::optional<std::uint64_t> seed,
                             std::function<std::string()> const& program)
{
    static auto* const shared = static_cast<progress*>(::mmap(
        nullptr, sizeof(progress), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
    require(shared != MAP_FAILED, "mmap");
    *shared = {};
    std::array<int, 2> output{};
    require(::pipe(output.data()) == 0, "pipe");
    std::fflush(nullptr);
    auto const child = ::fork();
    require(child >= 0, "fork");
    if (child == 0) {
        ::dup2(output[1], STDERR_FILENO);
        run_child(seed, *shared, program);
    }
    ::close(output[1]);

    schedule_result result;
    std::array<char, 4'096> buffer{};
    for (ssize_t size = 0; (size = ::read(output[0], buffer.data(), buffer.size())) > 0;)
        result.faults.append(buffer.data(), static_cast<std::size_t>(size));
    ::close(output[0]);
    int status = 0;
    require(::waitpid(child, &status, 0) == child, "waitpid");
    if (WIFSIGNALED(status))
        result.faults += "ended by signal " + std::to_string(WTERMSIG(status)) + '\n';
    else if (WEXITSTATUS(status) != 0)
        result.faults += "exit status " + std::to_string(WEXITSTATUS(status)) + '\n';
    result.steps = shared->steps;
    result.digest = shared->digest;
    return result;
}

}  // namespace

schedule_result run_schedule(std::uint64_t seed, std::function<std::string()> const& program)
{
    return run_in_child(seed, program);
}

schedule_result run_without_preemption(std::function<std::string()> const& program)
{
    return run_in_child(std::nullopt, program);
}

void describe_thread(std::string activity) { self->activity = std::move(activity); }
std::size_t thread_number() noexcept { return self->number; }
nanoseconds idle_time() noexcept { return active->idle_time(); }

bool is_scheduled() noexcept { return self != nullptr; }
nanoseconds virtual_now() noexcept { return active->now(); }
std::uint64_t draw() noexcept { return active->draw(); }
void step() { active->step(); }
void yield() { active->yield(); }
bool block(wait_kind kind, std::uintptr_t key, deadline until)
{
    return active->block(kind, key, until);
}
int wake(wait_kind kind, std::uintptr_t key, int count_max)
{
    return active->wake(kind, key, count_max);
}
void run_at_full_speed() noexcept { active->run_at_full_speed(); }
void keep_exact_deadlines() noexcept { active->keep_exact_deadlines(); }
void wake_pollers()
{
    auto const error = errno;
    active->wake_pollers();
    errno = error;
}

thread_record& add_thread() { return active->add(); }
void enter_thread(thread_record& record)
{
    self = &record;
    scheduler::wait_for_turn();
    ::pthread_setspecific(exit_key, &record);
}
void wait_for_exit(thread_record const& record)
{
    while (!record.exited) block(wait_kind::join, record.number);
}

}  // namespace sluice::test::schedules
