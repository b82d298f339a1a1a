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

    explicit pool_growth(unsigned cpus) noexcept : cpus_{cpus} {}

    /// Takes the sample of each interval. If no task was taken, the pool grows whatever its threads
    /// do, so that long handlers do not stall the others. Otherwise a spare CPU has to be seen
    /// twice, because a thread that computes also sleeps for a moment at a lock.
    bool needs_thread(pool_sample const& seen) noexcept
    {
        auto const had_spare_cpu = has_spare_cpu_;
        has_spare_cpu_ = seen.awake + seen.unknown < cpus_;
        return !seen.took_task || (had_spare_cpu && has_spare_cpu_);
    }

private:
    unsigned cpus_;
    /// Whether the latest sample had fewer threads awake, or of unknown state, than there are CPUs.
    bool has_spare_cpu_ = false;
};

}  // namespace sluice::client::detail
