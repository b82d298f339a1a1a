// Checks that calls end on time, and that work which can be done does not wait.
#pragma once

#include "forms/world.hpp"

#include <condition_variable>
#include <mutex>
#include <optional>
#include <stop_token>
#include <thread>

namespace sluice::prop::forms {

/// Fails if work is due and makes no progress, even if an unrelated event rescues it later.
class duty {
public:
    duty(world const& in, char const* promise) : world_{in}, promise_{promise} {}

    /// Call it whenever the answer may have changed. @param extra adds to world::patience()
    void set_due(bool is_due, milliseconds extra = {})
    {
        if (is_due_)
            require(world_.calm(since_) <= world_.patience() + extra_, promise_, "it waited for ",
                    since_.idle());
        else
            since_ = {};
        is_due_ = is_due;
        extra_ = extra;
    }
    void on_progress() { set_due(false); }

private:
    world const& world_;
    char const* promise_;
    bool is_due_ = false;
    stopwatch since_;
    milliseconds extra_{};
};

/// Polls a condition that must come true within world::patience(), without waking the client.
inline void await_broker(world const& in, char const* promise,
                         std::function<bool()> const& condition)
{
    for (stopwatch const waiting; !condition(); sleep(1ms + waiting.idle() / 2))
        require(in.calm(waiting) <= in.patience(), promise);
}

/// Requires that a call with `timeout` has not outlasted it, nor `timed_out` before it.
inline void check_timeout(stopwatch const& call, milliseconds timeout, bool timed_out)
{
    met("a call times out", timed_out);
    require(!timed_out || call.elapsed() >= timeout - 1ms, "A timeout is not early", call.elapsed(),
            " of ", timeout);
    require(call.idle() <= timeout + slack, "A timeout is not late", call.idle(), " of ", timeout);
}

/// A stop request for one call. It comes before the call, or from another thread after a delay.
class drawn_stop {
public:
    explicit drawn_stop(std::string const& call)
        : delay_{pick(call + " is stopped after", {200ms, 0ms, 1ms, 3ms, -1ms})}
    {
        if (came_first()) {
            source_.request_stop();
            return;
        }
        thread_ = std::jthread{[this](std::stop_token const& call_ended) {
            std::mutex mutex;
            std::unique_lock lock{mutex};
            std::condition_variable_any{}.wait_for(lock, call_ended, delay_, [] { return false; });
            source_.request_stop();
        }};
    }

    std::stop_token token() const { return source_.get_token(); }
    bool came_first() const { return delay_ < 0ms; }
    /// Checks the call's result. @returns whether the stop has ended it
    bool explains(std::error_code code) const
    {
        require(age_.idle() <= delay_ + slack, "A stop request ends a call at once", age_.idle());
        require(!came_first() || code == error::operation_aborted,
                "After a stop request, a call does not start", code);
        auto const stopped =
            source_.stop_requested()
            && (code == error::operation_aborted || code == error::outcome_unknown);
        met("a stop request ends a wait", stopped && !came_first());
        return stopped;
    }

private:
    milliseconds delay_;
    stopwatch age_;
    std::stop_source source_;
    std::jthread thread_;
};

}  // namespace sluice::prop::forms
