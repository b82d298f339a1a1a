// Ctrl-C and SIGTERM, turned into something that a program can finish by.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <mutex>
#include <stop_token>
#include <thread>

namespace sluice::tools {

/// How often somebody who waits looks around.
inline constexpr std::chrono::milliseconds glance{100};

/// Watches SIGINT and SIGTERM on a thread of its own. The first one requests a stop. After 0.1 s
/// they have their default action again, so that a second Ctrl-C ends the program at once.
/// Thread-safe.
class interrupt {
public:
    /// Whether to catch SIGHUP too, which asks a server to read its files again.
    enum class hangups : bool { fatal, caught };

    explicit interrupt(hangups = hangups::fatal);
    ~interrupt();
    interrupt(interrupt const&) = delete;
    interrupt& operator=(interrupt const&) = delete;

    bool requested() const noexcept { return requested_.stop_requested(); }
    std::stop_token token() const noexcept { return requested_.get_token(); }
    /// Becomes readable with the signal: for poll(2).
    int descriptor() const noexcept { return pipe_[0]; }
    /// Calls `f` on this object's thread at the signal; at once if it has come already. An empty
    /// one ends that, and waits for a call under way.
    void on_request(std::function<void()> f);
    /// Whether SIGHUP has arrived since the last call. Until then it keeps descriptor() readable.
    /// For one thread only.
    bool take_hangup();

private:
    void wait();
    void raise();

    std::stop_source requested_;
    std::atomic<bool> hangup_{false};
    std::array<int, 2> pipe_;
    std::mutex mutex_;
    std::function<void()> action_;  // guarded by it
    boost::asio::io_context io_{1};
    boost::asio::signal_set signals_{io_, SIGINT, SIGTERM};
    boost::asio::steady_timer repeat_timer_{io_};
    std::thread thread_;
};

}  // namespace sluice::tools
