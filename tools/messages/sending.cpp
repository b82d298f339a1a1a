// `sluice send`: one loop that gives messages to a window, and a summary.
#include "tools/messages/sending.hpp"

#include "codec/send_check.hpp"
#include "tools/common/broker_advice.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/line_reader.hpp"
#include "tools/common/outage_watch.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/target_check.hpp"
#include "tools/common/write_watch.hpp"
#include "tools/json/dump_reader.hpp"
#include "tools/json/text.hpp"
#include "tools/messages/body_file.hpp"
#include "tools/messages/section_size.hpp"
#include "tools/messages/source_inspector.hpp"
#include "tools/move/message_edits.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/codec/data_section.hpp>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <format>
#include <memory>
#include <stdexcept>
#include <system_error>
#include <utility>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;

constexpr auto grace = 2s;  // after Ctrl-C, for the outcomes that are missing
/// The most that Artemis takes by default. It limits a message to 65,535 frames.
constexpr std::uint32_t file_frame_size = 128 * 1024;

std::string text_of(client::failure_ptr const& why, std::string const& otherwise)
{
    return why && !why->text.empty() ? why->text : otherwise;
}

struct file_attempts {
    clock::time_point began = clock::now();
    unsigned failed = 0;
    bool may_have_arrived = false;
};

class send_run {
public:
    explicit send_run(send_settings const& s) : s_{s}, encoder_{s.sections}, window_{s.window} {}

    int execute()
    {
        if (!s_.lines_file.empty())
            input_.descriptor = open_to_read(s_.lines_file);
        auto const target = s_.peer.target();
        if (s_.origin == body_origin::file)
            file_.emplace(s_.text);  // before the wait for the broker
        container_ = s_.peer.container(true);
        auto peer = s_.peer;
        if (s_.origin == body_origin::file)
            peer.frame_size = file_frame_size;
        peer.await_broker(s_.timeout);
        connection_ = peer.connect(*container_, timeout());
        outages_.emplace(connection_);
        blocked_changes_.emplace(connection_.blocked());
        auto const address = s_.peer.address_on(connection_, target);
        note(native_consumer_warning(connection_.remote()));
        last_hop_ = {connection_.remote(), {}};
        release_cause_ = cause_of_release(connection_.remote(), address);
        joins_parts_ = profile_of(connection_.remote()).stores_whole_messages;
        client::sender_options options;
        if (s_.settled)  // A broker then refuses a message by detaching, which can be reported.
            options.source.outcomes = {"amqp:accepted:list"};
        options.name = s_.peer.link_name;
        options.target.capabilities = s_.peer.capabilities;
        options.require_accepted = false;
        sender_ = connection_.open_sender(address, options);
        if (auto const why = check_routing(s_.peer, *container_, connection_.remote(), sender_);
            !why.empty() && !is_topic(address, s_.peer.capabilities))
            note("warning: " + why);
        stop_.emplace();
        began_ = advanced_ = unblocked_ = clock::now();
        send_all();
        finish();
        auto const is_end_unconfirmed = problem_.empty() && !has_ended_in_order(connection_);
        if (s_.settled && (outages_->poll().losses != 0 || is_end_unconfirmed))
            note("warning: a connection did not close cleanly, so presettled messages in flight "
                 "may be lost");
        summary();
        return all_succeeded() && problem_.empty() ? 0 : 1;
    }

private:
    bool all_succeeded() const
    {
        auto const totals = window_.totals();
        return totals.all_good() && !cut_short_ && (!wanted() || totals.sent == *wanted());
    }

    std::optional<std::uint64_t> wanted() const
    {
        return s_.count || s_.origin == body_origin::lines ? s_.count
                                                           : std::optional<std::uint64_t>{1};
    }

    /// 0 without --timeout.
    client::milliseconds timeout() const
    {
        return client::milliseconds{
            static_cast<std::int64_t>(std::ceil(s_.timeout.value_or(0) * 1000))};
    }

    /// With --reconnect, only --timeout limits how long an outage may last.
    client::send_options options_for(std::uint32_t format) const
    {
        return {.settled = s_.settled,
                .message_format = format,
                .timeout = s_.peer.reconnect && !s_.timeout ? client::no_timeout : 0ms,
                .total_timeout = timeout()};
    }

    bool is_disconnected() { return outages_->poll().is_reconnecting; }

    void note(std::string const& text)
    {
        if (!text.empty())
            out_.note("sluice send: " + text);
    }

    bool over() const
    {
        return stop_->requested() || window_.broken() || (s_.timeout && file_timed_out_)
               || !problem_.empty();
    }

    void send_all()
    {
        if (s_.origin == body_origin::file)
            return send_files();
        stop_->on_request([this] { window_.wake(); });
        try {
            s_.origin == body_origin::lines ? send_lines() : send_copies();
        } catch (std::exception const& e) {
            problem_ = plain_text(e);
        }
        wait_for_outcomes();
        stop_->on_request({});
    }

    bool wants_more() const { return !over() && (!wanted() || number_ <= *wanted()); }

    /// @returns false if sending has stopped
    bool submit(bytes encoded, std::uint32_t format = 0)
    {
        if (!pace(number_++) || !room()) {
            cut_short_ = true;
            return false;
        }
        window_.send(sender_, std::move(encoded), options_for(format),
                     {line_number_ == 0 ? 0 : lines_sent_ + 1, line_number_});
        lines_sent_ = line_number_;
        return true;
    }

    void send_copies()
    {
        bytes const zeros(s_.origin == body_origin::size ? s_.size : 0);
        while (wants_more())
            submit(s_.origin == body_origin::size ? encoder_.with_data(number_, zeros)
                                                  : encoder_.with_text(number_, s_.text));
    }

    void send_lines()
    {
        line_options options{.raw = s_.raw_lines,
                             .must_be_text = !s_.sections.text_as_data,
                             .remedy = s_.dump ? "" : ", or give --raw-lines to send bytes"};
        if (s_.dump)
            options.line_max = dump_reader::object_max;
        auto const input = s_.lines_file.empty() ? platform::standard_input : input_.descriptor;
        line_reader lines{input, *stop_, options};
        dump_reader dump;
        try {
            for (std::string line; wants_more() && next_line(lines, line);) {
                ++line_number_;
                if (!s_.dump)
                    submit(encoder_.with_text(number_, line));
                else if (auto m = dump.add_line(line))
                    send_dumped(*std::move(m));
            }
            input_left_ = over();
            if (!over())
                dump.finish();
        } catch (std::invalid_argument const& e) {
            problem_ = std::format("stopped at line {}: {}", line_number_, e.what());
        } catch (std::runtime_error const&) {
            input_left_ = true;
            throw;
        }
    }

    void send_dumped(dumped_message m)
    {
        // RabbitMQ adds the routing key, so such a message has passed through it.
        last_hop_.apply(m.content,
                        m.was_received || m.content.message_annotations.contains("x-routing-key"));
        encoder_.apply_to(m.content, number_);
        if (auto const violation = s_.unchecked ? std::nullopt : find_send_violation(m.content))
            throw std::invalid_argument{*violation + " (--no-validate sends it anyway)"};
        if (m.content == message{})
            m.content.body = value{};  // a transfer needs at least one section
        if (auto& expiry = m.content.properties.absolute_expiry_time; has_expired(expiry)) {
            if (!s_.sections.head.ttl)
                return skip_expired();
            expiry.reset();
        }
        submit(encode_sections(std::move(m.content)), m.format);
    }

    /// The broker would accept it and drop it.
    void skip_expired()
    {
        ++expired_;
        ++number_;
        window_.add(make_error_code(error::invalid_argument),
                    "a message was not sent because its absolute_expiry_time has passed; give "
                    "--ttl to send it with a new time to live",
                    {lines_sent_ + 1, line_number_});
        lines_sent_ = line_number_;
    }

    bool next_line(line_reader& lines, std::string& text)
    {
        auto result = lines.next(text);
        while (result == line_reader::result::nothing_yet && !over()) {
            show_progress();
            result = lines.next(text);
        }
        return result == line_reader::result::line;
    }

    /// Says so when sends have waited a second for credit.
    /// @param next_waits a message that is not in the window yet is waiting for credit
    void show_progress(bool next_waits = false)
    {
        auto const done = window_.totals().done();
        if (writes_.poll(connection_))
            written_ = unblocked_ = clock::now();
        if (is_disconnected()) {
            advanced_ = unblocked_ = clock::now();
            live_.set_status("reconnecting");
            return live_.show(done);
        }
        auto const blocked = sender_.counters().blocked;
        auto const waits = std::exchange(blocked_, blocked) != blocked || next_waits;
        if (std::exchange(done_, done) != done || !waits)
            advanced_ = clock::now();
        auto const stalled = clock::now() - advanced_ > 1s;
        if (stalled && !std::exchange(stall_reported_, true))
            out_.note("waiting for credit from the broker; the queue may be full");
        live_.set_status(stalled                   ? "waiting for credit"
                         : is_blocked(waits, done) ? "blocked by the broker"
                                                   : "");
        live_.show(done);
    }

    /// Says so when the broker has granted credit, but has taken nothing for two seconds.
    bool is_blocked(bool waits_for_credit, std::uint64_t done)
    {
        while (auto const change = blocked_changes_->try_next()) held_back_ = change->blocked;
        if (std::exchange(done_unblocked_, done) != done || !held_back_ || waits_for_credit)
            unblocked_ = clock::now();
        auto const blocked = clock::now() - unblocked_ > 2s;
        if (blocked && !std::exchange(block_reported_, true))
            out_.note(
                "waiting: the broker is blocking publishers; it may be low on memory or disk");
        return blocked;
    }

    bool pace(std::uint64_t number)
    {
        if (s_.rate <= 0)
            return true;
        constexpr double never = 1e9;  // seconds, which a clock can still add
        auto const due =
            began_
            + std::chrono::duration_cast<clock::duration>(std::chrono::duration<double>{
                std::min(static_cast<double>(number - 1) / s_.rate, never)});
        while (!over() && clock::now() < due) {
            window_.wait_until(std::min(due, clock::now() + glance));
            show_progress();
        }
        return !over();
    }

    bool room()
    {
        while (!window_.wait_for_room(glance)) {
            if (over())
                return false;
            show_progress();
        }
        if (++turns_ % 256 == 0)
            show_progress();
        return true;
    }

    void wait_for_outcomes()
    {
        std::optional<clock::time_point> patience_ends;
        while (!window_.wait_for_all(glance)) {
            show_progress();
            if (stop_->requested() && !patience_ends) {
                patience_ends = clock::now() + grace;
                out_.note("interrupted; waiting for outcomes (press Ctrl-C again to exit now)");
            }
            if (patience_ends && clock::now() > *patience_ends) {
                silent_ = true;
                if (problem_.empty() && window_.totals().problem.empty())
                    problem_ = "interrupted before the broker had settled every message";
                break;
            }
        }
    }

    // ---- files

    void send_files()
    {
        for (; wants_more() && pace(number_); ++number_) {
            file_attempts attempts;
            for (auto is_done = false; !is_done; ++attempts.failed) {
                if (!file_)
                    file_.emplace(s_.text);
                file_->watch(*stop_);
                is_done = stream_file(*file_, attempts);
                file_.reset();
            }
        }
    }

    /// The client cannot resend a streamed body, so the file is read again. The limit is for a
    /// broker that refuses a message by dropping the connection.
    bool can_send_again(file_attempts const& attempts) const
    {
        constexpr unsigned attempts_max = 5;
        std::error_code ignored;
        return s_.peer.reconnect && attempts.failed + 1 < attempts_max && !over()
               && !sender_.error() && (!s_.timeout || clock::now() - attempts.began < timeout())
               && s_.text != "-" && std::filesystem::is_regular_file(s_.text, ignored);
    }

    std::optional<std::uint64_t> section_size(body_file& file)
    {
        if (s_.unspooled)
            return std::nullopt;
        std::string why;
        auto const size = file.measure(why);
        if (!size)
            out_.note(std::format("sluice send: warning: {}; sending several data sections, of "
                                  "which some clients (Qpid JMS, Proton Python) keep only the last",
                                  why));
        return size;
    }

    /// A stream would wait for credit too, but without a word.
    void wait_for_credit()
    {
        advanced_ = clock::now();
        auto const deadline = advanced_ + timeout();
        for (auto pause = 1ms;
             (sender_.counters().credit == 0 || is_disconnected()) && !sender_.error() && !over();
             pause = std::min(2 * pause, glance)) {
            window_.wait_until(clock::now() + pause);
            show_progress(true);
            if (s_.timeout && clock::now() > deadline)
                throw boost::system::system_error{make_error_code(error::timed_out)};
        }
    }

    /// @returns false if the link was lost, and the file is to be sent again
    bool stream_file(body_file& file, file_attempts& attempts)
    {
        auto const octets_before = octets_;
        std::optional<client::body_stream> stream;
        std::optional<std::uint64_t> size;
        try {
            size = section_size(file);
            wait_for_credit();
            stream = sender_.stream(options_for(0));
            stop_->on_request([stream] { stream->abort(); });
            stream->write(encoder_.head(number_));
            size ? write_section(file, *size, *stream) : write_sections(file, *stream);
            auto outcome = stream->finish();
            outcome.set_possible_duplicate(outcome.possible_duplicate()
                                           || attempts.may_have_arrived);
            window_.add(outcome, s_.settled);
        } catch (boost::system::system_error const& e) {
            client::error_code const unknown = make_error_code(error::outcome_unknown);
            attempts.may_have_arrived |= e.code() == unknown;
            if (e.code() != make_error_code(error::message_size_exceeded)
                && can_send_again(attempts)) {
                octets_ = octets_before;
                stop_->on_request({});
                return false;
            }
            auto const too_large =
                size && e.code() == make_error_code(error::message_size_exceeded);
            file_timed_out_ = !sender_.error() && !stop_->requested()
                              && (e.code() == make_error_code(error::timed_out)
                                  || e.code() == make_error_code(error::outcome_unknown));
            window_.add(attempts.may_have_arrived ? unknown : e.code(),
                        stop_->requested() ? "interrupted: the message was given up"
                        : too_large        ? oversize_text(sender_, *size)
                                           : text_of(sender_.error(), plain_text(e)));
        } catch (std::exception const& e) {
            if (stream)
                stream->abort();
            problem_ = plain_text(e);
            window_.add(make_error_code(error::operation_aborted), problem_);
        }
        stop_->on_request({});
        return true;
    }

    /// One data section, because some receivers keep only one.
    void write_section(body_file& file, std::uint64_t total, client::body_stream const& stream)
    {
        progress live{out_, "sent", "bytes", total};
        stream.write(data_section_header(total));
        bytes part(body_part_bytes);
        for (std::uint64_t written = 0; written < total;) {
            auto const size = file.read(part);
            if (size == 0 || size > total - written)
                throw std::runtime_error{
                    std::format("{} has {} while it was sent; the message was given up", s_.text,
                                size == 0 ? "shrunk" : "grown")};
            stream.write(bytes_view{part}.first(size));
            written += size;
            octets_ += size;
            live.show(written);
        }
    }

    /// For a body of unknown size.
    void write_sections(body_file& file, client::body_stream const& stream)
    {
        progress live{out_, "sent", "bytes", std::nullopt};
        bytes part;
        body_progress sent;
        for (auto has_ended = false; !has_ended; ++sent.sections) {
            auto const wanted = joins_parts_ ? section_size_min(sent) : 1;
            part.resize(std::max(wanted, body_part_bytes));
            std::size_t size = 0;
            while (size < wanted && !has_ended) {
                if (size != 0)
                    stream.write(bytes_view{});  // throws if the delivery has failed meanwhile
                auto const more = file.read(std::span{part}.subspan(size));
                has_ended = more == 0;
                size += more;
                live.show(sent.bytes + size);
            }
            if (size != 0 || sent.sections == 0)  // a message has a body, empty or not [3.2]
                stream.write_data(bytes_view{part}.first(size));
            sent.bytes += size;
            octets_ += size;
        }
    }

    // ---- the end

    /// A peer may leave once it has all messages. Only its error condition then fails the run, or a
    /// lost connection that may have taken presettled messages with it.
    void on_end(client::failure_ptr const& why, std::string const& text)
    {
        if (!problem_.empty())
            return;
        auto const has_all = all_succeeded() && !input_left_;
        if (has_all && is_orderly_end(why))
            return;
        auto const totals = window_.totals();
        if (has_all && (!why || why->error.empty()) && totals.accepted != 0 && totals.settled == 0)
            late_end_ = text;
        else
            problem_ = text;
    }

    /// What has no credit by now will never be sent; what has been answered gets through.
    void finish()
    {
        took_ = clock::now() - began_;
        reconnects_ = connection_.counters().reconnects;
        if (auto const why = sender_.error(); why && why->code)
            on_end(why, why->text);
        if (s_.timeout && problem_.empty() && (file_timed_out_ || window_.totals().timed_out)) {
            silent_ = true;
            auto const silence = clock::now() - written_;
            auto const blocks = held_back_ && (silence > 2s || silence > timeout() / 2);
            problem_ =
                std::format("timed out: the broker did not take a message within {}{}",
                            duration_text(timeout()), blocks ? "; it is blocking publishers" : "");
        }
        try {
            if (!silent_ && close_within_patience(sender_, *stop_))
                std::ignore = close_within_patience(connection_, *stop_);
        } catch (boost::system::system_error const& e) {
            if (!window_.broken())
                on_end(connection_.error(), text_of(connection_.error(), plain_text(e)));
        }
        // The peer's detach may have crossed ours. [2.6.5]
        if (auto const why = sender_.error(); why && problem_.empty() && !why->error.empty())
            problem_ = why->text;
        if (problem_.empty() && !late_end_.empty())
            note("warning: after the last message was accepted: " + late_end_);
        std::ignore = window_.wait_for_all(glance);
        container_.reset();  // completes whatever is left
    }

    /// Tells which lines to send again.
    void note_failed_lines(number_ranges const& failed)
    {
        if (!failed.empty())
            out_.note("sluice send: lines that were not accepted: " + failed.text());
        if (input_left_ && lines_sent_ != 0)
            out_.note(std::format("sluice send: nothing after line {} was sent", lines_sent_));
    }

    void summary()
    {
        auto const t = window_.totals();
        auto const rate = took_.count() > 0 ? static_cast<double>(t.done()) / took_.count() : 0;
        auto problem = problem_.empty() ? t.problem : problem_;
        if (t.released != 0 && !release_cause_.empty())
            problem += ": " + release_cause_;
        auto const failed = window_.failed_lines();
        if (s_.json) {
            json_object o;
            o.add("sent", t.sent - t.not_sent)
                .add("accepted", t.accepted)
                .add("settled", t.settled);
            o.add("rejected", t.rejected).add("released", t.released).add("modified", t.modified);
            o.add("unknown", t.unknown).add("not_sent", t.not_sent);
            if (s_.peer.reconnect)
                o.add("reconnects", reconnects_).add("possible_duplicates", t.possible_duplicates);
            if (s_.dump)
                o.add("expired", expired_);
            if (s_.origin == body_origin::file)
                o.add("octets", octets_);
            o.add("seconds", took_.count()).add("messages_per_second", rate);
            o.add("interrupted", stop_->requested());
            if (!problem.empty())
                o.add("problem", problem);
            if (!failed.empty())
                o.add("failed_lines", failed.text());
            if (input_left_)
                o.add("last_line_sent", lines_sent_);
            return out_.result(json_object{}.add_json("summary", o.text()).text());
        }
        auto text = std::format("sent {}", grouped(t.sent - t.not_sent));
        auto separator = ": ";
        auto const part = [&](std::uint64_t n, char const* what) {
            if (n != 0)
                text += std::format("{}{} {}", std::exchange(separator, ", "), grouped(n), what);
        };
        part(t.accepted, "accepted");
        part(t.settled, "sent settled");
        part(t.rejected, "rejected");
        part(t.released, "released");
        part(t.modified, "modified");
        part(t.unknown, "unknown (the peer may have them)");
        part(t.not_sent, "not sent");
        if (reconnects_ != 0 || t.possible_duplicates != 0)
            text += std::format("; {}, {}", counted(reconnects_, "reconnect"),
                                counted(t.possible_duplicates, "possible duplicate"));
        text += std::format("; {}", duration_text(took_));
        if (t.done() > 1)
            text += std::format(", {}/s", grouped(static_cast<std::uint64_t>(rate)));
        if (stop_->requested())
            text += "; interrupted";
        out_.note(text);
        note(problem);
        note_failed_lines(failed);
    }

    send_settings const& s_;
    terminal out_{stdout, stderr, terminal::when_full::wait};
    platform::file_guard input_;  // of --input FILE
    std::optional<body_file> file_;
    outgoing_encoder encoder_;
    send_window window_;
    last_hop_filter last_hop_;
    std::unique_ptr<client::container> container_;
    client::connection connection_;
    client::sender sender_;
    std::optional<interrupt> stop_;
    progress live_{out_, "sent", "", wanted()};
    std::uint64_t number_ = 1;              // of the next message
    bool cut_short_ = false;                // a message was ready but was not submitted
    std::uint64_t done_ = 0;                // at the last show_progress()
    std::chrono::milliseconds blocked_{0};  // likewise
    clock::time_point advanced_;            // when sends last did not wait for credit
    bool stall_reported_ = false;
    std::optional<client::notifications<client::blocked_change>> blocked_changes_;
    bool held_back_ = false;  // the latest of those
    std::uint64_t done_unblocked_ = 0;
    clock::time_point unblocked_;
    write_watch writes_;
    clock::time_point written_;
    bool block_reported_ = false;
    bool file_timed_out_ = false;
    std::optional<outage_watch> outages_;
    bool joins_parts_ = false;
    std::uint64_t expired_ = 0;
    std::string late_end_;  // of the connection, when it had done its work
    std::uint64_t reconnects_ = 0;
    std::string release_cause_;
    std::uint64_t line_number_ = 0;
    std::uint64_t lines_sent_ = 0;  // up to this one
    bool input_left_ = false;       // sending stopped before the end of the input
    clock::time_point began_;
    std::chrono::duration<double> took_{0};
    bool silent_ = false;  // the peer, since Ctrl-C
    std::uint64_t turns_ = 0;
    std::uint64_t octets_ = 0;
    std::string problem_;
};

}  // namespace

int run_send(send_settings const& s) { return send_run{s}.execute(); }

}  // namespace sluice::tools
