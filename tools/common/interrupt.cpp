// The thread that waits for signals.
#include "tools/common/interrupt.hpp"

#include "tools/platform/platform.hpp"

#include <csignal>
#include <system_error>

namespace sluice::tools {

interrupt::interrupt() : pipe_{platform::make_pipe()}
{
    signals_.async_wait([this](boost::system::error_code ec, int) {
        if (ec)
            return;
        raise();
        signals_.clear();
    });
    thread_ = std::thread{[this] { io_.run(); }};
}

interrupt::~interrupt()
{
    io_.stop();
    thread_.join();
    platform::close_file(pipe_[0]);
    platform::close_file(pipe_[1]);
}

void interrupt::raise()
{
    requested_.store(true, std::memory_order_release);
    std::ignore = platform::write_file(pipe_[1], "", 1);
    std::lock_guard const lock{mutex_};
    if (action_)
        action_();
}

void interrupt::on_request(std::function<void()> f)
{
    std::lock_guard const lock{mutex_};
    action_ = std::move(f);
    if (action_ && requested())
        action_();
}

}  // namespace sluice::tools
