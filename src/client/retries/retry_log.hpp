// The log lines for failing and rejected messages, in every way of receiving.
#pragma once

#include "client/retries/retry_rules.hpp"
#include "client/threads/logger.hpp"

#include <sluice/codec/types.hpp>

#include <array>
#include <functional>

namespace sluice::client::detail {

/// The message id and the stream offset, or else the delivery id, as printable text.
std::string message_label(bytes_view encoded_message, std::uint32_t delivery_id);

/// Whether a message's failure with this number gets a line: 1, 2, 4 and so on up to 64, and then
/// each 64th. At the longest default pause, that is one line in about five minutes.
bool is_reported(std::uint64_t failures) noexcept;

/// One failed try.
struct failure_report {
    std::string_view label{};    ///< see message_label()
    std::uint64_t failures = 1;  ///< in this process, this one included
    std::uint64_t tries = 1;   ///< the same with the failed deliveries that the broker has counted
    std::string_view cause{};  ///< such as "the handler threw: ..."; any bytes
    std::string_view consequence = "it is tried again";
    log_level level = log_level::warning;
};

/// The log of one receiver. It names every message at its first failure and at its rejection: the
/// first few of each period in lines of their own, and the rest in summaries. Thread-safe.
class retry_log {
public:
    static constexpr clock_time summary_delay{1'000};

    /// @param source how the lines name the receiver
    /// @param flush_later has flush() called after `summary_delay`, and does not call it itself
    retry_log(std::shared_ptr<logger> to, std::string source, std::function<void()> flush_later);
    retry_log(retry_log const&) = delete;
    retry_log& operator=(retry_log const&) = delete;
    ~retry_log();

    void on_failure(failure_report const& failed, clock_time now);
    /// @param is_redelivered the broker delivers a rejected message again
    void on_rejection(std::string_view label, std::string_view cause, bool is_redelivered,
                      clock_time now);
    void on_long_try(std::string_view label, clock_time lasted);
    /// Writes at most one line in each of the logger's periods.
    void on_limit(std::string_view oldest_failed, std::size_t count, std::size_t bytes,
                  clock_time now);
    /// Writes the summaries.
    void flush() noexcept;

private:
    struct topic {
        char const* name;
        char const* verb;
        clock_time renewal{};  ///< of the allowance of whole lines
        unsigned lines = 0;    ///< that it has written of that allowance
        std::string summary{};
        std::size_t summarised = 0;
    };

    std::string about(std::string_view label) const;
    void write_or_list(topic& of, log_level level, std::string_view label, std::string const& line,
                       clock_time now);
    void write_summary(topic& of);

    std::shared_ptr<logger> const to_;
    std::string const source_;
    std::function<void()> const flush_later_;

    std::mutex mutex_;  // guards the members below
    topic first_failures_{"first failures", "failed"};
    topic rejections_{"rejected messages", "rejected"};
    bool awaits_flush_ = false;
    clock_time next_limit_report_{};
};

}  // namespace sluice::client::detail
