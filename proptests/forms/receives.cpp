// Threads that share a receiver get each message once, in order and at once, whether they block,
// batch or poll. Timeouts, stop requests and the receiver's end are on time, and lose nothing.
// That also holds beside a fast loop on the same connection.
#include "forms/application.hpp"
#include "forms/fast_loop.hpp"
#include "forms/timing.hpp"

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

namespace sluice::prop::forms::receives {
namespace {

class readers {
public:
    void run()
    {
        std::optional<fast_loop> loop;
        if (chance("a fast loop", 20))
            loop.emplace(world_, app_.connection);
        auto looping =
            start_threads(loop ? 1 : 0, [&](unsigned) { loop->run(closes_connection_); });
        auto threads = start_threads(thread_count_, [this](unsigned t) {
            for (unsigned i = 0; i < number(text("thread ", t, " calls"), 1, 8); ++i)
                call(text("call ", t, ".", i));
        });
        std::jthread producer{[this] { produce(); }};
        app_.disturb();
        producer.join();
        if (!chance("it ends early", 40)) {
            threads.clear();
            looping.clear();
            for (unsigned i = 0; seen_.size() < stored_ && !app_.is_lost(); ++i)
                call(text("last call ", i));
        }
        end();
        threads.clear();
        looping.clear();
        check_queue();
    }

private:
    using deliveries = std::vector<client::delivery>;

    client::receiver_options drawn_options() const
    {
        client::receiver_options o;
        if (!is_slow_) {
            o.adaptive_prefetch = chance("adaptive_prefetch", 20);
            o.credit_window = pick("credit_window", {100U, 100U, 100U, 1U, 2U, 5U});
        }
        if (!app_.line_fails() && !o.adaptive_prefetch && chance("manual credit", 15))
            o.credit_window = 0;
        if (has_small_inbox_) {
            o.inbox_max = pick("inbox_max", {1U, 3U, 1'024U});
            o.inbox_bytes_max = pick("inbox_bytes_max", {2'000U, 1U});
        }
        if (!app_.line_fails() && chance("presettled", 15))
            o.snd_settle_mode = sender_settle_mode::settled;
        else if (chance("settle mode second", 25))
            o.rcv_settle_mode = receiver_settle_mode::second;
        return o;
    }
    bool is_presettled() const { return options_.snd_settle_mode == sender_settle_mode::settled; }
    bool has_ended() const { return is_ending_ || app_.is_lost(); }
    std::size_t available() const
    {
        auto const sent = options_.credit_window == 0 ? std::min(stored_, credit_) : stored_;
        return sent - std::min<std::size_t>(sent, seen_.size());
    }
    void review()
    {
        serving_.set_due(waiting_ > 0 && (has_ended() || (available() > 0 && settling_ == 0)));
        last_change_ = {};
    }

    void produce()
    {
        client::sender to;
        if (!app_.line_fails() && chance("the client sends the messages", 50))
            to = (chance("on another connection", 40)
                      ? app_.container->connect(world_.url(), drawn_connection("producer", false))
                      : app_.connection)
                     .open_sender("q");
        for (unsigned burst = 0; burst < number("bursts", 1, 4); ++burst) {
            sleep(pick(text("burst ", burst, " comes after"), {0ms, 1ms, 3ms, 200ms, 400ms}));
            for (auto n = number(text("burst ", burst, " messages"), 1, 6); n > 0; --n) {
                auto const m = numbered(stored_);
                stopwatch const sending;
                auto const code = to ? to.send(m).code() : world_.broker().put("q", m);
                require(!code && world_.calm(sending) <= world_.patience(),
                        "A send succeeds at once beside blocked receives", code);
                note("stored ", stored_++);
                review();
            }
        }
    }

    deliveries take(std::string_view form, std::size_t count_max, milliseconds timeout,
                    std::optional<drawn_stop> const& stop) const
    {
        if (form == "receive")
            return {stop ? from_.receive(timeout, stop->token()) : from_.receive(timeout)};
        if (form == "receive_batch")
            return stop ? from_.receive_batch(count_max, timeout, stop->token())
                        : from_.receive_batch(count_max, timeout);
        if (form == "future")
            return {from_.async_receive(timeout, boost::asio::use_future).get()};
        deliveries polled;
        for (client::delivery d; polled.size() < count_max && (d = from_.try_receive());)
            polled.push_back(d);
        return polled;
    }

    /// How many messages have certainly arrived for the next call.
    std::size_t arrived() const
    {
        if (thread_count_ > 1 || options_.adaptive_prefetch || app_.line_fails()
            || world_.calm(last_change_) <= world_.patience())
            return 0;
        auto const holds_all = options_.credit_window.value_or(100) == 100;
        return holds_all ? available() : std::min<std::size_t>(available(), 1);
    }

    void call(std::string const& name)
    {
        sleep(is_slow_ ? 150ms : pick(name + " comes after", {0ms, 0ms, 0ms, 1ms, 100ms}));
        auto const form = pick(name, {"receive", "receive", "receive_batch", "poll", "future"});
        std::size_t const count_max =
            form == "receive_batch" || form == "poll" ? number(name + " count", 1, 6) : 1;
        auto const timeout =
            form == "poll" ? 0ms : pick(name + " timeout", {200ms, 200ms, 0ms, 3ms, 2'000ms});
        auto const due = std::min(arrived(), count_max);
        if (options_.credit_window == 0) {
            ++credit_;
            from_.add_credit(1);
        }
        std::optional<drawn_stop> stop;
        if (form.starts_with("receive") && chance(name + " has a stop token", 30))
            stop.emplace(name);
        auto const first_unseen = seen_.empty() ? 0 : *seen_.rbegin() + 1;
        note(name, ": ", form, " of ", count_max, " within ", timeout);
        met("several calls wait", ++waiting_ > 1);
        review();
        stopwatch const calling;
        deliveries got;
        auto const code = code_of([&] { got = take(form, count_max, timeout, stop); });
        note(name, ": ", code);
        --waiting_;
        check_timeout(calling, timeout, code == error::timed_out);
        if (auto const stopped = stop && stop->explains(code); !stopped && !has_ended()) {
            require(!code || code == error::timed_out, "A call fails only for a cause", code);
            require(got.size() >= due, "A call takes the messages that have arrived", got.size(),
                    " of ", due);
            met("a call finds a backlog", due > 1);
        }
        require(got.size() <= count_max && (code || form == "poll" || !got.empty()),
                "A batch has from one to count_max messages", got.size());
        record(got, first_unseen);
        if (!got.empty())
            settle(name, got);
    }

    void record(deliveries const& got, unsigned first_unseen)
    {
        auto const exactly_once =
            world_.cuts() == 0
            || (app_.keeps_links() && options_.rcv_settle_mode == receiver_settle_mode::second);
        for (auto const& d : got) {
            auto const id = id_of(d.message());
            note("got ", id);
            auto const is_new = seen_.insert(id).second;
            require(is_new || !exactly_once, "A message is received once", id);
            require(!is_new || id >= first_unseen, "Messages are received in order", id);
            first_unseen = std::max(first_unseen, id + 1);
            met("a message comes after a cut", world_.cuts() > 0);
            serving_.on_progress();
        }
        require(options_.credit_window != 0U || seen_.size() <= credit_, "Manual credit is exact");
        review();
    }

    /// Goes on after an error, because a delivery that is dropped unsettled comes again.
    static std::error_code settle_each(deliveries const& got, bool waits)
    {
        std::error_code first;
        for (auto const& d : got)
            if (auto const code = code_of([&] { waits ? d.settle() : d.accept(); }); !first)
                first = code;
        return first;
    }

    void settle(std::string const& name, deliveries const& got)
    {
        if (is_presettled())
            return;
        auto const how =
            pick(name + " settles by", {"accept", "accept_all", "answers_together", "settle"});
        ++settling_;
        review();
        std::optional<client::answers_together> together;
        if (how == "answers_together")
            together.emplace(session_);
        stopwatch const settling;
        auto const code =
            how == "accept_all" ? client::accept_all(got) : settle_each(got, how == "settle");
        require(!code || is_closing_ || world_.cuts() > 0, "A delivery can be settled", code);
        require(world_.calm(settling) <= world_.patience() * std::ssize(got), "Settling is prompt");
        --settling_;
        review();
        if (code || is_closing_ || app_.line_fails())
            return;
        for (auto const& d : got) accepted_.insert(id_of(d.message()));
        if (chance(name + " watches the broker", 30))
            await_broker(world_, "An outcome is written at once", [this, due = accepted_.size()] {
                return world_.broker().stats().accepted >= due;
            });
    }

    void end()
    {
        auto const how =
            pick("it ends by", {"stop", "close", "session", "connection", "container"});
        note("ends by ", how);
        met("the end meets a waiting call", waiting_ > 0);
        is_ending_ = true;
        is_closing_ = how != "stop";
        closes_connection_ = how == "connection" || how == "container";
        review();
        stopwatch const ending;
        auto const code = code_of([&] {
            if (how == "stop")
                from_.stop();
            else if (how == "close")
                from_.close();
            else if (how == "session")
                session_.end();
            else if (how == "connection")
                app_.connection.close();
            else
                app_.container.reset();
        });
        require(!code || world_.cuts() > 0, "A close succeeds", code);
        require(world_.calm(ending) <= 3 * world_.patience(), "A close is prompt", ending.idle());
        if (how == "stop" && world_.cuts() == 0)
            require(code_of([&] { from_.receive(); }) == error::closed_locally,
                    "A receive after stop() fails with closed_locally");
    }

    void check_queue()
    {
        auto const left = left_in(world_, "q");
        for (unsigned id = 0; id < stored_ && !is_presettled(); ++id) {
            require(seen_.contains(id) || left.contains(id), "No message is lost", id);
            require(!accepted_.contains(id) || !left.contains(id),
                    "An accepted message leaves its queue", id);
        }
    }

    bool const is_slow_ = chance("one slow thread lets backlogs gather", 25);
    world world_;
    application app_{world_, {.sound_line = is_slow_}};
    unsigned const thread_count_ = is_slow_ ? 1U : pick("receiving threads", {1U, 2U, 3U});
    bool const has_small_inbox_ = chance("a small inbox", 35);
    bool const has_small_session_ = chance("a small session buffer", 15);
    client::session session_ =
        app_.connection.begin({.buffered_bytes_max = has_small_session_ ? 50U : 8U << 20});
    client::receiver_options const options_ = drawn_options();
    client::receiver from_ = session_.open_receiver("q", options_);
    duty serving_{world_, "A waiting receive gets a message, or the link's end, at once"};
    stopwatch last_change_;
    unsigned stored_ = 0;
    unsigned credit_ = 0;
    unsigned waiting_ = 0;
    unsigned settling_ = 0;
    std::set<unsigned> seen_;
    std::set<unsigned> accepted_;
    bool is_ending_ = false;
    bool is_closing_ = false;  // in a way that does not wait for outcomes
    bool closes_connection_ = false;
};

TEST(FormsReceives, GetEachMessageOnceInOrderAndOnTime)
{
    check_programs(250,
                   {{"a call times out", 30},
                    {"a stop request ends a wait", 10},
                    {"several calls wait", 25},
                    {"a call finds a backlog", 2},
                    {"a message comes after a cut", 7},
                    {"input waits for the end of a loan", 1},
                    {"a fast loop reads a stream", 1},
                    {"a fast loop meets a cut or a close", 2},
                    {"the end meets a waiting call", 5}},
                   [] { readers{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::receives
