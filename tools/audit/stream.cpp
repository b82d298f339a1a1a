// Framing, gaps and the checker.
#include "tools/audit/stream.hpp"

#include "tools/audit/preamble.hpp"
#include "tools/common/progress.hpp"

#include <algorithm>
#include <format>
#include <utility>

namespace sluice::tools {
namespace {

/// Whether `data` starts with a chain of frame or protocol headers, as far as it goes.
bool starts_like_frames(bytes_view data) noexcept
{
    constexpr int frames_tested = 16;
    int count = 0;
    for (; count != frames_tested && data.size() >= frame_header_size; ++count) {
        auto const start = data.first(frame_header_size);
        auto const head = read_frame_header(start.data());
        std::size_t size = head.size;
        if (same_bytes(start, protocol_header(protocol_id::amqp))
            || same_bytes(start, protocol_header(protocol_id::sasl)))
            size = frame_header_size;
        else if (head.data_offset != 2 || head.type > 1 || size < frame_header_size
                 || size > (1U << 24))
            return false;
        size = std::min(size, data.size());
        if (size > frame_header_size && data[frame_header_size] != std::byte{0})
            return false;
        data = data.subspan(size);
    }
    return count != 0;
}

bool starts_like_websocket_frames(bytes_view data)
{
    constexpr std::size_t bytes_tested = 256;
    constexpr std::byte binary_opcode{2};
    if ((data.front() & std::byte{0x7f}) != binary_opcode)
        return false;
    websocket_decoder trial{false};
    bytes payload;
    trial.decode(data.first(std::min(data.size(), bytes_tested)), payload);
    return trial.failure().empty() && starts_like_frames(payload);
}

}  // namespace

audit_stream::audit_stream(audit_report& report, std::string client, std::string server,
                           bool from_start)
    : report_{report},
      connection_{report.begin(std::move(client), std::move(server))},
      checker_{{.mid_stream = !from_start, .findings_max = 16'384}}
{
    for (auto& h : halves_) h.synchronized = from_start;
    auto const& options = report.options();
    if (options.page != nullptr)
        flows_.emplace(*options.page, report.describe(*connection_),
                       [this] { return report_.packet_text(at_.packet); });
    if (options.diagrams || flows_)
        checker_.observe([this](audit::observed_frame const& frame) { on_frame(frame); });
}

void audit_stream::set_framing(stream_framing framing)
{
    framing_ = framing;
    for (auto& h : halves_) {
        if (framing == stream_framing::websocket)
            h.websocket.emplace(true);
        if (framing == stream_framing::unknown)
            h.synchronized = false;
    }
}

void audit_stream::on_frame(audit::observed_frame const& frame)
{
    collect();  // the findings of the previous frame, while it is the latest in the history
    traced_frame const traced{frame};
    history_.add(traced);
    if (flows_)
        flows_->on_frame(traced);
}

void audit_stream::on_gap(audit::direction d)
{
    checker_.lost(d, at_.time);
    history_.add_gap(d, at_.time);
    if (flows_)
        flows_->on_gap(d, at_.time);
}

/// @returns the offset of the first frame in the segment, or its size if there is none.
std::size_t audit_stream::synchronize(audit::direction d, bytes_view segment)
{
    auto& h = of(d);
    auto const offsets = h.attempts++ < aligned_attempts ? 1 : segment.size();
    for (std::size_t at = 0; at != offsets; ++at) {
        auto const tail = segment.subspan(at);
        bool const handshake =
            at == 0 && starts_like_http(tail) && upgrade_of(tail) >= http_upgrade::websocket;
        if (framing_ != stream_framing::plain
            && (handshake || starts_like_websocket_frames(tail))) {
            h.websocket.emplace(handshake);
            framing_ = stream_framing::websocket;
            if (auto& other = of(audit::opposite(d)); other.synchronized && !other.websocket) {
                other.synchronized = false;  // unmasked payload was mistaken for plain AMQP
                on_gap(audit::opposite(d));
            }
        } else if (framing_ == stream_framing::websocket || !starts_like_frames(tail)) {
            continue;
        }
        h.synchronized = true;
        h.attempts = 0;
        return at;
    }
    return segment.size();
}

/// A server that speaks first shows the protocol too, as ActiveMQ does with OpenWire.
void audit_stream::take_first_bytes(audit::direction d, bytes_view segment, stamp at)
{
    bool const of_client = d == audit::direction::from_client;
    if (of_client)
        first_bytes_->insert(first_bytes_->end(), segment.begin(), segment.end());
    auto const preamble = read_preamble(of_client ? bytes_view{*first_bytes_} : segment);
    if (!preamble.protocol.empty()) {
        other_protocol_ = preamble.protocol;
        first_bytes_.reset();
        abandon(other_protocol_);
    } else if (!of_client) {
        auto waiting = std::exchange(first_bytes_, std::nullopt);
        feed(d, segment, at);
        first_bytes_ = std::move(waiting);
    } else if (!preamble.undecided) {
        start(preamble.size, at);
    }
}

void audit_stream::start(std::size_t preamble_size, stamp at)
{
    auto const first = *std::exchange(first_bytes_, std::nullopt);
    auto const rest = bytes_view{first}.subspan(preamble_size);
    if (rest.empty())
        return;
    bool const selects = framing_ == stream_framing::unknown && halves_[0].synchronized;
    if (selects && rest.front() == std::byte{0x16})
        abandon("TLS: forwarded, but not checked; terminate TLS in the proxy with --listen-tls and "
                "--forward-tls");
    else if (selects && rest.front() == std::byte{'G'})
        set_framing(stream_framing::websocket);
    feed(audit::direction::from_client, rest, at);
}

void audit_stream::feed(audit::direction d, bytes_view segment, stamp at)
{
    if (!failure_.empty() || segment.empty())
        return;
    if (first_bytes_)
        return take_first_bytes(d, segment, at);
    at_ = {std::max(at_.time, at.time), at.packet};
    auto& h = of(d);
    if (auto const skipped = h.synchronized ? 0 : synchronize(d, segment)) {
        if (totals().directions[0].frames + totals().directions[1].frames == 0
            && starts_like_tls_records(segment))
            return abandon(late_tls_unreadable);
        skipped_bytes_ += skipped;
        segment = segment.subspan(skipped);
        on_gap(d);
    }
    bytes payload;
    if (h.websocket) {
        h.websocket->decode(segment, payload);
        failure_ = h.websocket->failure();
        segment = payload;
    }
    if (!segment.empty())
        checker_.feed(d, segment, at_.time);
    collect();
}

void audit_stream::lost(audit::direction d, std::uint64_t count, stamp at)
{
    if (!failure_.empty())
        return;
    at_ = {std::max(at_.time, at.time), at.packet};
    if (d == audit::direction::from_client)
        first_bytes_.reset();
    auto& h = of(d);
    h.synchronized = h.synchronized && (!h.websocket || h.websocket->skip(count))
                     && checker_.skip_payload(d, count, at_.time);
    if (!h.synchronized)
        on_gap(d);
    collect();
}

void audit_stream::set_outage(transport_outage const& outage, audit::time_point now)
{
    outages_[static_cast<std::size_t>(outage.direction)] = outage.cause;
    for (std::size_t d = 0; d != 2; ++d)  // a network that is down carries nothing either way
        checker_.set_blocked(static_cast<audit::direction>(d),
                             outages_[d] != stall_cause::unknown
                                 || outages_[1 - d] == stall_cause::unacknowledged,
                             std::max(at_.time, now));
    if (flows_)
        flows_->on_outage(outage, now);
}

void audit_stream::transport_ended(audit::direction d, bool reset, audit::time_point now)
{
    if (flows_ && failure_.empty())
        flows_->on_transport_end(d, reset, now);
}

void audit_stream::set_in_flight(audit::direction d, std::optional<audit::time_point> since)
{
    if (flows_)
        flows_->set_in_flight(d, since);
}

void audit_stream::advance(audit::time_point now)
{
    if (!failure_.empty())
        return;
    checker_.advance(now);
    collect();
}

void audit_stream::end(audit::ending ending, std::string how, audit::time_point now,
                       std::uint64_t packet)
{
    if (first_bytes_)
        start(read_preamble(*first_bytes_).size, {.time = now});
    if (flows_)
        flows_->finish(how, now, report_.packet_text(packet));
    if (!other_protocol_.empty())
        return report_.other_protocol(other_protocol_);
    if (auto const& ws = halves_[0].websocket;
        failure_.empty() && ws && totals().directions[0].bytes + totals().directions[1].bytes == 0)
        failure_ = "HTTP or WebSocket without AMQP data: not checked";
    if (!failure_.empty())
        return report_.unchecked(std::move(connection_), failure_, failure_ != late_tls_unreadable);
    checker_.finish(ending);
    at_.packet = 0;
    collect();
    if (skipped_bytes_ != 0)
        report_.remark(std::format("#{}: skipped {} to find the start of a frame", number(),
                                   counted(skipped_bytes_, "byte")));
    report_.end(std::move(connection_), checker_, std::move(how));
}

}  // namespace sluice::tools
