// Gathers the failures of sends whose results may go unseen, for one line in the log.
#pragma once

#include "client/threads/logger.hpp"

#include <atomic>
#include <mutex>
#include <string>
#include <utility>

namespace sluice::client::detail {

/// Thread-safe.
class unseen_failures {
public:
    /// @returns true for the first one since the last report()
    bool add(std::string_view cause)
    {
        std::lock_guard const lock{mutex_};
        if (count_ == 0)
            first_ = cause;
        return ++count_ == 1;
    }

    /// Does nothing if there are none.
    void report(logger& log, std::string const& sender)
    {
        std::lock_guard const lock{mutex_};
        if (auto const count = std::exchange(count_, 0))
            log.write(log_level::warning, unseen_failures_topic,
                      sender + ": " + std::to_string(count) + (count == 1 ? " send" : " sends")
                          + " failed, perhaps unseen; check and await all outcomes before "
                            "closing; the first: "
                          + first_);
    }

    /// The link has ended, so whoever adds a failure has to report it.
    void close() noexcept { closed_ = true; }
    bool is_closed() const noexcept { return closed_; }

private:
    std::atomic<bool> closed_{false};
    std::mutex mutex_;
    std::size_t count_ = 0;
    std::string first_;
};

}  // namespace sluice::client::detail
