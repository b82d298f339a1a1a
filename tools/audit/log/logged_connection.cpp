// The handshake, the sides, and the checking of frames.
#include "tools/audit/log/logged_connection.hpp"

#include "tools/audit/report/page.hpp"

#include <algorithm>
#include <utility>

namespace sluice::tools::frame_log {

traced_frame logged_frame::decoded() const
{
    return traced_frame{{.number = 1,
                         .header = read_frame_header(encoding.data()),
                         .body = bytes_view{encoding}.subspan(frame_header_size)}};
}

logged_connection::logged_connection(log_format const& format, std::string_view name,
                                     log_side assumed, std::shared_ptr<name_use> use)
    : format_{format},
      name_{name},
      side_{format.server_only ? log_side::server : assumed},
      knows_side_{format.server_only},
      use_{std::move(use)}
{
}

bool logged_connection::continues_with(line_kind kind, bool sent) noexcept
{
    int step = 6;
    bool repeatable = false;
    switch (kind) {
    case line_kind::sasl_header: step = 1; break;
    case line_kind::sasl_mechanisms:
    case line_kind::sasl_init: step = 2; break;
    case line_kind::amqp_header: step = 4; break;
    case line_kind::open: step = 5; break;
    default: repeatable = true; step = is_sasl_frame(kind) ? 3 : 6;
    }
    auto& reached = steps_[sent ? 1 : 0];
    if (step <= reached && !repeatable)
        return false;
    // Only the start of a connection shows that the lines belong to just one.
    if (step == 6 && steps_ == std::array{0, 0}) {
        reports_findings = !name_.empty();
        mixture_.emplace(side_ == log_side::client);
    }
    reached = std::max(reached, step);
    return true;
}

void logged_connection::learn_side(traced_frame const& frame, bool sent)
{
    auto const& content = frame.content;
    std::optional<bool> from_client;
    if (frame.header.type == static_cast<std::uint8_t>(frame_type::sasl))
        from_client = std::holds_alternative<sasl_init>(content)
                      || std::holds_alternative<sasl_response>(content);
    else if (std::holds_alternative<open>(content) && opened_[sent ? 0 : 1])
        from_client = false;  // the second open
    else if (auto const* const b = std::get_if<begin>(&content);
             b != nullptr && format_.zero == zeros::exact)
        from_client = !b->remote_channel;
    if (from_client) {
        side_ = *from_client == sent ? log_side::client : log_side::server;
        knows_side_ = true;
    }
}

void logged_connection::read(logged_frame const& frame, std::uint64_t position)
{
    auto const decoded = frame.decoded();
    if (!knows_side_ && !stream_)
        learn_side(decoded, frame.sent);
    opened_[frame.sent ? 1 : 0] |= std::holds_alternative<open>(decoded.content);
    closed_[frame.sent ? 1 : 0] |= std::holds_alternative<close>(decoded.content);
    if (auto const* const outcome = std::get_if<sasl_outcome>(&decoded.content))
        refused_ = outcome->code != sasl_code::ok;
    if (frame.gap_before)
        continuity_.forget();
    continuity_.add(decoded, frame.sent, position);
    // Threads that log after writing can swap the lines of one connection.
    use_->mixed |= continuity_.went_back() && (mixture_ || !format_.logs_after_writing);
    bool const trails_own_close = format_.logs_after_closing && frame.sent && closed_[1]
                                  && !std::holds_alternative<close>(decoded.content);
    if (mixture_ && !use_->mixed && !trails_own_close) {
        if (frame.gap_before)
            mixture_->forget();
        use_->mixed =
            mixture_->contradicts(decoded, frame.encoding,
                                  is_from_client(frame.sent) ? audit::direction::from_client
                                                             : audit::direction::from_server);
    }
    last_position = position;
}

bool logged_connection::is_early_reply(logged_frame const& frame) const
{
    return format_.logs_after_writing && !frame.sent && !frame.gap_before && opened_[1]
           && continuity_.is_early_reply(frame.decoded());
}

bool logged_connection::check(logged_frame const& frame, std::uint64_t position,
                              log_clock const& clock, audit_report& report)
{
    bool const is_first = !stream_;
    if (is_first) {
        // Broker-J names a connection by its client's address, the others by an object of theirs.
        auto const own = std::string{format_.name}
                         + (name_.empty() || format_.server_only ? "" : " [" + name_ + "]");
        auto const peer = format_.server_only ? name_ : "peer";
        bool const client = side_ == log_side::client;
        stream_.emplace(report, client ? own : peer, client ? peer : own, false);
        stream_->set_framing(stream_framing::plain);
        skipped_ = skipped_rules(format_, clock.has_times());
        if (mixture_ && format_.logs_after_closing)  // the frame may be another process's
            skipped_.set(static_cast<std::size_t>(audit::rule::frame_after_close));
        if (clock.has_whole_seconds())
            stream_->set_clock_tick(std::chrono::seconds{1});
        stream_->excuse([this](audit::finding const& f) {
            return excused_ || skipped_[static_cast<std::size_t>(f.rule)];
        });
    }
    auto const verdict = continuity_.judge(position);
    excused_ = verdict.doubtful || !reports_findings || ignores_order_;
    // If lines are missing nearby, a pause may be the time in which nothing was logged.
    auto const* const page = report.options().page;
    bool const unlogged =
        verdict.doubtful && page != nullptr && frame.at.time - last_time_ >= page->stall_min();
    if (!is_first && (frame.gap_before || verdict.gap_before || unlogged || ignores_order_))
        mark_gap(frame.at);
    stream_->feed(is_from_client(frame.sent) ? audit::direction::from_client
                                             : audit::direction::from_server,
                  frame.encoding, frame.at);
    last_time_ = std::max(last_time_, frame.at.time);
    return verdict.gap_before && !frame.gap_before && !ignores_order_;
}

void logged_connection::mark_gap(stamp at)
{
    for (auto const d : {audit::direction::from_client, audit::direction::from_server})
        stream_->lost(d, 1, at);
}

void logged_connection::finish(std::string still_open, audit::time_point log_end)
{
    if (!stream_)
        return;
    if (ignores_order_) {
        excused_ = lacks_lines = true;
        mark_gap({.time = last_time_});
    }
    // Otherwise the connection may have ended, or gone on, at any time after its last frame.
    bool const lasted = format_.logs_disconnects && !is_closed() && !lacks_lines;
    bool const may_lack_close = lacks_lines && !closed_[0] && !closed_[1];
    auto how = !is_closed()     ? std::move(still_open)
               : may_lack_close ? "ended after a gap"
                                : "closed";
    stamp at{.time = lasted ? log_end : last_time_};
    if (disconnected_ && !lacks_lines)
        at = *disconnected_;
    stream_->end(audit::ending::cut, std::move(how), std::max(last_time_, at.time), at.packet);
    stream_.reset();
}

}  // namespace sluice::tools::frame_log
