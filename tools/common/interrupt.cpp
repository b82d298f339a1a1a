// The thread that waits for signals.
#include "tools/common/interrupt.hpp"

#include "tools/platform/platform.hpp"

#include <csignal>
#include <system_error>

namespace sluice::tools {

interrupt::interrupt([[maybe_unused]] hangups mode) : pipe_{platform::make_pipe()}
{
#ifdef SIGHUP  // not on Windows
    if (mode == hangups::caught)
        signals_.add(SIGHUP);
#endif
    wait();
    thread_ = std::thread{[this] { io_.run(); }};
}

interrupt::~interrupt()
{
    io_.stop();
    thread_.join();
    platform::close_file(pipe_[0]);
    platform::close_file(pipe_[1]);
}

void interrupt::wait()
{
    signals_.async_wait([this](boost::system::error_code ec, int number) {
        if (ec)
            return;
        if (number == SIGINT || number == SIGTERM) {
            // GNU timeout signals its child and then its process group, which is one request.
            repeat_timer_.expires_after(std::chrono::milliseconds{100});
            repeat_timer_.async_wait([this](boost::system::error_code) {
                signals_.remove(SIGINT);
                signals_.remove(SIGTERM);
            });
            raise();
            return;
        }
        if (!hangup_.exchange(true))
            std::ignore = platform::write_file(pipe_[1], "", 1);
        wait();
    });
}

bool interrupt::take_hangup()
{
    if (!hangup_.exchange(false))
        return false;
    char wake_up = 0;
    std::ignore = platform::read_file(pipe_[0], &wake_up, 1);
    return true;
}

void interrupt::raise()
{
    requested_.request_stop();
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
