// Two functions of the system's libraries are replaced in this program, so that the library under
// test needs no hook and is the one that users get.
#include "virtual_time.hpp"

#include <sys/timerfd.h>

#include <cerrno>
#include <ctime>

namespace sluice::prop {
namespace {

thread_local virtual_time const* time_of_thread = nullptr;

}  // namespace

virtual_time::virtual_time() noexcept { time_of_thread = this; }
virtual_time::~virtual_time() { time_of_thread = nullptr; }

}  // namespace sluice::prop

std::chrono::steady_clock::time_point std::chrono::steady_clock::now() noexcept
{
    if (auto const* const time = sluice::prop::time_of_thread)
        return time_point{time->elapsed()};
    timespec t{};
    ::clock_gettime(CLOCK_MONOTONIC, &t);
    return time_point{seconds{t.tv_sec} + nanoseconds{t.tv_nsec}};
}

// Without the kernel's timers Asio holds its own against the clock whenever it is polled.
extern "C" int timerfd_create(int, int) noexcept
{
    errno = ENOSYS;
    return -1;
}
