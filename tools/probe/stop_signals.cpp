#include "tools/probe/stop_signals.hpp"

#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdlib>

namespace sluice::tools::probe::stop_signals {
namespace {

using std::chrono::steady_clock;

std::atomic<bool> signalled{false};
std::atomic<steady_clock::rep> repeated_at{0};

bool repeated_before(std::chrono::seconds age) noexcept
{
    steady_clock::duration const at{repeated_at.load()};
    return at.count() != 0 && steady_clock::now().time_since_epoch() - at > age;
}

void on_signal(int number)
{
    std::signal(number, on_signal);  // Windows resets the handler
    if (repeated_before(std::chrono::seconds{3}))
        std::_Exit(2);
    if (signalled.exchange(true) && repeated_at == 0)
        repeated_at = steady_clock::now().time_since_epoch().count();
}

}  // namespace

void install()
{
    std::signal(SIGINT, on_signal);
    std::signal(SIGTERM, on_signal);
#ifdef SIGHUP
    if (std::signal(SIGHUP, on_signal) == SIG_IGN)  // under nohup
        std::signal(SIGHUP, SIG_IGN);
#endif
}

bool requested() noexcept { return signalled; }

bool overdue() noexcept { return repeated_before(std::chrono::seconds{2}); }

}  // namespace sluice::tools::probe::stop_signals
