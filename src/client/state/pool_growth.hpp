// Decides when the handler pool gets more threads than there are CPUs.
#pragma once

#include <chrono>

namespace sluice::client::detail {

/// What the pool saw at the end of an interval throughout which tasks waited for a thread.
struct pool_sample {
    unsigned awake = 0;    ///< threads that run, or wait for a CPU
    unsigned unknown = 0;  ///< threads whose state the system did not report
    bool took_task = false;
};

/// Lives for one backlog, which ends when every waiting task has a thread.
///
/// The wait of a single task says too little: 12 threads that serve 16 sessions of 1 ms each make
/// no task wait for more than that. Nor can CPU time tell a thread that sleeps from one that
/// another process has displaced.
class pool_growth {
public:
    static constexpr std::chrono::milliseconds interval{5};
    /// Handlers that compute for long, or spin until another has run, must not stall the others.
    static constexpr std::chrono::milliseconds stall_max{50};

    explicit pool_growth(unsigned cpus) noexcept : cpus_{cpus} {}

    /// Takes the sample of each interval. While tasks are taken, a spare CPU has to be seen twice,
    /// because a thread that computes also sleeps for a moment at a lock.
    bool needs_thread(pool_sample const& seen) noexcept
    {
        auto const awake = seen.awake + (seen.took_task ? seen.unknown : 0);
        auto const is_confirmed = has_spare_cpu_ || !seen.took_task;
        has_spare_cpu_ = awake < cpus_;
        stalled_ = seen.took_task ? std::chrono::milliseconds{0} : stalled_ + interval;
        if (!(has_spare_cpu_ && is_confirmed) && stalled_ < stall_max)
            return false;
        stalled_ = {};
        return true;
    }

private:
    unsigned cpus_;
    bool has_spare_cpu_ = false;
    std::chrono::milliseconds stalled_{0};
};

}  // namespace sluice::client::detail
