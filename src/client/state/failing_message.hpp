// The pause, the share of time and the log line of a message that fails, in every way of receiving.
#pragma once

#include "client/state/io_names.hpp"

#include <sluice/codec/message.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace sluice::client::detail {

/// The pause before a message's next try. It depends only on that message's own failures, so the
/// success of another message does not shorten it.
struct retry_pause {
    clock_time first{10};
    clock_time max{5'000};

    /// @pre `failures` > 0
    clock_time after(std::uint64_t failures) const;
};

/// Limits the time that failing retries take from other messages. Pure state machine. Promises,
/// tested in tests/client/failing_message_test.cpp:
///  1. While other messages succeed, failed retries take at most a quarter of the workers' time,
///     apart from `burst` and one try for each worker.
///  2. While nothing succeeds, no retry waits longer than `pause_max` after the latest failure, so
///     the end of an outage is noticed.
class retry_share {
public:
    /// Retries may be so far ahead of their share, so that a few short ones are never delayed.
    static constexpr clock_time burst{250};

    /// @param workers how many handlers may run at once; not 0
    explicit retry_share(clock_time pause_max, std::int64_t workers = 1) noexcept
        : pause_max_{pause_max}, workers_{workers}
    {
    }

    /// No retry starts before this time.
    clock_time next_retry() const noexcept;
    /// A retry has failed. A message's first try is no retry.
    void on_failure(clock_time started, clock_time now) noexcept;
    /// Any try has succeeded.
    void on_success(clock_time now) noexcept;

private:
    using fine_time = std::chrono::microseconds;

    void forgive_if_idle(clock_time now) noexcept;

    clock_time pause_max_;
    std::int64_t workers_;
    /// The time up to which failed retries have used their share. Each adds four times its
    /// duration, divided by workers_.
    fine_time spent_until_{};
    /// When the latest retry failed.
    clock_time failed_at_{};
    /// Whether a try has succeeded since then.
    bool others_succeed_ = false;
};

/// The message id and the stream offset, or else the delivery id, as printable text.
std::string message_label(bytes_view encoded_message, std::uint32_t delivery_id);

/// One failed try, as the log reports it.
struct failure_report {
    std::string_view source{};  ///< how the log names the receiver
    std::string_view label{};   ///< see message_label()
    std::uint64_t tries = 1;    ///< that have failed, this one included
    std::string_view cause{};   ///< such as "the handler threw: ..."; any bytes
    std::string_view consequence = "it is tried again";

    /// Names the source, the message, the tries and the cause, and says that reject() ends them.
    std::string line() const;
};

/// Whether a message's failure with this number gets a line: 1, 2, 4 and so on up to 64, and then
/// each 64th. At the longest default pause, that is one line in about five minutes.
bool is_reported(std::uint64_t failures) noexcept;

}  // namespace sluice::client::detail
