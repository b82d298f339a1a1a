// The flag that a blocking call waits on.
#include "client/threads/reply_flag.hpp"

#include "io/io_thread.hpp"
#include "net/platform/futex.hpp"
#include "net/platform/thread_instance.hpp"
#include "net/shared_input.hpp"

#include <sluice/client/detail/reply.hpp>

namespace sluice::client::detail {
namespace {

constexpr std::uint32_t flag_clear = 0;
constexpr std::uint32_t flag_set = 1;
constexpr std::uint32_t flag_slept_on = 2;
constexpr std::uint32_t flag_interrupted = 3;  // The waiter has to keep the bell until flag_set.
constexpr std::uint32_t flag_reading = 4;      // plus the bell of the waiter's shared_input

constinit thread_local bool expected_input_gone = false;
struct expected_input : std::weak_ptr<net::shared_input> {
    ~expected_input() { expected_input_gone = true; }
};

/// Null for calls from destructors as the thread ends.
std::weak_ptr<net::shared_input>* this_threads_input() noexcept
{
    return expected_input_gone ? nullptr : platform::thread_instance<expected_input>();
}

void read_while_waiting(std::atomic<std::uint32_t>& flag, net::shared_input& input) noexcept
{
    net::shared_input::leader leader{&input};
    auto const reading = flag_reading + static_cast<std::uint32_t>(input.bell());
    if (auto state = flag_clear; leader.leads() && flag.compare_exchange_strong(state, reading))
        while (leader.leads() && flag.load() == reading) leader.read();
}

}  // namespace

void require_blocking_allowed()
{
    if (io::io_thread::any_direct_runs_here())
        net::throw_error(make_error_code(error::invalid_state),
                         "a blocking call would stall container_options::io_executor; use its "
                         "asynchronous form");
}

void expect_reply_from(std::shared_ptr<net::shared_input> const& input) noexcept
{
    if (auto* const expected = this_threads_input())
        *expected = input;
}

void set_flag(std::atomic<std::uint32_t>& flag) noexcept
{
    platform::futex const waiter{flag};
    auto state = flag.load();
    while (
        !flag.compare_exchange_weak(state, state >= flag_reading ? flag_interrupted : flag_set)) {}
    if (state >= flag_reading) {
        net::shared_input::interrupt(static_cast<int>(state - flag_reading));
        state = flag.exchange(flag_set);
    }
    if (state == flag_slept_on)
        waiter.wake();
}

void wait_for_flag(std::atomic<std::uint32_t>& flag) noexcept
{
    auto const waiting = mark_waiting();
    auto* const expected = this_threads_input();
    auto const input = expected ? std::exchange(*expected, {}).lock() : nullptr;
    if (input && flag.load() == flag_clear)
        read_while_waiting(flag, *input);
    for (auto state = flag.load(); state != flag_set; state = flag.load())
        if (flag.compare_exchange_strong(state, flag_slept_on))
            platform::futex::wait(flag, flag_slept_on);
}

}  // namespace sluice::client::detail
