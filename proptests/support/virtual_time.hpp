// A clock that a test moves, for code that knows only std::chrono::steady_clock and Asio's timers.
#pragma once

#include <chrono>

namespace sluice::prop {

/// While one exists, the steady clock of its thread stands still but for advance(). Timers of an
/// io_context that the thread polls follow it.
class virtual_time {
public:
    virtual_time() noexcept;
    ~virtual_time();
    virtual_time(virtual_time const&) = delete;
    virtual_time& operator=(virtual_time const&) = delete;

    void advance(std::chrono::milliseconds by) noexcept { elapsed_ += by; }
    std::chrono::milliseconds elapsed() const noexcept { return elapsed_; }

private:
    std::chrono::milliseconds elapsed_{0};
};

}  // namespace sluice::prop
