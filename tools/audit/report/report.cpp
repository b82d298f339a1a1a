// Findings as lines, tables for a bug report, and the verdict.
#include "tools/audit/report/report.hpp"

#include "tools/audit/report/page.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/common/progress.hpp"
#include "tools/json/text.hpp"

#include <sluice/codec/printable.hpp>

#include <algorithm>
#include <filesystem>
#include <format>

namespace sluice::tools {
namespace {

constexpr std::size_t remarks_max = 50;

std::size_t index(audit::direction d) noexcept { return static_cast<std::size_t>(d); }

std::string described(audit::identity const& who)
{
    if (who.container_id.empty())
        return "(no open seen)";
    auto text = std::format("'{}'", who.container_id);
    if (!who.product.empty())
        text += std::format(", product '{}'", who.product);
    if (!who.version.empty())
        text += std::format(", version '{}'", who.version);
    return text;
}

std::string finding_paragraph(std::string const& heading, audit::finding const& f,
                              frame_history const* history)
{
    auto out = std::format(
        "{}\n{}\n{}\n", fit_columns(heading),
        fit_columns(std::format("   {} [{}] {}: {}", f.rule_name(), f.section(),
                                audit::name(f.severity), audit::info(f.rule).says)),
        fit_columns(std::format("   expected {}{}, actual {}", f.expected,
                                f.detail.empty() ? "" : " (" + f.detail + ")", f.actual)));
    if (history != nullptr)
        out += "\n" + diagram_text(history->diagram(&f));
    return out;
}

}  // namespace

std::unique_ptr<audited_connection> audit_report::begin(std::string client, std::string server)
{
    auto c = std::make_unique<audited_connection>();
    c->number_ = ++connections_;
    c->client_ = std::move(client);
    c->server_ = std::move(server);
    return c;
}

void audit_report::begin_file(std::string name, std::uint64_t packets_before)
{
    files_[packets_before] = std::move(name);
}

void audit_report::begin_log(std::string name)
{
    begin_file(std::move(name), 0);
    unit_ = "line";
}

std::string audit_report::label(audited_connection const& c) const
{
    auto const number = c.number() == 0 ? "from" : std::format("#{},", c.number());
    auto out = std::format("connection {} {} to {}", number, c.client_, c.server_);
    if (!files_.empty())
        out += " in " + std::filesystem::path{files_.rbegin()->second}.filename().string();
    return out;
}

connection_description audit_report::describe(audited_connection const& c) const
{
    return {c.number(), c.client_, c.server_, files_.empty() ? "" : files_.rbegin()->second,
            label(c)};
}

/// @returns the file of a packet, and its number in that file.
std::pair<std::string, std::uint64_t> audit_report::locate(std::uint64_t packet) const
{
    auto file = files_.lower_bound(packet);
    if (file == files_.begin())
        return {"", packet};
    --file;
    return {file->second, packet - file->first};
}

std::string audit_report::packet_text(std::uint64_t packet) const
{
    if (packet == 0)
        return {};
    auto const [file, number] = locate(packet);
    return std::format(" ({} {}{})", unit_, number,
                       files_.size() > 1 ? " of " + printable(file) : "");
}

void audit_report::collect(audited_connection& c, audit::checker& from, std::uint64_t packet,
                           frame_history const* history)
{
    audit::finding f;
    while (from.poll_finding(f)) {
        if (c.excuses && c.excuses(f)) {
            ++c.excused_[static_cast<std::size_t>(f.severity)];
            continue;
        }
        bool const known = options_.known.match(f);
        ++(known ? known_ : f.severity == audit::severity::violation ? violations_ : suspicious_);
        auto& tallied = by_rule_[index(f.direction)][static_cast<std::size_t>(f.rule)];
        if (tallied.count++ == 0) {
            tallied.connection = c.number();
            tallied.frame = f.frame;
        }
        if (options_.page != nullptr && history != nullptr)
            options_.page->add_finding(f, label(c) + packet_text(packet), *history, known);
        if (options_.tests != nullptr && !known)
            options_.tests->add_finding(f, label(c) + packet_text(packet));
        print(c, f, packet, history, known);
    }
}

void audit_report::print(audited_connection& c, audit::finding const& f, std::uint64_t packet,
                         frame_history const* history, bool known)
{
    auto& shown = c.shown_[index(f.direction)][static_cast<std::size_t>(f.rule)];
    if (options_.shown_max != 0 && shown >= options_.shown_max) {
        ++hidden_;
        return;
    }
    ++shown;
    if (options_.json) {
        json_object context;
        context.add("connection", c.number()).add("client", c.client_).add("server", c.server_);
        if (auto const [file, number] = locate(packet); packet != 0)
            context.add(unit_, number).add("file", file);
        if (known)
            context.add("known", true);
        auto line = context.text();
        line.back() = ',';
        return out_.result(line + f.json().substr(1));
    }
    auto const place = packet_text(packet) + (known ? " (expected)" : "");
    if (options_.diagrams)
        write_lines(
            out_, &line_output::result,
            finding_paragraph(std::format("#{} {}{}", c.number(), finding_location(f), place), f,
                              history));
    else
        out_.result(std::format("#{} {}{}", c.number(), f.text(), place));
    if (shown == options_.shown_max)
        write_lines(
            out_, &line_output::note,
            fit_columns(std::format("#{} further findings of {} in this direction are only counted "
                                    "(--findings 0 prints all)",
                                    c.number(), f.rule_name())));
}

void audit_report::end(std::unique_ptr<audited_connection> c, audit::checker& from, std::string how)
{
    using audit::direction;
    collect(*c, from);
    auto totals = from.totals();
    totals.violations -= c->excused_[static_cast<std::size_t>(audit::severity::violation)];
    totals.suspicious -= c->excused_[static_cast<std::size_t>(audit::severity::suspicious)];
    for (auto const& d : totals.directions) {
        frames_ += d.frames;
        unchecked_frames_ += d.unchecked;
    }
    dropped_ += totals.findings_dropped;
    ++checked_;
    keep({.number = c->number(),
          .client = std::move(c->client_),
          .server = std::move(c->server_),
          .totals = totals,
          .who = {from.who(direction::from_client), from.who(direction::from_server)},
          .how = std::move(how)});
}

/// Only as many as the table will show: those with findings stay.
void audit_report::keep(row r)
{
    auto const has_findings = [](row const& x) {
        return x.totals.violations + x.totals.suspicious != 0;
    };
    if (rows_.size() < options_.rows_max) {
        rows_.push_back(std::move(r));
        return;
    }
    if (!has_findings(r))
        return;
    auto const clean = std::find_if_not(rows_.begin(), rows_.end(), has_findings);
    if (clean == rows_.end())
        return;
    rows_.erase(clean);
    rows_.push_back(std::move(r));
}

void audit_report::unchecked(std::unique_ptr<audited_connection> c, std::string why, bool fails)
{
    auto const had_failed = has_failed_;
    failure(std::format("#{} {} -> {}: {}", c->number(), c->client_, c->server_, why));
    has_failed_ = had_failed || fails;
}

void audit_report::other_protocol(std::string_view name) { ++other_protocols_[std::string{name}]; }

void audit_report::refused(std::string client, std::string server, audit::time_point time,
                           std::uint64_t packet)
{
    if (options_.page == nullptr)
        return;
    audited_connection c;
    c.client_ = std::move(client);
    c.server_ = std::move(server);
    options_.page->add_fact(
        error_fact({.connection = std::make_shared<connection_description const>(describe(c))},
                   {.time = time,
                    .direction = audit::direction::from_server,
                    .performative = "tcp",
                    .action = "refused the TCP connection"},
                   packet_text(packet)));
}

void audit_report::remark(std::string text)
{
    if (remarks_.size() < remarks_max)
        remarks_.push_back(std::move(text));
    else
        ++remarks_dropped_;
}

void audit_report::skipped(skipped_checks which, std::string text)
{
    has_skipped_ = true;
    if (options_.tests != nullptr)
        options_.tests->add_skipped(which, text);
    remark(std::move(text));
}

void audit_report::failure(std::string text)
{
    has_failed_ = true;
    if (failures_.size() < remarks_max)
        failures_.push_back(std::move(text));
    else
        ++remarks_dropped_;
}

void audit_report::table(std::string line)
{
    write_lines(out_, options_.json ? &line_output::note : &line_output::result, fit_columns(line));
}

void audit_report::print_connections()
{
    if (rows_.empty())
        return;
    std::sort(rows_.begin(), rows_.end(),
              [](row const& a, row const& b) { return a.number < b.number; });
    for (auto const& r : rows_) {
        table("");
        table(std::format("#{} {} -> {}  {}", r.number, r.client, r.server, r.how));
        for (auto const d : {audit::direction::from_client, audit::direction::from_server}) {
            auto const& sent = r.totals.directions[index(d)];
            table(std::format("   {}  {}, {}, {}{}", audit::name(d), counted(sent.frames, "frame"),
                              counted(sent.transfers, "transfer"), counted(sent.flows, "flow"),
                              sent.unchecked == 0 ? ""
                                                  : ", " + grouped(sent.unchecked) + " unchecked"));
        }
        if (r.totals.violations + r.totals.suspicious != 0) {
            table(std::format("   {}, {} suspicious", counted(r.totals.violations, "violation"),
                              grouped(r.totals.suspicious)));
            table(std::format("   client {}", described(r.who[0])));
            table(std::format("   server {}", described(r.who[1])));
        }
        if (options_.page != nullptr)
            options_.page->add_connection(
                r.number,
                {r.client + " " + described(r.who[0]), r.server + " " + described(r.who[1])},
                r.totals, r.how);
    }
}

void audit_report::print_rules()
{
    if (findings() + known_ == 0)
        return;
    table("");
    table(std::format("{:<27} {:<7} {:<10} {:<6} {:>6}  {}", "rule", "section", "severity", "by",
                      "count", "first seen"));
    for (auto const& rule : audit::rules())
        for (auto const d : {audit::direction::from_client, audit::direction::from_server}) {
            auto const& t = by_rule_[index(d)][static_cast<std::size_t>(rule.rule)];
            if (t.count != 0)
                table(std::format("{:<27} {:<7} {:<10} {:<6} {:>6}  #{} frame {}", rule.name,
                                  rule.section, audit::name(rule.severity),
                                  index(d) == 0 ? "client" : "server", t.count, t.connection,
                                  t.frame));
        }
}

std::string audit_report::verdict() const
{
    auto text = std::format("{}: {}, {} suspicious{}; {}, {}",
                            status() == audit_status::findings ? "FINDINGS"
                            : has_failed_ || frames_ == 0 ? "NOT CHECKED"
                            : has_skipped_                     ? "PARTLY CHECKED"
                                                               : "clean",
                            counted(violations_, "violation"), grouped(suspicious_),
                            known_ == 0 ? "" : ", " + grouped(known_) + " expected",
                            counted(checked_, "connection"), counted(frames_, "frame"));
    return text;
}

/// The reasons for status 2 come first.
std::vector<std::string> audit_report::all_remarks(bool is_last) const
{
    auto remarks = failures_;
    if (frames_ == 0)
        remarks.emplace_back("no AMQP 1.0 frames were checked");
    for (auto const& [name, count] : other_protocols_)
        remarks.push_back(
            std::format("{} used {}, not AMQP: not checked", counted(count, "connection"), name));
    if (is_last)
        for (auto const& entry : options_.known.unmatched())
            remarks.push_back(std::format("the expected finding {} did not occur", entry));
    remarks.insert(remarks.end(), remarks_.begin(), remarks_.end());
    auto const count = [&](std::uint64_t n, std::string_view noun, std::string_view what) {
        if (n != 0)
            remarks.push_back(std::format("{} {}", counted(n, noun), what));
    };
    count(remarks_dropped_, "more remark", "not shown");
    count(checked_ - rows_.size(), "more connection", "not listed");
    count(unchecked_frames_, "frame", "could not be checked in full");
    count(hidden_, "finding", "not printed");
    count(dropped_, "more finding", "not recorded");
    return remarks;
}

void audit_report::summary(std::string const& title, bool is_last)
{
    auto const paragraph = [&](std::vector<std::string> const& lines) {
        if (!lines.empty())
            table("");
        for (auto const& line : lines) table(line);
    };
    auto const account = options_.page != nullptr ? options_.page->take_recent() : audit_account{0};
    paragraph({title});
    paragraph(account.lines());
    print_connections();
    print_rules();
    auto const remarks = all_remarks(is_last);
    paragraph(remarks);
    table("");
    if (auto const totals = account.totals(); !totals.empty())
        table(std::format("{} (see above); the verdict is only about conformance", totals));
    table(verdict());
    if (options_.tests != nullptr && (has_failed_ || frames_ == 0))
        options_.tests->add_error(std::format("{}: {}", title, remarks.front()));
    if (options_.tests != nullptr && dropped_ != 0)
        options_.tests->add_error(counted(dropped_, "finding") + " not recorded");
    if (options_.page == nullptr)
        return;
    for (auto const& r : remarks) options_.page->add_remark(r);
    options_.page->add_input(title,
                             counted(checked_, "connection") + ", " + counted(frames_, "frame"),
                             !has_failed_ && !has_skipped_ && frames_ != 0);
}

audit_status audit_report::status() const noexcept
{
    if (findings() != 0 || dropped_ != 0)
        return audit_status::findings;
    if (has_failed_ || has_skipped_ || frames_ == 0)
        return audit_status::could_not_run;
    return audit_status::clean;
}

}  // namespace sluice::tools
