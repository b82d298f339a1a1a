// Polls a gate with a growing pause.
#include "client/threads/handler_wait.hpp"

#include "client/threads/completion_queue.hpp"

#include <algorithm>
#include <string>

namespace sluice::client::detail {

std::optional<handler_wait::duration> handler_wait::poll()
{
    constexpr duration pause_max{10'000};
    auto now = inspect(how_.except);
    if (now.here > 0 && is_loop_stalled()) {
        now.working -= now.here;
        now.waiting += now.here;
    }
    auto const returned = now.working + now.waiting + (how_.counts_queued ? now.queued : 0) == 0;
    if (returned && (now.replies == 0 || !how_.counts_replies))
        return end_round(result::returned);
    auto& r = round_ ? *round_ : round_.emplace(round{.began = clock::now()});
    // Sums of pauses, not the clock: a thread that was woken but has no CPU is not blocked.
    if (std::exchange(r.calls, now.calls) != now.calls || now.working > 0 || returned)
        r.in_one_call = {};
    if (now.working == 0) {
        r.in_one_call += r.pause;
        r.in_all_calls += r.pause;
        if (r.in_one_call >= one_call_max || r.in_all_calls >= all_calls_max)
            return end_round(result::blocked);
    }
    auto const waited =
        std::chrono::floor<std::chrono::milliseconds>(spent_ + (clock::now() - r.began));
    if (waited >= how_.timeout) {
        if (has_interrupted_ || !of_->interrupt()) {
            of_->abandon_coroutines();
            return end_round(result::timed_out);
        }
        has_interrupted_ = true;
        how_.timeout = waited + grace;
    }
    return r.pause = std::min(2 * r.pause, pause_max);
}

gate::activity handler_wait::inspect(std::thread::id except) const noexcept
{
    auto now = of_->inspect(how_.up_to, except);
    if (by_coroutine_) {  // It waits neither for itself nor for one that waits for it.
        now.working -= now.closing;
        now.here -= std::min(now.here, now.closing);
    }
    return now;
}

/// An executor does not tell how many threads run it, so a function is posted to find out.
bool handler_wait::is_loop_stalled()
{
    if (!how_.loop || !probe_.expired())
        return how_.loop.has_value();
    auto probe = net::detail::retry_allocation([] { return std::make_shared<char>(); });
    probe_ = probe;
    let_go_at(*how_.loop, std::move(probe));
    return false;
}

bool handler_wait::is_outlasted(std::thread::id caller) const noexcept
{
    if (has_interrupted_ || last_ != result::timed_out)
        return has_interrupted_;
    auto const now = inspect(caller);
    return now.working + now.waiting > 0;
}

std::nullopt_t handler_wait::end_round(result how)
{
    if (round_)
        spent_ += clock::now() - round_->began;
    round_.reset();
    how_.counts_replies = false;
    last_ = how;
    return std::nullopt;
}

void handler_wait::wait_here()
{
    while (auto const pause = poll()) std::this_thread::sleep_for(*pause);
}

void handler_wait::report_interruption(logger& log, std::string_view what) const
{
    if (has_interrupted_)
        log.write(log_level::error, "unfinished handlers",
                  "a handler of the " + std::string{what}
                      + " was interrupted when the timeout for closing passed; the broker delivers "
                        "its message again");
}

void handler_wait::report(logger& log, std::string_view what) const
{
    report_interruption(log, what);
    if (last_ == result::returned)
        return;
    auto const late = last_ == result::timed_out;
    log.write(late ? log_level::error : log_level::warning, "unfinished handlers",
              "a handler of the " + std::string{what}
                  + (late ? " was still running when the timeout for closing passed"
                          : " was still blocked in a Sluice call, or queued, after closing")
                  + "; keep the objects that it uses alive until it returns");
}

}  // namespace sluice::client::detail
