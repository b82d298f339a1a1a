// Octets between an engine and its stream.
#include "node/engine_stream.hpp"

namespace sluice::io {
namespace {

constexpr int stream_rounds_max = 32;  // of events and output a turn, before others have theirs
/// Answers that may wait while the peer does not read; then it is not read from either. Generous:
/// many clients write all they have before they read.
constexpr std::size_t answers_max = 4'096;

}  // namespace

engine_stream::engine_stream(std::shared_ptr<io_thread> io, settings const& s)
    : io_{std::move(io)}, settings_{s}, timer_{io_->executor()}, now_{read_clock()}
{
}

void engine_stream::start(std::unique_ptr<net::byte_stream> stream,
                          engine::connection_options options, std::vector<std::string> mechanisms)
{
    now_ = read_clock();
    peer_ = stream->peer();
    pump_.emplace(*io_, shared_from_this(),
                  pump::settings{.input_buffer_size = settings_.input_buffer_size,
                                 .output_buffer_size = settings_.output_buffer_size,
                                 .trace = settings_.trace,
                                 .brakes_floods = true,
                                 .answers_max = answers_max},
                  std::move(stream), std::move(options));
    engine().sasl_offer(std::move(mechanisms));
    run();
}

void engine_stream::run()
{
    if (!pump_ || std::exchange(running_, true))
        return;
    auto const self = shared_from_this();
    try {
        take_turn();
    } catch (std::bad_alloc const&) {
        abandon();
    }
}

/// The engine may have stopped in the middle of a frame, so it gets no more input.
void engine_stream::abandon()
{
    running_ = in_events_ = false;
    try {
        on_out_of_memory();
        write();
    } catch (std::bad_alloc const&) {  // The peer is not told why.
    }
    lose(std::make_error_code(std::errc::not_enough_memory));
}

void engine_stream::take_turn()
{
    now_ = read_clock();
    if (connected())
        std::ignore = engine().tick(now_);  // first, for what is due is written now
    auto more = true;
    for (int round = 0; more && round < stream_rounds_max; ++round) {
        more = poll_events();
        more |= write();
        more |= pump_->feed_unread(now_);
    }
    if (more)
        boost::asio::post(io_->context(), [self = shared_from_this()] { self->run(); });
    auto const owner_due = on_turn_end();
    auto const at = std::min({owner_due, gone_at_, pump_->wait(now_)});
    running_ = false;
    arm_timer(at);
}

void engine_stream::on_ready(net::readiness which, net::error_code ec)
{
    auto const self = shared_from_this();
    if (!connected())
        return;
    now_ = read_clock();
    try {
        pump_->on_ready(which, ec, now_);
    } catch (std::bad_alloc const&) {
        abandon();
    }
    run();
}

void engine_stream::on_stream_error(net::error_code, net::readiness)
{
    lose(make_error_code(sluice::error::connection_lost));
}

void engine_stream::hold_input(bool held) { pump_->hold_input(held, now_); }

void engine_stream::limit_close()
{
    gone_at_ = std::min(gone_at_, now_ + settings_.close_patience);
}

bool engine_stream::poll_events()
{
    engine::event e;
    auto any = false;
    auto const outermost = !std::exchange(in_events_, true);
    while (pump_->poll(e)) {
        any = true;
        if (e.kind == engine::event_kind::connection_closed)
            limit_close();  // whether or not the peer reads what there is to say
        on_event(e);
    }
    if (outermost) {
        in_events_ = false;
        on_events_done();
    }
    return any;
}

bool engine_stream::write()
{
    auto const moved = pump_->write(now_);
    if (moved)
        on_written();
    if (!connected() || output_blocked() || !engine().output_done())
        return moved;
    if (engine().state() != engine::connection_state::ended)  // the peer's close is to come
        limit_close();
    else if (pump_->finish_output())
        gone_at_ = now_ + linger;
    return moved;
}

void engine_stream::lose(std::error_code why)
{
    if (!connected())
        return;
    engine().transport_closed(why);
    end_stream();
}

void engine_stream::end_stream()
{
    auto const self = shared_from_this();
    if (!connected())
        return;
    pump_->close();
    gone_at_ = clock_time::max();
    try {
        poll_events();
    } catch (std::bad_alloc const&) {
        on_out_of_memory();  // on_gone() ends whatever the remaining events would have ended
    }
    timer_.cancel();
    on_gone();
}

void engine_stream::arm_timer(clock_time at)
{
    if (!connected() || !timer_.is_earlier(at))
        return;
    timer_.set(at, [self = shared_from_this()] {
        self->now_ = read_clock();
        if (self->gone_at_ <= self->now_)
            return self->end_stream();
        self->run();
    });
}

}  // namespace sluice::io
