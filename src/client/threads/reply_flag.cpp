// The flag that a blocking call waits on.
#include "io/io_thread.hpp"
#include "net/platform/futex.hpp"

#include <sluice/client/detail/reply.hpp>

namespace sluice::client::detail {
namespace {

constexpr std::uint32_t flag_clear = 0;
constexpr std::uint32_t flag_set = 1;
constexpr std::uint32_t flag_slept_on = 2;

}  // namespace

void require_blocking_allowed()
{
    if (io::io_thread::any_direct_runs_here())
        net::throw_error(make_error_code(error::invalid_state),
                         "a blocking call would stall container_options::io_executor; use its "
                         "asynchronous form");
}

void set_flag(std::atomic<std::uint32_t>& flag) noexcept
{
    platform::futex const waiter{flag};
    if (flag.exchange(flag_set, std::memory_order_release) == flag_slept_on)
        waiter.wake();
}

void wait_for_flag(std::atomic<std::uint32_t>& flag) noexcept
{
    auto const is_set = [&] { return flag.load(std::memory_order_acquire) == flag_set; };
    auto const waiting = mark_waiting();
    auto expected = flag_clear;
    flag.compare_exchange_strong(expected, flag_slept_on, std::memory_order_relaxed);
    while (!is_set()) platform::futex::wait(flag, flag_slept_on);
}

}  // namespace sluice::client::detail
