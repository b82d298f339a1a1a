// Turns, their lock and their timer.
#include "io/turn_loop.hpp"

#include <algorithm>
#include <cassert>
#include <exception>
#include <utility>

namespace sluice::io {
namespace {

/// The connection whose turn it is on this thread.
constinit thread_local turn_loop* turning = nullptr;

}  // namespace

turn_loop::turn_loop(std::shared_ptr<io_thread> io, settings const& s)
    : io_{std::move(io)}, settings_{s}, timer_{io_->executor()}
{
}

turn_loop::turn_guard::turn_guard(turn_loop& whose, std::unique_lock<std::mutex> lock) noexcept
    : whose_{whose}, before_{std::exchange(turning, &whose)}, lock_{std::move(lock)}
{
    whose.now_ = read_clock();
}

turn_loop::turn_guard::~turn_guard()
{
    assert(whose_.scheduled_ || !whose_.has_work() || std::uncaught_exceptions() > 0);
    turning = before_;
    auto const ended = std::exchange(whose_.retired_, {});  // The connection may be among them.
    lock_ = {};
}

bool turn_loop::in_turn() const noexcept { return turning == this; }

bool turn_loop::in_any_turn() noexcept { return turning != nullptr; }

bool turn_loop::fail_current_turn() noexcept { return turning && turning->report_out_of_memory(); }

std::unique_lock<std::mutex> turn_loop::lock_for_io_thread()
{
    assert(io_->direct() || io_->runs_here());
    return settings_.shared ? std::unique_lock{turn_mutex_} : std::unique_lock<std::mutex>{};
}

std::unique_lock<std::mutex> turn_loop::try_lock_if_idle() noexcept
{
    if (!settings_.shared || io_->direct() || turning || scheduled_.load(std::memory_order_seq_cst))
        return {};
    return try_lock();
}

[[gnu::noinline]] void turn_loop::post_turn() noexcept
{
    io_->post([self = keep_alive()] { self->enter([] {}); });
}

/// Ends every turn, because any step can make work for an earlier one. For example, taking a body
/// lets the engine admit a waiting frame. @returns true if the caller has to see to another round
bool turn_loop::claim_remaining_work() noexcept
{
    return (has_queued_work() || has_work())
           && !scheduled_.exchange(true, std::memory_order_seq_cst);
}

void turn_loop::turn()
{
    now_ = read_clock();
    for (int round = 0; round < settings_.rounds_max; ++round) {
        if (run_round())
            continue;
        scheduled_.store(false, std::memory_order_seq_cst);
        if (has_queued_work() && claim_remaining_work())
            continue;
        set_timer(end_turn());
        if (!claim_remaining_work())
            return;
    }
    scheduled_.store(true, std::memory_order_seq_cst);
    set_timer(end_turn());
    boost::asio::post(io_->executor(), [self = keep_alive()] { self->enter([] {}); });
}

/// An exception that left here would leave the turn scheduled for ever.
[[gnu::noinline]] void turn_loop::end_after(std::exception const& e)
{
    net::detail::retry_allocation([&] {
        on_exception(e);
        turn();
    });
}

void turn_loop::set_timer(clock_time due)
{
    if (auto const at = std::min(due, deadlines_.next()); timer_.is_earlier(at))
        timer_.set(at, [self = keep_alive()] {
            self->enter([&] {
                self->deadlines_.run(self->now_);
                self->on_timer();
            });
        });
    next_turn_ = timer_.due();
}

}  // namespace sluice::io
