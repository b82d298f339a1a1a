// One connection of a log: which side logged it, and its way to the checker.
#pragma once

#include "tools/audit/log/clock.hpp"
#include "tools/audit/log/continuity.hpp"
#include "tools/audit/log/format.hpp"
#include "tools/audit/log/mixture_check.hpp"
#include "tools/audit/log/skipped_rules.hpp"
#include "tools/audit/stream.hpp"

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace sluice::tools::frame_log {

enum class log_side : std::uint8_t { client, server };

struct logged_frame {
    bytes encoding;
    stamp at;  ///< `packet` is the line
    bool sent = false;
    bool gap_before = false;  ///< the log says so, or a line was unreadable

    traced_frame decoded() const;
};

/// What the connections that follow each other under one name have in common.
struct name_use {
    bool overlapped = false;  ///< one began while another was open, which may write again any time
    bool mixed = false;       ///< their frames contradict each other
};

/// Frames pass through twice: read() sees them as they are read, and check() some frames later,
/// when it is known whether lines are missing around them. Not thread-safe.
class logged_connection {
public:
    /// @param assumed the side that wrote the log, unless the frames show it
    logged_connection(log_format const& format, std::string_view name, log_side assumed,
                      std::shared_ptr<name_use> use);

    log_format const& format() const noexcept { return format_; }
    std::string const& name() const noexcept { return name_; }
    std::shared_ptr<name_use> const& use() const noexcept { return use_; }
    log_side side() const noexcept { return side_; }
    bool has_begun() const noexcept { return stream_.has_value(); }
    bool knows_side() const noexcept { return knows_side_; }
    bool is_from_client(bool sent) const noexcept { return sent == (side_ == log_side::client); }

    /// Notes the progress of the handshake.
    /// @returns false, with no change, if the line repeats a step and so begins a new connection.
    bool continues_with(line_kind kind, bool sent) noexcept;
    /// Lines of another connection may follow under this name.
    void expect_mixture() { mixture_.emplace(true); }
    void read(logged_frame const& frame, std::uint64_t position);
    /// Whether its own frames, from its handshake on, show no sign of another connection.
    bool is_alone() const noexcept { return !mixture_ && !continuity_.went_back(); }
    /// The order of its frames means nothing, so only errors and outcomes are reported.
    void ignore_order() noexcept { ignores_order_ = true; }
    bool is_early_reply(logged_frame const& frame) const;
    void disconnect(stamp at) noexcept { disconnected_ = at; }
    bool is_disconnected() const noexcept { return disconnected_.has_value(); }

    /// One side will send nothing more.
    bool is_ending() const noexcept { return closed_[1] || is_over(); }
    /// The peer will send nothing more.
    bool is_over() const noexcept { return closed_[0] || refused_ || is_disconnected(); }
    /// Neither side will send more.
    bool is_closed() const noexcept
    {
        return (closed_[0] && closed_[1]) || refused_ || is_disconnected();
    }

    /// @returns whether unmarked lines were found to be missing before the frame.
    bool check(logged_frame const& frame, std::uint64_t position, log_clock const& clock,
               audit_report& report);
    /// @param still_open how the connection is described unless it was closed
    /// @param log_end the time until which the log would have shown its frames
    void finish(std::string still_open, audit::time_point log_end);

    bool reports_findings = true;     ///< false if its lines may belong to several connections
    bool lacks_lines = false;         ///< since its last frame
    std::uint64_t last_line = 0;      ///< that was read
    std::uint64_t last_position = 0;  ///< of a frame that was read
    std::vector<logged_frame> early_replies;

private:
    void learn_side(traced_frame const& frame, bool sent);
    void mark_gap(stamp at);

    log_format const& format_;
    std::string name_;
    log_side side_;
    bool knows_side_;
    std::array<int, 2> steps_{};  // received, sent
    std::array<bool, 2> opened_{};
    std::array<bool, 2> closed_{};
    bool refused_ = false;
    std::optional<stamp> disconnected_;
    std::shared_ptr<name_use> use_;
    std::optional<mixture_check> mixture_;
    bool ignores_order_ = false;
    continuity continuity_;
    std::optional<audit_stream> stream_;
    rule_set skipped_;
    bool excused_ = false;
    audit::time_point last_time_{};
};

}  // namespace sluice::tools::frame_log
