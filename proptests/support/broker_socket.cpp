// The simulated broker's input and output, frame by frame.
#include "broker_socket.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/fields.hpp>
#include <sluice/codec/frame.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>

namespace sluice::prop {
namespace {

constexpr std::size_t frame_header_bytes = 8;

std::size_t big_endian(bytes_view digits)
{
    std::size_t number = 0;
    for (auto const digit : digits) number = number << 8U | std::to_integer<std::size_t>(digit);
    return number;
}

/// The protocol header counts as a frame without a body.
std::size_t size_of_frame(bytes_view start)
{
    return start[0] == std::byte{'A'} ? frame_header_bytes : big_endian(start.first(4));
}

/// The echo flag is the last field of a flow in which the engine sets it.
void clear_echoes(std::span<std::byte> frames)
{
    constexpr std::byte encoded_false{0x42};
    while (!frames.empty()) {
        auto const frame = frames.first(size_of_frame(frames));
        bytes_view body = frame.subspan(frame_header_bytes);
        if (flow f; peek_descriptor(body) == composite_traits<flow>::descriptor && !decode(body, f)
                    && f.echo)
            frame.back() = encoded_false;
        frames = frames.subspan(frame.size());
    }
}

}  // namespace

broker_socket::broker_socket(std::unique_ptr<net::byte_stream> stream,
                             broker_manners const& manners)
    : stream_{std::move(stream)},
      queues_ahead_{manners.queues_ahead},
      asks_for_window_{manners.asks_for_window},
      answers_echo_{manners.answers_echo},
      input_(std::max(2'048U, manners.frame_size)),
      scratch_(input_.size())
{
}

bool broker_socket::read(engine::connection& to, engine::time_point now,
                         std::function<void()> const& on_frame,
                         std::function<void(ending)> const& before_ending)
{
    if (queues_ahead_) {
        flush();
        if (!is_flushed())
            return !is_broken_;
    }
    net::error_code code;
    while (!code) {
        std::span in{input_.data(), stream_->read_some(boost::asio::buffer(input_), code)};
        while (!in.empty()) {
            bytes_view part = in.first(scan(in));
            in = in.subspan(part.size());
            if (auto const next = std::exchange(ending_, std::nullopt))
                before_ending(*next);
            while (!part.empty()) {
                part = part.subspan(to.receive(part, now));
                on_frame();
            }
        }
    }
    return code == boost::asio::error::would_block;
}

std::size_t broker_socket::scan(std::span<std::byte> in)
{
    constexpr std::size_t kept_max = 512;
    auto const end =
        scanned_ < frame_header_bytes ? frame_header_bytes : size_of_frame(frame_start_);
    auto const size = std::min(in.size(), end - scanned_);
    auto const kept = in.first(std::min(size, kept_max - frame_start_.size()));
    frame_start_.insert(frame_start_.end(), kept.begin(), kept.end());
    scanned_ += size;
    if (scanned_ >= frame_header_bytes && scanned_ >= size_of_frame(frame_start_)) {
        count_frame();
        if (!answers_echo_ && frame_start_.size() == scanned_) {
            clear_echoes(frame_start_);
            in[size - 1] = frame_start_.back();
        }
        frame_start_.clear();
        scanned_ = 0;
    }
    return size;
}

void broker_socket::count_frame()
{
    bytes_view const frame{frame_start_};
    auto body = frame.subspan(frame_header_bytes);
    auto const channel = big_endian(frame.subspan(6, 2));
    auto const kind = peek_descriptor(body);
    if (attach a; kind == composite_traits<attach>::descriptor && !decode(body, a))
        frames_.erase({channel, a.handle.value});
    if (detach d; kind == composite_traits<detach>::descriptor && !decode(body, d))
        ending_ = {channel, d.handle};
    if (kind == composite_traits<end>::descriptor)
        ending_ = {channel};
    if (transfer t; kind == composite_traits<transfer>::descriptor && !decode(body, t)) {
        auto& count = frames_[{channel, t.handle.value}];
        delivery_frames_max_ = std::max(delivery_frames_max_, ++count);
        if (!t.more || t.aborted)
            count = 0;
    }
}

void broker_socket::write(engine::connection& from, engine::time_point now)
{
    flush();
    while (has_room() && pull(from, now)) flush();
}

bool broker_socket::widen_window(engine::connection& of, engine::session const& session,
                                 engine::time_point now) const
{
    if (scanned_ != 0)
        return false;
    auto const& theirs = session.remote_begin();
    auto const received = static_cast<std::uint32_t>(session.counters().transfers_received);
    bytes frame(frame_header_bytes);
    append(frame, flow{.next_incoming_id = session.next_outgoing_id(),
                       .incoming_window = 1,
                       .next_outgoing_id = theirs.next_outgoing_id + received,
                       .outgoing_window = theirs.outgoing_window});
    write_frame_header(frame.data(), static_cast<std::uint32_t>(frame.size()), frame_type::amqp,
                       session.remote_channel());
    return of.receive(frame, now) == frame.size() && session.remote_incoming_window() > 0;
}

bool broker_socket::pull(engine::connection& from, engine::time_point now)
{
    auto const frames = std::span{scratch_}.first(from.write(scratch_, now));
    if (frames.empty())
        return false;
    if (!asks_for_window_)
        clear_echoes(frames);
    output_.emplace_back(frames.begin(), frames.end());
    return true;
}

void broker_socket::flush()
{
    net::error_code code;
    while (!code && !output_.empty()) {
        written_ += stream_->write_some(boost::asio::buffer(output_.front()) + written_, code);
        if (written_ == output_.front().size()) {
            output_.pop_front();
            written_ = 0;
        }
    }
    is_broken_ = code && code != boost::asio::error::would_block;
}

}  // namespace sluice::prop
