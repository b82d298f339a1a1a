// One system timer for all of a connection's deadlines.
#pragma once

#include "io/clock_time.hpp"

#include <boost/asio/steady_timer.hpp>

namespace sluice::io {

/// It is set again only when it has to expire earlier, so most turns make no system call for it.
class wake_timer {
public:
    explicit wake_timer(boost::asio::any_io_executor const& on) : timer_{on} {}

    clock_time due() const noexcept { return at_; }
    bool is_earlier(clock_time at) const noexcept { return at < at_; }
    /// @param f keeps this timer's owner alive. @pre is_earlier(at)
    template <class F>
    void set(clock_time at, F f)
    {
        at_ = at;
        timer_.expires_at(std::chrono::steady_clock::time_point{at});
        timer_.async_wait([this, at, f = std::move(f)](boost::system::error_code ec) {
            if (ec || at_ != at)
                return;
            at_ = clock_time::max();
            f();
        });
    }
    void cancel()
    {
        timer_.cancel();
        at_ = clock_time::max();
    }

private:
    boost::asio::steady_timer timer_;
    /// When the timer expires; the maximum while it is not set.
    clock_time at_ = clock_time::max();
};

}  // namespace sluice::io
