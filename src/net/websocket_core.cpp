// A WebSocket's octets, in and out.
#include "net/websocket_core.hpp"

#include "net/core_stream.hpp"
#include "net/spare_buffer.hpp"

#include <sluice/codec/printable.hpp>

#include <boost/beast/core/error.hpp>
#include <boost/beast/websocket/error.hpp>

namespace sluice::net {
namespace {

namespace asio = boost::asio;
namespace websocket = boost::beast::websocket;

constexpr std::size_t busy_read = std::size_t{64} * 1024;
/// Of what we send. With its header, it is the most that Asio passes to one write.
constexpr std::size_t message_max = std::size_t{64} * 1024 - 8;
constexpr unsigned messages_per_write = 4;
/// Of the input that is kept after a reset. It exceeds a socket's usual buffer.
constexpr std::size_t rest_max = std::size_t{32} << 20;

enum class fault { truncated = 1, text = 2 };

class websocket_errors final : public boost::system::error_category {
public:
    char const* name() const noexcept override { return "websocket"; }
    std::string message(int value) const override
    {
        return value == static_cast<int>(fault::text)
                   ? "the peer sent a text message; AMQP requires binary messages"
                   : "the WebSocket was cut off without a close frame; data may be missing";
    }
};

error_code make(fault f) noexcept
{
    static websocket_errors const instance;
    return {static_cast<int>(f), instance};
}

}  // namespace

websocket_core::websocket_core(std::unique_ptr<byte_stream> inner) : ws_{std::move(inner)}
{
    ws_.binary(true);
    ws_.auto_fragment(false);
    ws_.write_buffer_bytes(message_max);  // A client masks this much for each write.
    ws_.read_message_max(0);  // none is held whole
}

std::span<char> websocket_core::input() noexcept
{
    return large_input_.empty() ? std::span<char>{small_input_} : large_input_;
}

std::size_t websocket_core::take_input(asio::mutable_buffer into) noexcept
{
    auto const n = asio::buffer_copy(into, asio::buffer(input().data() + taken_, filled_ - taken_));
    taken_ += n;
    return n;
}

std::size_t websocket_core::read_some(asio::mutable_buffer into, error_code& ec)
{
    constexpr int reads_max = 64;
    ec = {};
    auto n = take_input(into);
    for (int i = 0; i != reads_max && n < into.size() && !reading_ && !read_end_ && !closed_; ++i) {
        ws_.next_layer().run_here([this] { start_read(); });
        n += take_input(into + n);
    }
    if (n > 0)
        return n;
    if (closed_)
        ec = asio::error::operation_aborted;
    else if (read_end_)
        ec = read_end_;
    else
        ec = asio::error::would_block;
    return 0;
}

/// Each protocol header gets a message of its own, because some servers read it as one. The second
/// header is found by following the SASL frames before it.
std::size_t websocket_core::next_message_size(std::string_view data) noexcept
{
    constexpr std::size_t header_size = 8;
    constexpr char sasl_protocol_id = 3;
    if (phase_ != phase::amqp && frame_left_ == 0) {
        if (data.size() >= header_size && data.starts_with("AMQP")) {
            frame_left_ = header_size;
            phase_ = data[4] == sasl_protocol_id ? phase::sasl : phase::amqp;
        } else if (data.size() >= header_size && phase_ == phase::sasl) {
            for (auto const c : data.substr(0, 4))
                frame_left_ = frame_left_ << 8 | static_cast<unsigned char>(c);
        } else {
            phase_ = phase::amqp;
        }
    }
    auto size = std::min(data.size(), message_max);
    if (frame_left_ > 0) {
        size = std::min(size, frame_left_);
        frame_left_ -= size;
    }
    return size;
}

std::string websocket_core::close_reason() const
{
    auto const& frame = ws_.reason();
    if (!frame || (frame.code == websocket::close_code::normal && frame.reason.empty()))
        return {};
    return "the peer closed the WebSocket with code " + std::to_string(frame.code)
           + (frame.reason.empty() ? ""
                                   : ": " + printable({frame.reason.data(), frame.reason.size()}));
}

std::size_t websocket_core::write_some(asio::const_buffer from, error_code& ec)
{
    ec = closed_ ? error_code{asio::error::operation_aborted} : write_end_;
    if (!ec && writing_)
        ec = asio::error::would_block;
    if (ec || from.size() == 0)
        return 0;
    std::string_view left{static_cast<char const*>(from.data()), from.size()};
    for (unsigned count = 1; !left.empty() && !writing_ && !write_end_; ++count) {
        auto const message = left.substr(0, next_message_size(left));
        left.remove_prefix(message.size());
        auto const is_followed = !left.empty() && count % messages_per_write != 0;
        ws_.next_layer().run_here(
            [&] { start_write(count == 1 ? copy_of(message) : message, is_followed); });
    }
    return from.size() - left.size();
}

/// Beast holds a message back while a read answers a control frame, so the first of a call is
/// copied. Once that one is written, no read runs before the call returns.
std::string_view websocket_core::copy_of(std::string_view message)
{
    output_ = take_spare(buffer_use::message);
    output_.assign(message.begin(), message.end());
    return {output_.data(), output_.size()};
}

void websocket_core::start_write(std::string_view message, bool is_followed)
{
    writing_ = true;
    auto const write = [&] {
        ws_.async_write(
            asio::buffer(message),
            [self = shared_from_this()](error_code code, std::size_t) { self->on_written(code); });
    };
    is_followed ? ws_.next_layer().gather(write) : write();
}

/// After a reset, the write ends only when the remaining input is in the buffer. The owner then
/// reads it without a wait.
void websocket_core::on_written(error_code ec)
{
    if (auto const reset = ws_.next_layer().hidden_reset()) {
        awaits_rest_ = !read_end_ && !closed_ && filled_ - taken_ < rest_max;
        if (awaits_rest_)
            return start_read();
        ec = reset;
    }
    writing_ = false;
    keep_spare(buffer_use::message, output_);
    // Beast aborts writes once a read has met the end. As after a reset, input may be left.
    if (ec && !write_end_)
        write_end_ = ec == asio::error::operation_aborted ? asio::error::broken_pipe : ec;
    if (ending_ && !closed_ && !ec)
        start_close();
    wake(readiness::write);
}

/// Only after a reset does a read begin before the earlier input has been taken.
void websocket_core::make_room()
{
    auto const kept = filled_ - taken_;
    if (kept > 0 && filled_ < input().size())
        return;
    if (kept > 0) {
        std::vector<char> larger(2 * kept + busy_read);
        std::ranges::copy(input().subspan(taken_), larger.begin());
        large_input_ = std::move(larger);
    } else if (ws_.is_message_done()) {
        keep_spare(buffer_use::input, large_input_);
    } else if (large_input_.empty()) {
        large_input_ = take_spare(buffer_use::input);
        large_input_.resize(busy_read);
    }
    taken_ = 0;
    filled_ = kept;
}

void websocket_core::start_read()
{
    if (std::exchange(reading_, true))
        return;
    make_room();
    ws_.async_read_some(
        asio::buffer(input().data(), input().size()) + filled_,
        [self = shared_from_this()](error_code ec, std::size_t n) { self->on_read(ec, n); });
}

void websocket_core::on_read(error_code ec, std::size_t n)
{
    reading_ = false;
    auto const text = n > 0 && ws_.got_text();
    if (text)
        ec = make(fault::text);
    else
        filled_ += n;
    if (ec) {
        auto const ended =
            ec == websocket::error::closed || (ending_ && ec == asio::error::operation_aborted);
        auto const cut = ec == asio::error::eof || ec == boost::beast::error::timeout;
        read_end_ = ended ? error_code{asio::error::eof} : cut ? make(fault::truncated) : ec;
    }
    if (text) {
        write_end_ = ec;
        if (!std::exchange(ending_, true) && !writing_)
            start_close();
    }
    if (awaits_rest_)
        on_written({});
    wake(readiness::read);
}

void websocket_core::async_wait(readiness which, std::shared_ptr<stream_waiter> waiter)
{
    waiters_[index(which)] = std::move(waiter);
    if (which == readiness::write) {
        if (!writing_ || closed_)
            post_ready(which);
    } else if (closed_ || read_end_ || taken_ < filled_) {
        post_ready(which);
    } else {
        start_read();
    }
}

void websocket_core::post_ready(readiness which)
{
    asio::post(inner().get_executor(), [self = shared_from_this(), which] { self->wake(which); });
}

/// A waiter is never called inside read_some() or write_some().
void websocket_core::wake(readiness which)
{
    if (waiters_[index(which)] && ws_.next_layer().is_running_here())
        return post_ready(which);
    if (auto const w = std::exchange(waiters_[index(which)], nullptr))
        w->on_ready(which, closed_ ? error_code{asio::error::operation_aborted} : error_code{});
}

void websocket_core::shutdown_write() noexcept
{
    if (closed_ || ending_)
        return;
    ending_ = true;
    auto const broken = bool{write_end_};
    if (!broken)
        write_end_ = asio::error::shut_down;
    if (broken)
        inner().shutdown_write();
    else if (!writing_)
        start_close();
}

/// Our close frame, then the peer's. What it sends before that is dropped: AMQP has ended already.
void websocket_core::start_close()
{
    auto const code = read_end_ == make(fault::text) ? websocket::close_code::unknown_data
                                                     : websocket::close_code::normal;
    ws_.async_close(code, [self = shared_from_this()](error_code) {
        if (!self->read_end_)
            self->read_end_ = asio::error::eof;
        if (!self->reading_)
            self->wake(readiness::read);
    });
}

void websocket_core::close() noexcept
{
    closed_ = true;
    inner().close();
}

void websocket_core::reset() noexcept
{
    closed_ = true;
    inner().reset();
}

}  // namespace sluice::net
