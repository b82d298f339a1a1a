// The times of a log's lines.
#pragma once

#include <sluice/audit/finding.hpp>

#include <optional>
#include <string_view>

namespace sluice::tools::frame_log {

/// Counts the time from the first line that has one. Not thread-safe.
class log_clock {
public:
    /// Looks for a time such as `2026-01-31T23:59:59,123` or `23:59:59.123` in the logger's
    /// prefix. Without one, it takes the `+12ms` that Node.js's `debug` appends on a terminal.
    void read(std::string_view prefix, std::string_view line);

    audit::time_point now() const noexcept;
    /// Like now(), but negative before the time of the first line.
    audit::time_point offset() const noexcept { return now_; }
    bool has_times() const noexcept { return has_times_; }
    /// Whether the times so far have no fraction of a second.
    bool has_whole_seconds() const noexcept { return time_of_day_ && !has_fractions_; }

private:
    audit::time_point now_{};
    std::optional<audit::time_point> time_of_day_;
    std::optional<std::chrono::sys_days> date_;
    bool has_times_ = false;
    bool has_fractions_ = false;
};

}  // namespace sluice::tools::frame_log
