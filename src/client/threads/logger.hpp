// Filters and rate-limits log lines, and passes them to the user's function.
#pragma once

#include <sluice/client/log.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <string>

namespace sluice::client::detail {

/// Topics of warnings that the `sluice` command replaces with its own.
inline constexpr std::string_view stalled_senders_topic = "stalled senders";
inline constexpr std::string_view unseen_failures_topic = "unseen send failures";

/// Each topic has its own rate limit, so a flood of one warning does not hide another. Thread-safe.
class logger : public std::enable_shared_from_this<logger> {
public:
    static constexpr unsigned burst_max = 10;  ///< lines per topic and period
    static constexpr std::chrono::seconds period{10};
    /// An unlimited line is suppressed only while the queue is full.
    enum class rate : std::uint8_t { limited, unlimited };

    logger(log_function sink, log_level threshold);

    /// Sets where write() calls the sink. @pre no other thread uses the logger yet
    void run_on(boost::asio::any_io_executor where) { executor_ = std::move(where); }
    /// Drops the lines of `topic`, and does not count them.
    void mute(std::string_view topic);
    /// Queues a line. Never waits for the sink, so I/O threads may call it.
    void write(log_level level, std::string_view topic, std::string_view text,
               rate how = rate::limited) noexcept;
    /// Says on standard error, once, that no thread can be started to call the sink.
    void report_missing_thread() noexcept;
    /// Writes the queued lines and the counts of suppressed ones, then releases the sink.
    void close() noexcept;

private:
    using clock = std::chrono::steady_clock;
    struct line {
        log_level level;
        std::string text;
    };
    struct allowance {
        clock::time_point renewal{};
        unsigned used = 0;
        std::uint64_t suppressed = 0;
        log_level level = log_level::debug;  // of the last suppressed line
        bool is_muted = false;
    };

    bool admit(log_level level, std::string_view topic, rate how);
    void report_suppressed(std::string const& topic, allowance& of);
    void drain() noexcept;

    log_level const threshold_;
    boost::asio::any_io_executor executor_;
    log_function sink_;  // used by the one thread that drains
    std::mutex mutex_;   // guards the members below
    std::map<std::string, allowance, std::less<>> topics_;
    std::deque<line> pending_;
    bool draining_ = false;
    bool closed_ = false;
    bool reported_missing_thread_ = false;
};

}  // namespace sluice::client::detail
