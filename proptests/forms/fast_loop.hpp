// A loop of blocking calls that is fast enough to get its connection on loan
// (docs/guides/tuning.md).
#pragma once

#include "forms/application.hpp"
#include "forms/timing.hpp"
#include "schedules/scheduler.hpp"

namespace sluice::prop::forms {

/// Receives a flood of messages, or reads a long one, on a session of its own.
class fast_loop {
public:
    fast_loop(world& in, client::connection const& on) : world_{in}, session_{on.begin()}
    {
        test::schedules::run_at_full_speed();
        test::schedules::keep_exact_deadlines();
        client::receiver_options o;
        o.credit_window = pick("the loop's credit_window", {100U, 100U, 500U});
        o.streamed = reads_;
        o.stream_buffer_max = 20 * part_bytes;
        from_ = session_.open_receiver("flood", o);
    }

    /// @param is_closing whether the program has begun to close the connection
    void run(bool const& is_closing)
    {
        sleep(pick("the loop starts after", {0ms, 0ms, 10ms, 50ms}));
        note("the loop starts");
        auto const is_interrupted = [&] { return is_closing || world_.cuts() > 0; };
        auto const code = code_of([this] { reads_ ? read_all() : receive_all(); });
        note("the loop ends: ", code);
        met("a fast loop meets a cut or a close", is_interrupted());
        require(!code || (is_interrupted() && code != error::timed_out),
                "A call fails only for a cause", code);

        // Another call would end the loan, so this only watches.
        store("probes", message{"probe"});
        for (stopwatch const waiting; probes_.counters().messages == 0 && !is_interrupted();
             sleep(world_.is_disturbed() ? 5'000us : 100us)) {
            auto const waited = world_.calm(waiting) - world_.round_trip();
            met("input waits for the end of a loan", waited > 0ms);
            // Each of the two timers starts only when its thread has had its turn.
            require(waited <= 2ms + 200us, "A fast loop delays other input by at most 2 ms",
                    waited);
        }
    }

private:
    static constexpr std::size_t part_bytes = 1'000;

    void store(std::string const& queue, message const& m)
    {
        require(!world_.broker().put(queue, m), "The broker takes a message");
    }
    /// Short pauses let the loan pass several reviews in virtual time.
    template <class Call>
    auto step(Call call)
    {
        if (++steps_taken_ % 50 == 0)
            sleep(200us);
        stopwatch const calling;
        auto result = call();
        require(world_.calm(calling) <= world_.patience(), "A fast loop gets its input at once");
        return result;
    }

    void receive_all()
    {
        for (unsigned id = 0; id < steps_; ++id) store("flood", message{text(id)});
        for (unsigned next = 0; next < steps_;) {
            auto const d = step([this] { return from_.receive(10s); });
            auto const id = std::stoul(std::string{d.message().body_text().value_or("")});
            require(id == next || (id < next && world_.cuts() > 0),
                    "Messages are received in order", id, " instead of ", next);
            next += id == next ? 1U : 0U;
            d.accept();
        }
    }

    void read_all()
    {
        std::string body;
        for (unsigned i = 0; i < steps_; ++i) body += text(i, std::string(part_bytes, ' '));
        store("flood", message{body});
        auto const d = from_.receive(10s);
        bytes encoded(body.size() + 2 * part_bytes);
        std::size_t size = 0;
        try {
            while (size + part_bytes <= encoded.size())
                size += step([&] { return d.read_some({&encoded[size], part_bytes}); });
        } catch (boost::system::system_error const& e) {
            if (e.code() != boost::asio::error::eof)
                throw;
        }
        message whole;
        require(!decode(bytes_view{encoded}.first(size), whole) && whole.body_text() == body,
                "A message arrives as it was sent");
        met("a fast loop reads a stream");
        d.accept();
    }

    world& world_;
    bool const reads_ = chance("the loop reads a stream", 35);
    unsigned const steps_ = number("the loop's steps", 550, 800);
    unsigned steps_taken_ = 0;
    client::session session_;
    client::receiver probes_ = session_.open_receiver("probes");
    client::receiver from_;
};

}  // namespace sluice::prop::forms
