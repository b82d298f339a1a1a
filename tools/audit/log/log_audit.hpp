// The auditor on the frame logs of brokers and client libraries.
#pragma once

#include "tools/audit/capture/input.hpp"
#include "tools/audit/log/clock.hpp"
#include "tools/audit/log/line_order.hpp"
#include "tools/audit/log/lines.hpp"
#include "tools/audit/log/logged_connection.hpp"
#include "tools/audit/log/repeated_lines.hpp"

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>

namespace sluice::tools::frame_log {

struct log_options {
    /// The side that wrote the log, for connections whose lines do not show it.
    std::optional<log_side> logged_by{};
};

/// Sorts the lines of one log into connections, and audits those. No I/O. Not thread-safe.
///
/// A healthy run is never accused, and a run that was not read is never clean.
/// `interop/audit/healthy_logs.py` tests that, and the guide to frame logs has the exceptions.
class log_audit {
public:
    static constexpr std::size_t lookahead_frames = 256;
    static constexpr std::size_t connections_max = 8192;      ///< that are open at once
    static constexpr std::size_t early_replies_max = 64;      ///< of one connection
    static constexpr std::size_t wrapped_payload_max = 4096;  ///< characters

    log_audit(log_options const& options, audit_report& report);
    log_audit(log_audit const&) = delete;
    log_audit& operator=(log_audit const&) = delete;

    /// Takes bytes cut anywhere. An empty part marks their end.
    /// @throws std::runtime_error for damaged UTF-16
    void feed(std::string_view text) { lines_.feed(text); }
    /// Whether any line so far was in a known format.
    bool recognised() const noexcept { return !formats_.empty(); }
    /// The last call. @returns what the log holds, in a few words.
    std::string finish();

private:
    using connection_ptr = std::shared_ptr<logged_connection>;
    using key = std::pair<log_format const*, std::string>;

    /// A frame on its way to the checker, the end of a connection, or a disconnection.
    struct pending {
        connection_ptr connection;
        std::optional<logged_frame> frame;
        std::string_view ending{};
    };
    /// The first few of any number of lines.
    struct line_list {
        void add(std::uint64_t line);
        std::string text() const;

        std::vector<std::uint64_t> first;
        std::uint64_t count = 0;
    };

    struct frame_count {
        std::uint64_t read = 0;
        std::uint64_t unreadable = 0;
    };

    bool discard_if_copy(repeated_lines::block block);
    void on_line(std::string_view text, std::uint64_t number);
    void on_other_line(std::string_view text, bool looks_like_frame);
    bool may_be_payload(frame_line const& line) const;
    bool has_piece_of_frame(std::string_view text) const;
    void on_disconnect(frame_line const& line, std::string_view text);
    void read_time(frame_line const& line, std::string_view text);
    connection_ptr connection_of(frame_line const& line);
    void on_frame(connection_ptr const& c, frame_line const& line);
    void release_replies(connection_ptr const& c, bool all);
    void enqueue(connection_ptr const& c, logged_frame frame);
    void retire(connection_ptr c, std::string_view ending);
    void make_room();
    void check_oldest();
    bool is_indistinct(logged_connection const& c) const;
    void add_failures();
    void add_remarks();

    log_options options_;
    audit_report& report_;
    line_splitter lines_;
    repeated_lines repeated_;
    log_clock clock_;
    line_order order_;
    std::map<key, connection_ptr> connections_;
    std::map<key, std::shared_ptr<name_use>> shared_names_;  // at most connections_max
    std::deque<pending> queue_;
    std::uint64_t dequeued_ = 0;
    std::uint64_t frames_read_ = 0;    // without heartbeats, which have nothing to damage
    std::uint64_t frames_unread_ = 0;  // in addition to `unreadable_`
    frame_count flows_;
    frame_count transfers_;
    std::uint64_t line_ = 0;
    std::uint64_t last_frame_line_ = 0;
    log_format const* last_format_ = nullptr;  // of the previous line, if that has a frame
    std::string last_prefix_;                  // of a frame
    std::size_t payload_left_ = 0;  // how much of the next lines may be a wrapped payload
    std::uint64_t last_repetition_ = 0;
    std::uint64_t last_copy_ = 0;  // a repetition that was discarded
    std::uint64_t last_omission_ = 0;
    std::uint64_t last_gap_ = 0;        // an omission, or a piece of a frame
    std::uint64_t last_time_gap_ = 0;   // the last of those before `last_time_`
    std::uint64_t first_bare_cut_ = 0;  // the line, in a format that does not mark a frame's end
    std::uint64_t bare_cuts_ = 0;
    audit::time_point last_time_{};
    std::set<log_format const*> formats_;
    std::map<log_format const*, std::uint64_t> mixed_since_;  // the line, if names are lacking
    line_list omissions_;
    line_list copies_;
    line_list jumps_;
    line_list unreadable_;
    line_list unreadable_errors_;
    line_list unattributed_;
    line_list mixed_;
    line_list side_assumed_;
    bool is_reversed_ = false;
    bool has_client_ = false;
};

/// Reads and audits a log. @returns its name and what it holds.
/// @throws std::runtime_error if it cannot be read or holds no frame, with its name and the cause.
std::string audit_log(std::string const& file, capture_input& input, log_options const& options,
                      audit_report& report);

/// Whether it is a readable regular file with a frame in one of its first lines.
bool is_frame_log(std::string const& file);

}  // namespace sluice::tools::frame_log
