// Lines to connections, and what the report says of the log itself.
#include "tools/audit/log/log_audit.hpp"

#include "tools/audit/capture/reader.hpp"
#include "tools/audit/log/fields.hpp"
#include "tools/audit/log/frame_encoder.hpp"
#include "tools/audit/log/repeated_frames.hpp"
#include "tools/common/progress.hpp"

#include <algorithm>
#include <filesystem>
#include <format>
#include <stdexcept>
#include <utility>

namespace sluice::tools::frame_log {
namespace {

constexpr std::string_view log_ended = "open when the log ended";
constexpr std::string_view plain_text_advice =
    "Save the log as plain text with one whole frame on each line; UTF-16 needs a byte order "
    "mark; extract the text of JSON "
    "records with a command such as jq -r .message";

/// Whether the frame has an error, a refused login or a rejection.
bool reports_failure(traced_frame const& frame)
{
    return std::visit(
        []<class T>(T const& f) {
            if constexpr (requires { f.error; })
                return f.error.has_value();
            else if constexpr (std::is_same_v<T, sasl_outcome>)
                return f.code != sasl_code::ok;
            else if constexpr (std::is_same_v<T, disposition>)
                return peek_descriptor(f.state.encoded) == 0x25;
            else
                return false;
        },
        frame.content);
}

/// Whether it is a detach, end or close with an error. Proton-J prints none as `error=null`.
bool mentions_error(frame_line const& line)
{
    auto const at = line.fields.find("error");
    return line.kind >= line_kind::detach && line.kind <= line_kind::close
           && at != std::string_view::npos
           && !std::string_view{"error=n"}.starts_with(line.fields.substr(at, 7));
}

/// The number, if it may be the " #2" of a wrapped line of Sluice: after at most a word or a
/// payload's size.
std::string wrapped_number(std::string_view text)
{
    std::string number{take_connection_number(text)};
    return text.find(' ') == std::string_view::npos || text.ends_with(" octets)") ? number : "";
}

std::string_view read_chunk(capture_input& input, std::string& buffer)
{
    buffer.resize(65'536);
    return {buffer.data(), input.read_some(std::as_writable_bytes(std::span{buffer}))};
}

}  // namespace

void log_audit::line_list::add(std::uint64_t line)
{
    constexpr std::size_t listed_max = 5;
    if (++count <= listed_max)
        first.push_back(line);
}

std::string log_audit::line_list::text() const
{
    std::string out = count == 1 ? "line" : "lines";
    for (auto const& line : first)
        out += std::format("{} {}", &line == first.data() ? "" : ",", line);
    return count == first.size()
               ? out
               : std::format("{} and {} more", out, grouped(count - first.size()));
}

log_audit::log_audit(log_options const& options, audit_report& report)
    : options_{options},
      report_{report},
      lines_{[this](std::string_view text, std::uint64_t number) { repeated_.add(text, number); }},
      repeated_{[this](std::string_view text, std::uint64_t number) { on_line(text, number); },
                [this](repeated_lines::block block) { return discard_if_copy(block); }}
{
}

bool log_audit::discard_if_copy(repeated_lines::block block)
{
    auto const previous = std::exchange(last_repetition_, block.back().number);
    bool const follows_doubled_line =
        previous != 0 && block.size() == 1
        && (previous + 2 == last_repetition_ || last_copy_ + 2 == last_repetition_);
    std::map<connection_ptr, repeated_frames> parts;
    for (auto const& l : block) {
        auto const line = match_line(l.text);
        auto const known = line ? connections_.find({line->format, std::string{line->connection}})
                                : connections_.end();
        // Processes that share a name do write equal lines.
        if (line && known != connections_.end() && !known->second->use()->overlapped
            && !known->second->use()->mixed)
            parts[known->second].add(*line);
    }
    if (std::ranges::none_of(
            parts, [&](auto const& part) { return part.second.is_copy(follows_doubled_line); }))
        return false;
    for (auto const& [c, frames] : parts)
        if (frames.has_handshake())
            c->expect_mixture();
    for (auto const& l : block) copies_.add(l.number);
    line_ = last_copy_ = block.back().number;
    return true;
}

void log_audit::on_line(std::string_view text, std::uint64_t number)
{
    line_ = number;
    auto const line = match_line(text);
    if (!line || may_be_payload(*line)) {
        payload_left_ -= std::min(payload_left_, text.size());
        return on_other_line(text, line.has_value());
    }
    payload_left_ = has_unfinished_payload(*line) ? wrapped_payload_max : 0;
    last_format_ = line->format;
    if (line->kind == line_kind::disconnect) {
        on_disconnect(*line, text);
    } else {
        if (last_omission_ > last_frame_line_ && last_frame_line_ != 0)
            omissions_.add(last_omission_);
        last_frame_line_ = number;
        last_prefix_ = line->prefix;
        formats_.insert(line->format);
        read_time(*line, text);
        auto const c = connection_of(*line);
        if (line->kind != line_kind::sasl_header && line->kind != line_kind::amqp_header)
            on_frame(c, *line);
    }
    while (queue_.size() > lookahead_frames) check_oldest();
}

/// A wrapped payload may look like a frame, but hardly like one of a connection in this log.
bool log_audit::may_be_payload(frame_line const& line) const
{
    return payload_left_ != 0 && line.kind != line_kind::sasl_header
           && line.kind != line_kind::amqp_header
           && !connections_.contains({line.format, std::string{line.connection}});
}

void log_audit::on_other_line(std::string_view text, bool looks_like_frame)
{
    auto const* const previous = std::exchange(last_format_, nullptr);
    if (marks_omission(text) || switches_logging(text)) {
        last_omission_ = last_gap_ = line_;
        return;
    }
    if (previous != nullptr && previous->bare_performative) {
        auto const number = wrapped_number(text);
        if ((starts_with_field(*previous, text)
             || (!number.empty() && connections_.contains({previous, number})))
            && bare_cuts_++ == 0)
            first_bare_cut_ = last_frame_line_;
    }
    auto const quoted = find_frame(text.substr(0, prefix_bytes_max));  // as in a CSV file
    if (looks_like_frame || has_piece_of_frame(text)) {
        unreadable_.add(line_);
        last_gap_ = line_;
        auto const frame = match_line(text.substr(std::min(quoted, text.size())));
        if (frame && mentions_error(*frame)
            && connections_.contains({frame->format, std::string{frame->connection}}))
            unreadable_errors_.add(line_);
    } else if (quoted != std::string_view::npos) {
        ++frames_unread_;
    }
}

bool log_audit::has_piece_of_frame(std::string_view text) const
{
    for (auto const* const format : formats_) {
        auto const name = match_fragment(*format, text);
        if (!name)
            continue;
        auto const known = connections_.lower_bound({format, std::string{*name}});
        if (known != connections_.end() && known->first.first == format
            && known->first.second.starts_with(*name))
            return true;
    }
    return ends_inside_prefix(text, last_prefix_);
}

void log_audit::on_disconnect(frame_line const& line, std::string_view text)
{
    auto const known = connections_.find({line.format, std::string{line.connection}});
    if (known == connections_.end() || known->second->is_disconnected())
        return;
    auto const& c = known->second;
    read_time(line, text);
    c->disconnect({clock_.now(), line_});
    c->lacks_lines |= last_gap_ > c->last_line;
    c->last_line = line_;
    queue_.push_back({c, std::nullopt});
    c->last_position = dequeued_ + queue_.size();
}

void log_audit::read_time(frame_line const& line, std::string_view text)
{
    clock_.read(line.prefix, text);
    order_.add_time(clock_.offset());
    last_time_ = std::max(last_time_, clock_.now());
    last_time_gap_ = last_gap_;
}

/// Whether its lines have no name, and another such connection was open at the same time.
bool log_audit::is_indistinct(logged_connection const& c) const
{
    return c.name().empty() && mixed_since_.contains(&c.format());
}

log_audit::connection_ptr log_audit::connection_of(frame_line const& line)
{
    auto const& format = *line.format;
    key k{&format, line.connection};
    auto side = options_.logged_by.value_or(log_side::client);
    bool follows_unclosed = false;
    if (auto const known = connections_.find(k); known != connections_.end()) {
        auto old = known->second;
        if (is_indistinct(*old) ? !old->is_ending()
                                : old->continues_with(line.kind, line.sent)
                                      && !(old->use()->mixed && old->is_closed()))
            return old;
        follows_unclosed = !old->is_closed();
        old->use()->overlapped |= !old->is_over();
        if (!old->is_over() && line.connection.empty())
            mixed_since_.emplace(&format, line_);
        if (is_indistinct(*old) || old->use()->mixed)
            side = old->side();
        retire(old, "open when another connection began");
    } else if (connections_.size() >= connections_max) {
        make_room();
    }
    auto const shared = shared_names_.find(k);
    auto const use = shared != shared_names_.end() ? shared->second : std::make_shared<name_use>();
    auto c = std::make_shared<logged_connection>(format, line.connection, side, use);
    c->continues_with(line.kind, line.sent);
    if (use->overlapped || use->mixed || follows_unclosed)
        c->expect_mixture();
    c->reports_findings &= !use->overlapped;
    if (!c->reports_findings && !is_indistinct(*c) && !use->mixed)
        unattributed_.add(line_);
    c->last_line = line_;
    connections_.emplace(std::move(k), c);
    return c;
}

void log_audit::on_frame(connection_ptr const& c, frame_line const& line)
{
    if (line.format->logs_after_closing && line.sent && c->is_closed())
        return;
    c->lacks_lines |= last_gap_ > c->last_line;
    c->last_line = line_;
    auto encoding = line.kind == line_kind::unreadable
                        ? std::nullopt
                        : encode_logged_frame(line, c->is_from_client(line.sent));
    if (line.kind == line_kind::flow || line.kind == line_kind::transfer) {
        auto& count = line.kind == line_kind::flow ? flows_ : transfers_;
        ++(encoding ? count.read : count.unreadable);
    }
    if (!encoding) {
        unreadable_.add(line_);
        if (mentions_error(line))
            unreadable_errors_.add(line_);
        c->lacks_lines = true;
        if (line.format->bare_performative && line.kind != line_kind::unreadable
            && bare_cuts_++ == 0)
            first_bare_cut_ = line_;
        return;
    }
    logged_frame frame{.encoding = std::move(*encoding),
                       .at = {clock_.now(), line_},
                       .sent = line.sent,
                       .gap_before = std::exchange(c->lacks_lines, false)};
    if (line.kind != line_kind::heartbeat) {
        ++frames_read_;
        order_.add_frame(line, frame.decoded());
    }
    if (is_indistinct(*c)) {
        frame.gap_before = true;
        if (reports_failure(frame.decoded()))
            enqueue(c, std::move(frame));
        return;
    }
    if (c->early_replies.size() < early_replies_max && c->is_early_reply(frame))
        return c->early_replies.push_back(std::move(frame));
    // Flows and transfers may overtake a waiting reply, but the end of its link may not.
    bool const may_overtake = line.sent || line.kind == line_kind::flow
                              || line.kind == line_kind::transfer
                              || line.kind == line_kind::disposition;
    if (frame.gap_before || !may_overtake)
        release_replies(c, true);
    enqueue(c, std::move(frame));
    if (line.sent)
        release_replies(c, false);
}

/// Passes on the replies whose requests have been logged by now, or all of them.
void log_audit::release_replies(connection_ptr const& c, bool all)
{
    auto& waiting = c->early_replies;
    auto next = waiting.begin();
    for (; next != waiting.end() && (all || !c->is_early_reply(*next)); ++next)
        enqueue(c, std::move(*next));
    waiting.erase(waiting.begin(), next);
}

void log_audit::enqueue(connection_ptr const& c, logged_frame frame)
{
    bool const was_mixed = c->use()->mixed;
    c->read(frame, dequeued_ + queue_.size() + 1);
    if (c->use()->mixed && !was_mixed)
        mixed_.add(frame.at.packet);
    queue_.push_back({c, std::move(frame)});
}

/// No later line will belong to the connection.
void log_audit::retire(connection_ptr c, std::string_view ending)
{
    release_replies(c, true);
    connections_.erase({&c->format(), c->name()});
    if (c->use()->overlapped || c->use()->mixed) {
        if (shared_names_.size() >= connections_max)
            shared_names_.erase(shared_names_.begin());
        shared_names_.emplace(key{&c->format(), c->name()}, c->use());
    }
    // It may have ended, or gone on, in the lines that are missing.
    c->lacks_lines |= !c->is_disconnected() && last_time_gap_ > c->last_line;
    c->last_position = 0;
    queue_.push_back({std::move(c), std::nullopt, ending});
}

/// Drops the quarter of the connections that have been idle longest.
void log_audit::make_room()
{
    std::vector<connection_ptr> all;
    for (auto const& [k, c] : connections_) all.push_back(c);
    std::sort(all.begin(), all.end(),
              [](auto const& a, auto const& b) { return a->last_line < b->last_line; });
    all.resize(all.size() / 4);
    for (auto& c : all) retire(std::move(c), "not followed further");
    report_.failure(std::format("more than {} connections were open at line {}: the longest idle "
                                "were not followed further",
                                grouped(connections_max), line_));
}

void log_audit::check_oldest()
{
    auto oldest = std::move(queue_.front());
    queue_.pop_front();
    auto const position = ++dequeued_;
    auto& c = *oldest.connection;
    is_reversed_ |= order_.is_reversed();
    bool const may_be_cut = first_bare_cut_ != 0 && c.format().bare_performative;
    // The frames before another connection's start are in order, but they are not its last.
    bool const is_own = c.is_alone() && oldest.ending.empty();
    if (is_reversed_ || may_be_cut || (c.use()->mixed && !is_own))
        c.ignore_order();
    if (!oldest.ending.empty())
        return c.finish(std::string{oldest.ending},
                        oldest.ending == log_ended ? last_time_ : audit::time_point{});
    if (oldest.frame) {
        auto const line = oldest.frame->at.packet;
        if (!c.has_begun() && !c.knows_side() && !options_.logged_by && !is_indistinct(c)
            && !c.use()->mixed)
            side_assumed_.add(line);
        has_client_ |= c.side() == log_side::client;
        if (c.check(*oldest.frame, position, clock_, report_))
            jumps_.add(line);
    }
    // The lookahead has held no further line of it.
    if (c.is_closed() && c.last_position == position && !is_indistinct(c))
        retire(oldest.connection, "closed");
}

void log_audit::add_failures()
{
    // A single one may be where the log was cut off.
    auto const is_lost = [](frame_count n) { return n.unreadable > 1 && n.unreadable > n.read; };
    // Only some of the cut lines of a bare format show it.
    if (unreadable_.count + frames_unread_ > frames_read_
        || (bare_cuts_ > 1 && 4 * bare_cuts_ > frames_read_))
        report_.failure(std::format("most frames could not be read. {}", plain_text_advice));
    else if (unreadable_errors_.count != 0)
        report_.failure(std::format("{}: an error could not be read. {}", unreadable_errors_.text(),
                                    plain_text_advice));
    else if (is_lost(flows_) || is_lost(transfers_))
        report_.failure(std::format("most {} could not be read. {}",
                                    is_lost(flows_) ? "flows" : "transfers", plain_text_advice));
    if (is_reversed_)
        return report_.failure("the newest line is first, so rules and stalls were not checked: "
                               "reverse the log, for example with tac");
    for (auto const& [format, line] : mixed_since_)
        report_.failure(std::format(
            "a second connection begins at line {}, and a log of {} does not tell connections "
            "apart: from there on, only errors are shown",
            line, format->name));
}

void log_audit::add_remarks()
{
    auto const list = [&](line_list const& lines, std::string_view text) {
        if (lines.count != 0)
            report_.remark(std::format("{}: {}", lines.text(), text));
    };
    if (unattributed_.count != 0 && !is_reversed_)
        report_.skipped(
            skipped_checks::rules,
            unattributed_.text()
                + ": the log does not show whether the frames from here on belong to one "
                  "connection, so no rules were checked for them");
    if (mixed_.count != 0 && !is_reversed_)
        report_.skipped(
            skipped_checks::rules_and_stalls,
            mixed_.text()
                + ": frames seem to be logged twice, or by several processes under one name, so no "
                  "rules and no stalls were checked for that name. Give each process its own log");
    list(side_assumed_, "the log does not show which side wrote it, so the client was assumed "
                        "(--logged-by server changes that)");
    list(copies_, "the same text seems to be logged twice, and was read once");
    if (unreadable_.count != 0)
        report_.skipped(skipped_checks::rules,
                        unreadable_.text()
                            + ": the frame is cut short or damaged, and counts as missing");
    if (first_bare_cut_ != 0)
        report_.skipped(
            skipped_checks::rules_and_stalls,
            std::format(
                "line {} is cut short or wrapped. In a log of Sluice, others may be too without a "
                "sign of it, so rules and stalls were not checked",
                first_bare_cut_));
    list(omissions_, "lines were left out, so counting started anew");
    list(jumps_, "a delivery-id or transfer count jumps. Lines seem to be missing, so counting "
                 "started anew");
    if (report_.findings() != 0)
        report_.remark("findings assume that the log has no other gaps");
    if (!clock_.has_times())
        report_.remark("the log has no times, so only stalls that last until its end are found");
    if (clock_.has_whole_seconds())
        report_.remark("the log has times in whole seconds, so a pause must be a second longer to "
                       "count as a stall");
    if (has_client_)
        report_.remark("a client's log need not have the order of the wire; the broker's log, a "
                       "capture or the proxy would decide");
    rule_set skipped;
    for (auto const* const format : formats_) {
        skipped |= skipped_rules(*format, clock_.has_times());
        if (!format->caveat.empty())
            report_.remark(std::string{format->caveat});
    }
    report_.remark("skipped rules, which need what this log lacks: " + rule_names(skipped));
}

std::string log_audit::finish()
{
    repeated_.finish();
    while (!connections_.empty()) retire(connections_.begin()->second, log_ended);
    while (!queue_.empty()) check_oldest();
    add_failures();
    add_remarks();
    std::string names;
    for (auto const* const format : formats_)
        names.append(names.empty() ? "" : " and ").append(format->name);
    auto out = std::format("a log of {}, {}", names, counted(line_, "line"));
    if (clock_.has_times())
        out += std::format(", {:.1f} s", std::chrono::duration<double>{last_time_}.count());
    return out;
}

std::string audit_log(std::string const& file, capture_input& input, log_options const& options,
                      audit_report& report)
{
    report.begin_log(file);
    log_audit audit{options, report};
    try {
        std::string buffer;
        std::string_view text;
        do {
            text = read_chunk(input, buffer);
            audit.feed(text);
        } while (!text.empty());
    } catch (std::runtime_error const& e) {
        if (!audit.recognised())
            throw std::runtime_error{std::format("cannot read {}: {}", file, e.what())};
        report.failure(std::format("cannot read the rest of {}: {}", file, e.what()));
    }
    if (audit.recognised())
        return std::format("{}, {}", file, audit.finish());
    std::string names;
    for (auto const& format : log_formats())
        names.append(names.empty() ? "" : ", ").append(format.name);
    throw std::runtime_error{
        std::format("cannot read {}: unknown file format. It is not a pcap or pcapng capture, and "
                    "no line has a frame as these programs log it: {}. {}. For any other program, "
                    "audit its peer's log, a capture, or live traffic with --listen and --forward",
                    file, names, plain_text_advice)};
}

bool is_frame_log(std::string const& file)
{
    constexpr int chunks_max = 16;
    bool found = false;
    line_splitter lines{[&](std::string_view text, std::uint64_t) {
        found = found || match_line(text).has_value();
    }};
    try {
        if (!std::filesystem::is_regular_file(file))
            return false;
        auto const input = open_input(file);
        std::string buffer;
        for (int i = 0; i != chunks_max && !found; ++i) lines.feed(read_chunk(*input, buffer));
    } catch (std::runtime_error const&) {
        return found;
    }
    return found;
}

}  // namespace sluice::tools::frame_log
