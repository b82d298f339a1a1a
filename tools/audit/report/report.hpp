// What an audit of several connections tells: each finding as it comes, tables at the end.
#pragma once

#include "tools/audit/report/ci_results.hpp"
#include "tools/audit/report/known_findings.hpp"
#include "tools/audit/report/subject.hpp"
#include "tools/common/terminal.hpp"

#include <sluice/audit/checker.hpp>

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace sluice::tools {

class audit_page;
class frame_history;

struct audit_report_options {
    bool json = false;  ///< findings as one JSON object a line; tables become remarks
    /// Findings printed of one rule and direction of one connection; the others are counted. 0:
    /// all.
    std::uint64_t shown_max = 20;
    /// Connections that get a line in the table: those with findings first.
    std::size_t rows_max = 40;
    bool diagrams =
        false;  ///< a finding is wrapped and has a sequence diagram, instead of one line
    audit_page* page = nullptr;   ///< also receives everything, if set
    known_findings known{};       ///< printed, but without effect on the status
    ci_results* tests = nullptr;  ///< receives the findings and what was not checked, if set
};

/// One connection that is being audited: made and ended by the report.
class audited_connection {
public:
    std::uint64_t number() const noexcept { return number_; }

    /// If set, findings for which it returns true are neither reported nor counted.
    std::function<bool(audit::finding const&)> excuses;

private:
    friend class audit_report;
    std::uint64_t number_ = 0;
    std::string client_;
    std::string server_;
    std::array<std::array<std::uint64_t, audit::rule_count>, 2> shown_{};
    std::array<std::uint64_t, 2> excused_{};  // by severity
};

/// Exit statuses of `sluice audit`.
enum class audit_status : std::uint8_t { clean = 0, findings = 1, could_not_run = 2 };

/// Not thread-safe. Its memory does not grow with the number of connections that have ended.
class audit_report {
public:
    audit_report(line_output& out, audit_report_options o) : out_{out}, options_{std::move(o)} {}

    audit_report_options const& options() const noexcept { return options_; }
    /// Packets after the first `packets_before` are from this file.
    void begin_file(std::string name, std::uint64_t packets_before);
    /// The input is a frame log. Its lines take the place of packets.
    void begin_log(std::string name);
    /// The connection's number, addresses and capture file.
    std::string label(audited_connection const& c) const;
    connection_description describe(audited_connection const& c) const;
    /// " (packet 7)"; empty for 0.
    std::string packet_text(std::uint64_t packet) const;

    /// A connection appears; `client` and `server` are how its ends are called in every line.
    std::unique_ptr<audited_connection> begin(std::string client, std::string server);
    /// Prints what the checker has found. `packet` is the number of the packet in a recording, or
    /// 0.
    void collect(audited_connection& c, audit::checker& from, std::uint64_t packet = 0,
                 frame_history const* history = nullptr);
    /// The connection is over; `how` is said in the table.
    void end(std::unique_ptr<audited_connection> c, audit::checker& from, std::string how);
    /// A connection that was seen and could not be checked, with the reason.
    /// @param fails it counts as a failure(), and is not only printed like one
    void unchecked(std::unique_ptr<audited_connection> c, std::string why, bool fails = true);
    /// A connection with another protocol that brokers serve on their AMQP port: a remark.
    void other_protocol(std::string_view name);
    /// The server answered a SYN with a reset: an error in the account.
    void refused(std::string client, std::string server, audit::time_point time,
                 std::uint64_t packet);
    /// Something else that should be known, at the end.
    void remark(std::string text);
    /// A remark that some checks were not applied. It changes the verdict, but not the status.
    void skipped(skipped_checks which, std::string text);
    /// Something that makes a clean result worthless: the exit status is no longer 0.
    void failure(std::string text);

    /// Without the known ones.
    std::uint64_t findings() const noexcept { return violations_ + suspicious_; }
    std::uint64_t violations() const noexcept { return violations_; }
    std::uint64_t ended_frames() const noexcept { return frames_; }

    /// Prints the tables and the verdict.
    /// @param is_last no other input follows, in which an expected finding could still occur
    void summary(std::string const& title, bool is_last = true);
    /// `could_not_run` also if there was no frame to check, for that proves nothing.
    audit_status status() const noexcept;

private:
    struct row {
        std::uint64_t number = 0;
        std::string client;
        std::string server;
        audit::counters totals;
        std::array<audit::identity, 2> who;
        std::string how;
    };
    struct tally {
        std::uint64_t count = 0;
        std::uint64_t connection = 0;
        std::uint64_t frame = 0;
    };

    void print(audited_connection& c, audit::finding const& f, std::uint64_t packet,
               frame_history const* history, bool known);
    std::pair<std::string, std::uint64_t> locate(std::uint64_t packet) const;
    void keep(row r);
    void table(std::string line);
    void print_connections();
    void print_rules();
    std::vector<std::string> all_remarks(bool is_last) const;
    std::string verdict() const;

    line_output& out_;
    audit_report_options options_;
    std::uint64_t connections_ = 0;
    std::uint64_t checked_ = 0;
    std::uint64_t violations_ = 0;
    std::uint64_t suspicious_ = 0;
    std::uint64_t known_ = 0;
    std::uint64_t dropped_ = 0;  // by checkers that found more at once than they keep
    std::uint64_t hidden_ = 0;   // counted, and not printed
    std::uint64_t frames_ = 0;
    std::uint64_t unchecked_frames_ = 0;
    std::map<std::uint64_t, std::string> files_;  // by the packets before each
    std::string_view unit_ = "packet";
    std::vector<row> rows_;
    std::vector<std::string> failures_;
    bool has_skipped_ = false;
    bool has_failed_ = false;
    std::vector<std::string> remarks_;
    std::map<std::string, std::uint64_t, std::less<>> other_protocols_;
    std::uint64_t remarks_dropped_ = 0;
    std::array<std::array<tally, audit::rule_count>, 2> by_rule_{};  // direction, rule
};

}  // namespace sluice::tools
