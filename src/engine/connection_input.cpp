// Octets into frames, frames to where they belong. [2.2, 2.3, 2.4]
#include "codec/text_encoding.hpp"
#include "codec/wording.hpp"
#include "detail/body_assembler.hpp"
#include "detail/creation_order.hpp"
#include "detail/workaround_switches.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/engine/detail/fault_of.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <cassert>
#include <cstring>
#include <utility>

namespace sluice::engine {
namespace {

/// What somebody speaks whose first octets, in hexadecimal, are no header of AMQP 1.0; or nothing.
std::string guess(std::string_view hex, bool listener)
{
    if (hex.starts_with("1503") || hex.starts_with("1603"))
        return listener ? " (TLS; this port is unencrypted, use amqp:// or ws://)"
                        : " (TLS; use amqps:// or wss://, or the peer's unencrypted port)";
    if (hex.starts_with("48545450") || hex.starts_with("47455420"))
        return " (HTTP; is the port for ws:// or wss://?)";
    if (hex.starts_with("414d515002"))
        return " (it asks for TLS; use amqps://, or the peer's unencrypted port)";
    if (hex == "414d515000000901" || hex.starts_with("414d51500101"))
        return " (an older AMQP, such as 0-9-1; enable AMQP 1.0, on RabbitMQ 3 with the "
               "plugin rabbitmq_amqp1_0)";
    return {};
}

}  // namespace

/// A listener holds its peers to the size that SASL frames may have; what servers say may be
/// longer. [5.3.1]
std::uint32_t connection::frame_size_limit() const noexcept
{
    return layer_in_ == layer::sasl && options_.listener ? frame_size_min_max
                                                         : options_.max_frame_size;
}

// Data offset 2, type 0, any channel, and the descriptor of a transfer: the octets behind a frame's
// size, compared at once.
constexpr auto transfer_start = std::bit_cast<std::uint64_t>(
    std::array<std::uint8_t, 8>{0x02, 0x00, 0x00, 0x00, 0x00, 0x53, 0x14, 0x00});
constexpr auto transfer_mask = std::bit_cast<std::uint64_t>(
    std::array<std::uint8_t, 8>{0xff, 0xff, 0x00, 0x00, 0xff, 0xff, 0xff, 0x00});

/// The usual case, and within it what comes most: a transfer that lies whole in the input goes
/// straight to its session.
inline std::size_t connection::take(bytes_view in)
{
    constexpr std::size_t shortest = frame_header_size + 4;
    if (state_ != connection_state::opened || reported_ || in.size() < shortest) [[unlikely]]
        return take_any(in);
    auto const h = read_frame_header(in.data());
    auto const* const body = in.data() + frame_header_size;
    std::uint64_t start = 0;
    std::memcpy(&start, in.data() + 4, sizeof start);
    auto const plain_transfer = (start & transfer_mask) == transfer_start;
    auto const whole =
        h.size >= shortest && h.size <= in.size() && h.size <= options_.max_frame_size;
    auto* const s = find_remote(h.channel);
    if (!plain_transfer || !whole || !s)
        return take_any(in);
    ++counters_.frames_received;
    if (s->takes_frames())
        s->on_transfer({body, h.size - frame_header_size});
    return h.size;
}

std::size_t connection::receive(bytes_view in, time_point now)
{
    if (!clock_started_)
        std::ignore = tick(now);
    if (!output_started_)
        start_output();
    std::size_t taken = 0;
    auto const between = options_.writes_between;
    auto const before = std::exchange(last_received_, now);  // Sessions time their frames by it.
    while (taken < in.size() && events_.size() < options_.events_max && !(between && must_wait()))
        taken += reader_.empty() ? take(in.subspan(taken)) : take_any(in.subspan(taken));
    if (taken == 0)
        last_received_ = before;
    counters_.bytes_received += taken;
    return taken;
}

std::size_t connection::take_any(bytes_view in)
{
    using found = detail::frame_reader::found;
    if (state_ == connection_state::ended)
        return in.size();  // input is discarded
    if (bodies_ && bodies_->is_staging())
        return take_staged(in);
    auto const read = reader_.read(in, awaits_header(), frame_size_limit());
    if (read.what == found::large_start)
        stage_transfer(read.size);
    if (read.what == found::nothing || read.what == found::large_start)
        return read.used;
    if (read.what == found::bad_size)
        refuse_size(read.size);
    else if (awaits_header())
        on_protocol_header(read.data);
    else
        on_frame(read.data);
    reader_.clear();
    return read.used;
}

void connection::refuse_size(std::size_t size)
{
    auto const frame = "frame of " + quantity(size, "byte") + "; ";
    if (size < frame_header_size)
        return fail(error::frame_too_small, condition::framing_error,
                    frame + "the header alone has 8 [2.3.1]");
    fail(error::frame_too_large, condition::framing_error,
         frame + "max-frame-size is " + std::to_string(frame_size_limit()) + " [2.7.1, 5.3.1]");
}

/// If the reader holds the start of a transfer, its payload goes straight to its delivery.
void connection::stage_transfer(std::size_t size)
{
    auto const frame = reader_.buffered();
    std::uint64_t start = 0;
    std::memcpy(&start, frame.data() + 4, sizeof start);
    auto* const s = find_remote(read_frame_header(frame.data()).channel);
    if (!opened() || reported_ || (start & transfer_mask) != transfer_start || !s)
        return;
    auto piece = frame.subspan(frame_header_size);
    transfer t;
    if (decode(piece, t) || piece.empty())
        return;
    auto* const l = s->find_remote(t.handle);
    auto const head = frame.size() - piece.size();
    s->inbox_.stage(l && l->role() == role::receiver ? static_cast<receiver*>(l) : nullptr, t,
                    piece, size - head);
    reader_.keep(head);
}

std::size_t connection::take_staged(bytes_view in)
{
    auto const used = bodies_->continue_frame(in);
    if (bodies_->is_staging())
        return used;
    auto const payload = bodies_->staged();
    auto* const s = find_remote(read_frame_header(reader_.buffered().data()).channel);
    if (opened() && !reported_ && s) {
        ++counters_.frames_received;
        if (s->takes_frames())
            s->on_staged_transfer(reader_.buffered().subspan(frame_header_size), payload);
    } else {  // something has ended meanwhile
        auto const frame = reader_.join(payload);
        bodies_->end_frame();
        on_frame(frame);
    }
    bodies_->end_frame();
    reader_.clear();
    return used;
}

void connection::refuse_header(std::string text, sluice::error code)
{
    // "…sends the protocol header that it supports and closes" [2.2]
    auto const after_sasl = layer_in_ == layer::sasl_header;
    if (options_.listener && (!header_sent_ || after_sasl))
        queue_header(options_.sasl == sasl_mode::none || after_sasl ? protocol_id::amqp
                                                                    : protocol_id::sasl);
    error_ = {.condition = condition::framing_error, .description = std::move(text), .info = {}};
    step(connection_event::transport_lost);
    finish(make_error_code(code));
}

void connection::on_protocol_header(bytes_view header)
{
    if (same_bytes(header, protocol_header(protocol_id::sasl)) && layer_in_ == layer::header)
        return on_sasl_header();
    if (same_bytes(header, protocol_header(protocol_id::amqp)))
        return on_amqp_header();
    auto const hex = hex_text(header);
    refuse_header("the peer's first bytes are " + hex + guess(hex, options_.listener)
                  + ", not an AMQP 1.0 protocol header [2.2]");
}

void connection::on_sasl_header()
{
    if (options_.sasl == sasl_mode::none)
        return refuse_header("the peer requires SASL, which is disabled here [5.3.1]",
                             options_.listener ? error::invalid_protocol_header
                                               : error::sasl_required);
    layer_in_ = layer::sasl;
    if (options_.listener) {
        queue_header(protocol_id::sasl);
        ++counters_.frames_written;  // the mechanisms
    }
    sasl_.start(options_.listener, preamble_);
}

void connection::on_sasl_frame(bytes_view body)
{
    auto const queued = preamble_.size();
    auto next = sasl_.on_frame(body, preamble_);
    if (preamble_.size() > queued)
        ++counters_.frames_written;
    if (next.event == event_kind::sasl_outcome && !next.failure) {
        layer_in_ = layer::sasl_header;  // only an AMQP header may follow
        queue_header(protocol_id::amqp);
    }
    if (next.event && next.failure)
        emit({.kind = *next.event, .code = make_error_code(*next.failure)});
    else if (next.event)
        emit({.kind = *next.event});
    if (next.failure)
        end_output(*next.failure, std::move(next.text), next.condition);
}

void connection::on_amqp_header()
{
    auto const without_sasl = !sasl_.started();
    if (without_sasl && options_.sasl == sasl_mode::required && options_.listener)
        return refuse_header("the peer skipped SASL, which is required here [5.3.1]");
    if (without_sasl && options_.sasl != sasl_mode::none && !options_.listener)
        return refuse_header(
            "the peer replied with a plain AMQP header: it has no SASL layer [5.3.1]");
    layer_in_ = layer::amqp;
    step(connection_event::receive_header);
    if (options_.listener)
        queue_header(protocol_id::amqp);
}

void connection::on_frame(bytes_view frame)
{
    ++counters_.frames_received;
    auto const h = read_frame_header(frame.data());
    auto const body_at = std::size_t{h.data_offset} * 4;
    if (body_at < frame_header_size || body_at > frame.size())
        return fail(error::frame_too_small, condition::framing_error,
                    "data offset " + std::to_string(h.data_offset) + " in a frame of "
                        + std::to_string(frame.size()) + " bytes [2.3.1]");
    auto const body = frame.subspan(body_at);
    auto const expected = layer_in_ == layer::sasl ? frame_type::sasl : frame_type::amqp;
    if (h.type != static_cast<std::uint8_t>(expected))
        return fail(error::unknown_frame_type, condition::framing_error,
                    "frame of type " + std::to_string(h.type) + "; expected "
                        + (expected == frame_type::sasl ? "1, SASL" : "0, AMQP") + " [2.3.1]");
    if (layer_in_ == layer::sasl)
        return on_sasl_frame(body);
    if (body.empty())
        return;  // a heartbeat [2.4.5]
    on_amqp_frame(h.channel, body);
}

void connection::on_amqp_frame(std::uint16_t channel, bytes_view body)
{
    auto const descriptor = peek_descriptor(body);
    if (descriptor == 0x18)
        return on_close(body);
    if (close_sent_ || reported_)
        return;  // dropped until the peer's close [2.4.6]
    if (descriptor == 0x10 && channel != 0 && options_.listener && remote_bytes_.empty())
        return fail(error::frame_out_of_state, condition::framing_error,
                    "open on channel " + std::to_string(channel)
                        + "; it must use channel 0 [2.4.1]");
    if (descriptor == 0x10)
        return on_open(body);
    if (descriptor < 0x11 || descriptor > 0x17)
        return fail(error::invalid_descriptor, condition::decode_error,
                    descriptor == 0 ? "frame body without a descriptor [2.3.2]"
                                    : "descriptor " + std::to_string(descriptor)
                                          + " names no performative [2.7]");
    if (remote_bytes_.empty())
        return fail(error::frame_out_of_state, condition::illegal_state,
                    frame_name(descriptor) + " before open [2.4.1]");
    auto* const s = find_remote(channel);
    if (!s && ignores_late_flows_ && descriptor == 0x13 && channel == 0xffff)
        return;
    if (!s && channel > options_.channel_max)
        return fail(error::channel_max_exceeded, condition::framing_error,
                    (descriptor == 0x11 ? "begin on channel " : "frame on channel ")
                        + std::to_string(channel) + "; channel-max is "
                        + std::to_string(options_.channel_max) + " [2.7.1]");
    if (descriptor == 0x11)
        return on_begin(channel, body);
    if (!s)
        return fail(error::frame_out_of_state, condition::illegal_state,
                    frame_name(descriptor) + " on channel " + std::to_string(channel)
                        + ", which has no session [2.5.1]");
    s->on_frame(descriptor, body);
}

void connection::on_open(bytes_view body)
{
    if (!remote_bytes_.empty())
        return fail(error::frame_out_of_state, condition::illegal_state, "a second open [2.4.1]");
    remote_bytes_.assign(body.begin(), body.end());
    if (auto text = detail::fault_of(remote_bytes_, remote_); !text.empty())
        return fail(error::invalid_value, condition::decode_error, std::move(text));
    // Broker-J 10.1 refuses a connection with such an open, and gives the reason in its close.
    if (!options_.listener && remote_.max_frame_size == 0 && remote_.channel_max == 0) {
        step(connection_event::receive_open);
        close_announced_ = true;
        return;
    }
    if (remote_.max_frame_size < frame_size_min_max)
        return fail(error::invalid_value, condition::invalid_field,
                    "open.max-frame-size is " + std::to_string(remote_.max_frame_size)
                        + "; at least 512 is required [2.7.1]");
    outgoing_frame_max_ = std::min(remote_.max_frame_size, options_.outgoing_frame_max);
    channel_max_ = std::min(options_.channel_max, remote_.channel_max);
    // Half of what the peer gives, so that a late timer does no harm. [2.4.5]
    auto const idle = remote_.idle_time_out.value_or(0);
    heartbeat_ms_ = idle == 0 ? 0 : std::max(1u, idle / 2);
    [[maybe_unused]] auto const in_state = step(connection_event::receive_open);
    assert(in_state);
    for (map_reader in{remote_.properties}; auto const e = in.next();)
        if (as_text(e->key) == failed_open)
            close_announced_ = as<bool>(e->value).value_or(false);
    if (options_.applies_workarounds)
        detail::workaround_switches::enable(*this);
    if (state_ == connection_state::opened)
        tell_opened();
    else if (!open_wanted_)
        emit({.kind = event_kind::connection_requested});
    // Sessions that were begun beyond the channel-max that is known only now end unsent. [2.7.1]
    for (std::size_t i = local_channels_.size(); i-- > std::size_t{channel_max_} + 1;)
        if (auto* const s = local_channels_[i])
            s->on_connection_lost(make_error_code(error::channel_max_exceeded), {});
    for (auto* const s : detail::creation_order::of(sessions_)) s->drop_too_large();
}

void connection::on_begin(std::uint16_t channel, bytes_view body)
{
    if (remote_.max_frame_size == 0)
        return fail(error::invalid_value, condition::invalid_field,
                    "open.max-frame-size is 0; at least 512 is required [2.7.1]");
    sluice::begin b;
    if (auto text = detail::fault_of(body, b); !text.empty())
        return fail(error::invalid_value, condition::decode_error, std::move(text));
    if (find_remote(channel))
        return fail(error::frame_out_of_state, condition::illegal_state,
                    "begin on channel " + std::to_string(channel)
                        + ", which has a session [2.5.1]");
    session* s = nullptr;
    if (b.remote_channel) {
        s = *b.remote_channel < local_channels_.size() ? local_channels_[*b.remote_channel]
                                                       : nullptr;
        if (!s || s->has_remote_channel_ || s->state_ == session_state::unmapped)
            return fail(error::frame_out_of_state, condition::invalid_field,
                        "begin with remote-channel " + std::to_string(*b.remote_channel)
                            + ", which has no pending begin [2.7.2]");
    } else {
        s = &keep(std::unique_ptr<session>{new session{*this, {}}});
    }
    remote_channels_[channel] = s;
    s->remote_channel_ = channel;
    s->has_remote_channel_ = true;
    s->on_begin(b, body);
    pause_if_numbers_are_used_up(nullptr);
    if (!b.remote_channel)
        emit({.kind = event_kind::session_requested, .session = s});
}

void connection::on_close(bytes_view body)
{
    sluice::close c;
    if (auto text = detail::fault_of(body, c); !text.empty())
        return fail(error::invalid_value, condition::decode_error, std::move(text));
    if (options_.listener && remote_bytes_.empty() && !reported_)
        return fail(error::frame_out_of_state, condition::illegal_state,
                    "close before open [2.4.6]");
    if (c.error)
        error_ = amqp_error::from(c.error);
    closed_by_peer_ = !close_sent_;
    if (!step(connection_event::receive_close))
        return;  // a second close
    if (state_ == connection_state::ended) {
        return finish(c.error ? make_error_code(error::connection_closed_by_peer)
                              : std::error_code{});
    }
    close_wanted_ = true;
    close_overtakes_ = true;
    close_error_ = {};
    finish(make_error_code(error::connection_closed_by_peer));
}

}  // namespace sluice::engine
