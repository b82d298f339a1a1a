// An engine and the stream that it speaks over, on one strand: octets in, octets out, the clock.
#pragma once

#include "io/pump.hpp"
#include "io/turn_loop.hpp"

namespace sluice::node::detail {

/// The node's side of a turn: it has no handles and no commands. All on the strand.
///
/// The owner sees each frame's events before the engine reads the next frame, and an error is
/// written before that too. The result thus does not depend on how frames are split into reads.
class engine_stream : public io::turn_loop,
                      public io::pump::owner,
                      public std::enable_shared_from_this<engine_stream> {
public:
    /// @param close_timeout for the peer to read our close and send its own
    engine_stream(std::shared_ptr<io::io_thread> thread, io::clock_time close_timeout);

    /// Begins to read. Called once. @param mechanisms what a listener offers
    void start(std::unique_ptr<net::byte_stream> stream, engine::connection_options options,
               std::vector<std::string> mechanisms);

    engine::connection& engine() noexcept { return pump_->engine(); }
    engine::connection const& engine() const noexcept { return pump_->engine(); }
    bool connected() const noexcept { return pump_ && pump_->stream(); }
    /// Octets wait for the peer to read.
    bool output_blocked() const noexcept { return pump_ && pump_->output_blocked(); }
    /// Nothing is on its way or waits for an outcome.
    bool at_rest() { return !pump_ || pump_->at_rest(); }

    /// Events, output, the timer: what is to be done after the engine was used from outside.
    void run();
    /// The transport goes at once, and everything with it.
    void lose(std::error_code why);
    /// A close was asked for: the stream goes after some patience, even if the peer does not read.
    void limit_close();
    /// Reading stops, so that the peer has to wait, until the next call with false.
    void hold_input(bool held) { pump_->hold_input(held, now()); }
    /// An error was queued. A detach, end or close that follows in the input must not overtake it.
    void write_before_input() noexcept { pump_->write_before_input(); }

    void on_ready(net::readiness which, net::error_code ec) final;

protected:
    virtual void on_event(engine::event const& e) = 0;
    /// Events are being told: the engine has taken in more than its owner knows of, credit that the
    /// peer gave last among it.
    bool in_events() const noexcept { return in_events_; }
    bool input_waits() const noexcept { return pump_->input_waits(); }
    virtual void on_stray(engine::stray_frame const& frame) = 0;
    /// After the events of all the input at hand.
    virtual void on_events_done() {}
    /// Octets went out: there may be room in the engine's queues.
    virtual void on_written() {}
    /// After everything of a turn. @returns when to be called again at the latest
    virtual io::clock_time on_turn_end() = 0;
    /// The stream is gone, after the engine's last event.
    virtual void on_gone() = 0;
    /// An allocation failed in this connection's turn. The stream is closed after this call.
    virtual void on_out_of_memory() = 0;

private:
    std::shared_ptr<turn_loop> keep_alive() final { return shared_from_this(); }
    bool run_round() final;
    bool has_work() const noexcept final { return connected() && pump_->has_work(); }
    io::clock_time end_turn() final;
    void on_timer() final;
    void on_exception(std::exception const& e) final;
    bool poll_events() final;
    void on_stream_error(net::error_code ec, net::readiness during) final;
    template <class Feed>
    void take_input(Feed feed);
    void tick();
    bool write();
    void end_stream();

    io::clock_time const close_timeout_;
    std::optional<io::pump> pump_;
    io::clock_time gone_at_ = io::clock_time::max();
    bool in_events_ = false;
};

}  // namespace sluice::node::detail
