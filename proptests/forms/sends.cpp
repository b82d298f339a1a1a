// Threads that share a sender or a pipeline get true results on time, and their messages arrive in
// each thread's order. Limits hold them back exactly while they are reached.
#include "forms/application.hpp"
#include "forms/timing.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <algorithm>

namespace sluice::prop::forms::sends {
namespace {

namespace asio = boost::asio;

/// The messages of a thread are numbered from its number times this.
constexpr unsigned ids_per_thread = 1'000;

/// A sender, its queue, and the results that the queue must agree with.
class producer {
public:
    /// Runs the sending threads beside the line's failures, and checks what has arrived.
    void run(unsigned thread_count, std::function<void(unsigned)> const& body,
             std::function<void()> const& finish)
    {
        std::jthread bystander;
        if (chance("another thread blocks in receive", 30))
            bystander = std::jthread{
                [idle = app.connection.open_receiver("idle")](std::stop_token const& stop) {
                    code_of([&] { idle.receive(stop); });
                }};
        std::jthread reader;
        if (queue == "withholds") {
            in.expect_delay(300ms);
            reader = std::jthread{[this](std::stop_token const& stop) { read_late(stop); }};
        }
        auto threads = start_threads(thread_count, body);
        app.disturb();
        if (chance("it ends early", 20))
            end_early();
        threads.clear();
        finish();
        require(to.outstanding() == 0 && to.outstanding_bytes() == 0,
                "Nothing is outstanding once all sends have ended");
        rest(2s);
        reader = {};
        check_arrivals();
    }

    /// @param may_double it can have been sent again
    void claim(unsigned id, std::error_code code, bool may_double, bool may_vanish = false)
    {
        note("message ", id, ": ", code);
        require(!may_double || in.cuts() > 0, "Only a cut causes a possible duplicate", id);
        copies allowed{.least = code || may_vanish ? 0U : 1U, .most = code ? 0U : 1U};
        if (may_double || code == error::outcome_unknown)
            allowed.most = 1 + in.cuts();
        require(claims_.emplace(id, allowed).second, "A send completes once", id);
        met("a send is rejected", code == error::rejected);
        met("a send succeeds after a cut", !code && in.cuts() > 0);
    }
    bool has_ended() const { return is_closed_ || app.is_lost(); }
    bool explains(std::error_code code) const
    {
        return !code || has_ended() || (code == error::rejected && queue == "rejects");
    }

    std::string_view const queue =
        pick("the queue", {"has room", "has room", "rejects", "withholds"});
    world in{drawn_broker()};
    application app{in, {}};
    client::sender_options const options = drawn_options();
    client::sender const to = app.connection.open_sender("q", options);
    std::vector<unsigned> arrivals;

private:
    struct copies {
        unsigned least = 0;
        unsigned most = 0;
    };

    node::node_options drawn_broker() const
    {
        node::node_options o;
        o.credit = pick("the broker's credit", {500U, 500U, 1U, 4U});
        if (queue != "has room")
            o.queue.length_max = number("length_max", 1, 8);
        if (queue == "withholds")
            o.queue.full = node::when_full::withhold;
        return o;
    }
    static client::sender_options drawn_options()
    {
        client::sender_options o;
        o.require_accepted = chance("require_accepted", 30);
        if (chance("a small outstanding_max", 25))
            o.outstanding_max = number("outstanding_max", 1, 5);
        return o;
    }

    void end_early()
    {
        sleep(pick("it ends after", {0ms, 1ms, 3ms, 100ms}));
        note("closes");
        is_closed_ = true;
        auto const code = code_of(
            [this] { chance("the connection closes", 60) ? app.connection.close() : to.close(); });
        require(!code || in.cuts() > 0, "A close succeeds", code);
    }

    void read_late(std::stop_token const& stop)
    {
        sleep(300ms);
        client::container container{drawn_container("reader")};
        auto const from = container.connect(in.broker().url(), drawn_connection("reader", false))
                              .open_receiver("q");
        code_of([&] {
            while (true) {
                auto const d = from.receive(stop);
                arrivals.push_back(id_of(d.message()));
                d.accept();
            }
        });
    }

    void check_arrivals()
    {
        auto const stored = in.broker().peek("q").value();
        for (auto const& m : stored) arrivals.push_back(id_of(m));
        std::map<unsigned, unsigned> count;
        std::map<unsigned, unsigned> latest;  // by thread
        for (auto const id : arrivals)
            if (++count[id] == 1)
                require(std::exchange(latest[id / ids_per_thread], id) <= id,
                        "The sends of a thread keep their order", id);
        for (auto const& [id, allowed] : claims_)
            require(count[id] >= allowed.least && count[id] <= allowed.most,
                    "A send's result is true", "message ", id, " arrived ", count[id], " times");
    }

    std::map<unsigned, copies> claims_;
    bool is_closed_ = false;
};

class single_sends : producer {
public:
    void run()
    {
        producer::run(
            thread_count_, [this](unsigned t) { send_all(t); },
            [this] {
                require(eventually([this] { return pending_ == 0 && !in_callback_; }),
                        "Every send completes");
                require(options.require_accepted || to.counters().accepted == accepted_,
                        "The counters agree with the outcomes");
            });
    }

private:
    void send_all(unsigned thread)
    {
        auto id = thread * ids_per_thread;
        for (unsigned i = 0; i < number(text("thread ", thread, " calls"), 1, 8); ++i) {
            auto const name = text("call ", thread, ".", i);
            sleep(pick(name + " comes after", {0ms, 0ms, 0ms, 1ms, 100ms}));
            auto const form =
                pick(name, {"send", "total_timeout", "timeout", "stop token", "presettled",
                            "try_send", "future", "stream", "callbacks", "callbacks"});
            note(name, ": ", form, " from message ", id);
            if (form != "callbacks") {
                send(name, form, id++);
                continue;
            }
            for (auto n = pick(name + " count", {1, 1, 3, 8}); n > 0; --n) {
                if (chance(name + " waits for room", 50))
                    wait_for_room();
                send_with_callback(id++);
            }
        }
    }

    /// @returns the number of sends that have ended before it
    unsigned on_start()
    {
        met("several sends wait", ++pending_ > 1);
        sending_.set_due(true, extra_time());
        return ended_;
    }
    /// A send that was given up can still be ahead of the others.
    milliseconds extra_time() const { return in.round_trip() * given_up_; }
    void on_end(unsigned id, unsigned ended_before, std::error_code code,
                client::outcome const& result, bool is_explained, bool is_presettled = false)
    {
        auto const was_full =
            pending_ + ended_ - ended_before + given_up_ > options.outstanding_max;
        require(is_explained || explains(code ? code : result.code())
                    || (code == error::queue_full && was_full),
                "A call fails only for a cause", code);
        require(code ? code != error::rejected || options.require_accepted
                     : !result.code() || !options.require_accepted,
                "A rejection is an error exactly with require_accepted");
        claim(id, code ? code : result.code(),
              result.possible_duplicate() || (code == error::rejected && in.cuts() > 0),
              is_presettled
                  && (app.line_fails() || (queue == "withholds" && chance("it ends early", 20))));
        accepted_ += !code && result.accepted();
        given_up_ += code == error::outcome_unknown;
        ++ended_;
        sending_.on_progress();
        sending_.set_due(--pending_ > 0, extra_time());
    }

    void send(std::string const& name, std::string_view form, unsigned id)
    {
        client::send_options how;
        how.settled = form == "presettled" && queue != "rejects";
        auto const timeout =
            form.ends_with("timeout") ? pick(name + " timeout", {100ms, 3ms}) : 0ms;
        (form == "timeout" ? how.timeout : how.total_timeout) = timeout;
        std::optional<drawn_stop> stop;
        if (form == "stop token")
            stop.emplace(name);
        auto const m = numbered(id);
        auto const has_credit = queue != "withholds" && !app.line_fails() && to.credit() > 250;
        auto const ended_before = on_start();
        stopwatch const calling;
        client::outcome result;
        auto const code = code_of([&] {
            if (stop)
                result = to.send(m, stop->token());
            else if (form == "try_send")
                result = to.try_send(m);
            else if (form == "future")
                result = to.async_send(m, asio::use_future).get();
            else if (form == "stream" && !app.line_fails())
                result = send_as_stream(m);
            else
                result = to.send(m, how);
        });
        auto const timed_out = timeout > 0ms && !has_ended()
                               && (code == error::timed_out || code == error::outcome_unknown);
        if (form == "total_timeout" || (form == "timeout" && has_credit))
            check_timeout(calling, timeout, timed_out);
        auto const is_explained =
            timed_out || (stop && stop->explains(code))
            || (form == "try_send" && code == error::no_credit && !has_credit)
            || (how.settled && code == error::outcome_unknown && in.cuts() > 0);
        on_end(id, ended_before, code, result, is_explained, how.settled);
    }

    client::outcome send_as_stream(message const& m) const
    {
        bytes encoded;
        encode(m, encoded);
        auto const stream = to.stream({}, 2'048);
        stream.write(bytes_view{encoded}.first(encoded.size() / 2));
        stream.write(bytes_view{encoded}.subspan(encoded.size() / 2));
        return stream.finish();
    }

    void send_with_callback(unsigned id)
    {
        to.async_send(numbered(id), [this, id, ended_before = on_start()](
                                        client::error_code code, client::outcome const& result) {
            require(!std::exchange(in_callback_, true), "A session runs one handler at a time");
            app.check_handler_thread();
            on_end(id, ended_before, code, result, false);
            std::this_thread::yield();
            in_callback_ = false;
        });
        require(thread_count_ > 1 || to.outstanding() <= options.outstanding_max,
                "A sender keeps to outstanding_max");
    }

    void wait_for_room()
    {
        stopwatch const calling;
        auto const code = code_of([&] { to.wait_for_room(200ms); });
        check_timeout(calling, 200ms, code == error::timed_out);
        met("a thread waits for room", calling.idle() > 0ms);
        if (thread_count_ == 1)
            require(in.calm(calling) <= in.patience() + extra_time()
                        && (code || to.outstanding() < options.outstanding_max),
                    "wait_for_room() ends when there is room");
    }

    unsigned const thread_count_ = number("sending threads", 1, 3);
    duty sending_{in, "A send completes as soon as the broker allows"};
    unsigned pending_ = 0;
    unsigned ended_ = 0;
    unsigned given_up_ = 0;
    unsigned accepted_ = 0;
    bool in_callback_ = false;
};

asio::awaitable<void> push_in_coroutine(client::send_pipeline pipeline, unsigned id)
{
    auto const m = numbered(id);
    co_await pipeline.async_push(m);
}

class pipelined_sends : producer {
public:
    void run()
    {
        producer::run(
            thread_count_, [this](unsigned t) { push_all(t); },
            [this] { record(pipeline_.flush()); });
        require(reported_ == queued_.size(), "Flushes report each message once", reported_, " of ",
                queued_.size());
        require(arrivals.size() >= succeeded_, "A send's result is true");
    }

private:
    static client::pipeline_options drawn_window()
    {
        client::pipeline_options o;
        if (auto const most = pick<std::size_t>("messages_max", {0, 1, 2, 5, 8}))
            o.messages_max = most;
        if (auto const most = pick<std::size_t>("bytes_max", {0, 0, 40, 4'000}))
            o.bytes_max = most;
        o.failures_max = pick<std::size_t>("failures_max", {o.failures_max, 1, 3});
        o.send.total_timeout = pick("total_timeout", {0ms, 0ms, 0ms, 100ms});
        return o;
    }
    bool is_alone() const { return thread_count_ == 1; }

    void push_all(unsigned thread)
    {
        for (unsigned i = 0; i < number(text("thread ", thread, " pushes"), 1, 30); ++i) {
            auto const id = thread * ids_per_thread + i;
            if (chance(text("a pause precedes message ", id), 8))
                sleep(100ms);
            if (push(text("push ", id), id) == error::queue_full
                || chance(text("a flush follows message ", id), 10))
                flush(text("flush ", id));
        }
    }

    std::error_code push(std::string const& name, unsigned id)
    {
        auto const form =
            pick(name, {"push", "push", "push", "push", "future", "coroutine", "stop token"});
        std::optional<drawn_stop> stop;
        if (form == "stop token" && is_alone())
            stop.emplace(name);
        auto const m = numbered(id);
        // The sender counts an outcome a moment before the window does.
        auto const lag = std::min<std::size_t>(queued_.size() - reported_, 1);
        auto const can_fill =
            to.outstanding() + lag + 1 >= messages_max_
            || to.outstanding_bytes() + lag * 71'000 + encoded_size_bound(m) >= bytes_max_;
        note(name, ": ", form);
        stopwatch const calling;
        auto const code = code_of([&] {
            if (stop)
                pipeline_.push(m, stop->token());
            else if (form == "future")
                pipeline_.async_push(m, asio::use_future).get();
            else if (form == "coroutine")
                asio::co_spawn(pipeline_.get_executor(), push_in_coroutine(pipeline_, id),
                               asio::use_future)
                    .get();
            else
                pipeline_.push(m);
        });
        auto const stopped = stop && stop->explains(code);
        require(!code || stopped || has_ended() || code == error::queue_full,
                "A call fails only for a cause", code);
        check_wait(calling);
        // A stop request that races with the start of the call can come first.
        if (!code
            || (stopped && !stop->came_first()
                && (calling.idle() > 0ms || started_sends() > queued_.size())))
            queued_.push_back(id);
        else
            claim(id, code, false);
        was_overfilled_ |= stopped;
        was_refused_ |= code == error::queue_full;
        if (!code && is_alone())
            check_window(can_fill, calling.idle() > 0ms && form != "coroutine");
        return code;
    }

    std::uint64_t started_sends() const
    {
        rest(1ms);
        auto const counted = to.counters();
        return counted.messages() + counted.failed + counted.unsettled;
    }
    void check_wait(stopwatch const& calling) const
    {
        require(in.calm(calling) <= in.patience() + in.round_trip() * std::ssize(queued_),
                "A pipeline waits only for the broker", calling.idle());
    }
    void check_window(bool could_fill, bool has_waited) const
    {
        met("a push waits", has_waited);
        require(could_fill || !has_waited, "A push waits only for a full window");
        require(to.outstanding() < messages_max_ && to.outstanding_bytes() < bytes_max_,
                "A push waits while the window is full", to.outstanding());
        require(!has_waited
                    || (to.outstanding() <= messages_max_ / 2
                        && to.outstanding_bytes() <= bytes_max_ / 2),
                "A push waits until half of the window is free", to.outstanding());
    }

    void flush(std::string const& name)
    {
        std::optional<drawn_stop> stop;
        if (chance(name + " has a stop token", 40))
            stop.emplace(name);
        note(name);
        stopwatch const calling;
        auto const code =
            code_of([&] { record(stop ? pipeline_.flush(stop->token()) : pipeline_.flush()); });
        require((stop && stop->explains(code)) || !code, "A call fails only for a cause", code);
        check_wait(calling);
    }

    void record(client::flush_result const& result)
    {
        auto const& failures = result.failures;
        note("flushed: ", result.succeeded, " succeeded and ", failures.size(), " failed");
        auto const first = std::exchange(reported_, reported_ + result.succeeded + failures.size());
        succeeded_ += result.succeeded;
        require(std::ranges::is_sorted(failures, {}, &client::failed_send::index),
                "Failures are ordered by index");
        require(code_of([&] { result.or_throw(); })
                    == (failures.empty() ? std::error_code{} : failures[0].why->code),
                "or_throw() throws the first failure");
        for (auto const& failed : failures) {
            auto const code = failed.why->code;
            auto const timed_out = window_.send.total_timeout > 0ms
                                   && (code == error::timed_out || code == error::outcome_unknown);
            require(explains(code) || timed_out
                        || (code == error::queue_full && (was_overfilled_ || !is_alone())),
                    "A send fails only for a cause", code);
        }
        if (!is_alone())  // The threads cannot know their messages' indices.
            return;
        require(reported_ == queued_.size(), "A flush waits for every message", reported_, " of ",
                queued_.size());
        require(!std::exchange(was_refused_, false) || failures.size() >= window_.failures_max,
                "A push is refused only at failures_max");
        require(was_overfilled_ || failures.size() < window_.failures_max + messages_max_,
                "A push is refused at failures_max");
        for (auto index = first; index < reported_; ++index) {
            auto const failed = std::ranges::find(failures, index, &client::failed_send::index);
            claim(queued_[index], failed == failures.end() ? std::error_code{} : failed->why->code,
                  in.cuts() > 0);
        }
    }

    unsigned const thread_count_ = pick("pushing threads", {1U, 1U, 1U, 2U, 3U});
    client::pipeline_options const window_ = drawn_window();
    std::size_t const messages_max_ =
        std::min<std::size_t>(window_.messages_max.value_or(131'072), options.outstanding_max);
    std::size_t const bytes_max_ = window_.bytes_max.value_or(64U << 20U);
    client::send_pipeline const pipeline_{to, window_};
    std::vector<unsigned> queued_;
    std::uint64_t reported_ = 0;
    std::uint64_t succeeded_ = 0;
    bool was_refused_ = false;
    bool was_overfilled_ = false;  // by a push after one that did not wait
};

TEST(FormsSends, HaveTrueResultsInOrderAndOnTime)
{
    check_programs(200,
                   {{"a call times out", 10},
                    {"a stop request ends a wait", 10},
                    {"several sends wait", 50},
                    {"a send is rejected", 10},
                    {"a send succeeds after a cut", 8},
                    {"a thread waits for room", 1.5}},
                   [] { single_sends{}.run(); });
}

TEST(FormsPipeline, KeepsItsWindowAndReportsEachMessageOnce)
{
    check_programs(150,
                   {{"a push waits", 20},
                    {"a stop request ends a wait", 10},
                    {"a send is rejected", 3},
                    {"a send succeeds after a cut", 5}},
                   [] { pipelined_sends{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::sends
