// Each wait of a dispatcher meets each thing that can end it: its answer, a timeout, a loss, a
// close, and a change to what it had checked before.
#include "forms/application.hpp"
#include "forms/dispatcher_rig.hpp"
#include "forms/stepwise.hpp"

#include <boost/asio/detached.hpp>
#include <gtest/gtest.h>

#include <thread>

namespace sluice::prop::forms::dispatchers::waits {
namespace {

using boost::asio::detached;

/// How late a dispatcher may notice what no event tells it.
constexpr milliseconds look_interval = 250ms;

struct scene {
    explicit scene(milliseconds session_timeout = {})
    {
        client::session_options options;
        options.timeout = session_timeout;
        session = connection.begin(options);
        in = session.open_receiver("in", without_credit());
    }
    /// Ends the connection. @returns the ids that are left in the queue "in"
    std::vector<unsigned> close()
    {
        code_of([&] { connection.close(); });
        std::vector<unsigned> ids;
        for (auto const& [id, m] : left_in(w, "in")) ids.push_back(id);
        return ids;
    }

    stepwise_world w;
    bool const reconnects = chance("reconnect", 50);
    blocked_loop loop;
    client::container container{loop.container("worker")};
    client::connection connection = connect_worker(container, w, reconnects);
    client::session session;
    client::receiver in;
};

struct ended_call {
    std::error_code code;
    microseconds elapsed;
    microseconds idle;
};

ended_call timed(std::function<void()> const& call)
{
    stopwatch const took;
    auto const code = code_of(call);
    note("the call ends: ", code);
    return {code, took.elapsed(), took.idle()};
}

/// Message 1 is forwarded to a full queue, which gives its sender no credit.
class commit_without_credit {
public:
    void run()
    {
        s_.w.broker().declare("out", {.length_max = 1, .full = node::when_full::withhold});
        s_.w.put("out", numbered(9));
        out_ = s_.session.open_sender("out");
        dispatch::listener listener;
        if (listens_)
            listener = [this](client::delivery const& d) { handle(d); };
        consumer_ = work_.incoming().register_consumer(s_.in, options_, listener);
        work_.incoming().start();
        if (chance("an earlier commit has waited", 50)) {
            s_.w.put("in", numbered(0));
            receive();
            sleep(session_timeout + 500ms);
        }
        s_.w.put("in", numbered(1));
        s_.w.put("in", numbered(2));
        std::jthread const caller{[this] { receive(); }};
        s_.w.rest();
        sleep(pick("the event comes after", {0ms, 270ms}));
        require(is_committing_ && !commit_, "A commit waits for its sends");
        met(text("a commit without credit meets ", event_));
        cause_event();
        require(eventually([this] { return commit_.has_value(); }), "A commit ends");
        check_result();
        check_effect();
    }

    static constexpr std::array events{"credit",
                                       "the session's timeout",
                                       "the send's timeout",
                                       "its deadline",
                                       "a cut",
                                       "the loss of its source",
                                       "the loss of its target",
                                       "a rollback",
                                       "the dispatcher's close",
                                       "the session's end"};

private:
    static constexpr milliseconds session_timeout = 1'500ms;
    static constexpr milliseconds short_timeout = 700ms;

    void receive()
    {
        if (!listens_)
            handle(consumer_.receive(1s));
    }

    void handle(client::delivery const& d)
    {
        auto const id = id_of(d.message());
        if (id == 0) {
            s_.session.open_sender("side").async_send(numbered(id), work_.posting(), detached);
            work_.commit();
        } else if (!std::exchange(is_committing_, true)) {
            commit_ = timed([&] {
                auto options = work_.posting();
                if (event_ == "the send's timeout")
                    options.total_timeout = short_timeout;
                out_.async_send(numbered(id), options, detached);
                event_ == "its deadline" ? work_.commit(short_timeout) : work_.commit();
            });
        } else if (!next_) {
            next_ = d;
        }
    }

    void cause_event()
    {
        if (event_ == "the loss of its source") {
            s_.w.broker().remove("in");
            s_.w.rest();
        }
        if (event_ == "credit" || event_ == "the loss of its source")
            std::ignore = s_.w.broker().purge("out");
        else if (event_ == "a cut")
            s_.w.cut();
        else if (event_ == "the loss of its target")
            s_.w.broker().remove("out");
        else if (event_ == "a rollback")
            work_.rollback();
        else if (event_ == "the dispatcher's close")
            work_.incoming().close();
        else if (event_ == "the session's end")
            s_.session.end();
    }

    void check_result() const
    {
        std::error_code due = error::transaction_rolled_back;
        if (event_ == "credit")
            due = {};
        else if (event_ == "its deadline")
            due = s_.reconnects ? error::transaction_in_doubt : error::timed_out;
        require(commit_->code == due, "A commit that waits for a send has the documented result",
                commit_->code, " instead of ", due);
        auto const is_short = event_ == "its deadline" || event_ == "the send's timeout";
        auto const timeout = is_short ? short_timeout : session_timeout;
        require(commit_->idle <= timeout + look_interval + 2 * s_.w.rest_time(),
                "A commit waits for a send no longer than the first timeout", commit_->idle);
        if (is_short || event_ == "the session's timeout" || event_ == "a rollback")
            require(commit_->elapsed >= timeout - 1ms, "A timeout is not early", commit_->elapsed);
        else if (event_ == "credit" || event_ == "a cut" || event_.starts_with("the loss"))
            require(commit_->idle < session_timeout,
                    "A commit ends as soon as its result is certain", commit_->idle);
    }

    void check_effect()
    {
        auto const is_applied = !commit_->code;
        sleep(session_timeout + 500ms);
        if (!is_applied)
            std::ignore = s_.w.broker().purge("out");
        s_.w.rest();
        if (event_ != "the loss of its target")
            require(ids_in(s_.w, "out") == (is_applied ? std::vector{1U} : std::vector<unsigned>{}),
                    "Exactly the committed sends are published");
        if (event_ == "the loss of its source")
            return;
        auto const ends = event_ == "the dispatcher's close" || event_ == "the session's end"
                          || (!s_.reconnects && (event_ == "a cut" || event_ == "its deadline"));
        require(work_.incoming().closed() == ends, "A dispatcher outlasts a failed commit");
        if (!ends)
            check_next(is_applied);
        require(s_.close() == (is_applied ? std::vector{2U} : std::vector{1U, 2U}),
                "Exactly the acknowledged messages leave their queue");
    }

    void check_next(bool is_applied)
    {
        receive();
        require(next_ && id_of(next_.message()) == (is_applied ? 2U : 1U),
                "After a failed commit, its message comes again first");
        if (is_applied || event_ == "a cut" || options_.redeliver != dispatch::redelivery::local)
            return;
        require(next_.message().header.prior_deliveries() == 0,
                "With local redelivery, a failed send costs no delivery");
        require(!listens_ || next_.attempts() == 1, "A listener's failed commit counts as a try",
                next_.attempts());
    }

    std::string_view const event_ = events.at(pick_index("event", {events.begin(), events.end()}));
    bool const listens_ = chance("a listener commits", 50);
    dispatch::consumer_options const options_ = drawn_consumer("in");
    bool is_committing_ = false;
    std::optional<ended_call> commit_;
    scene s_{session_timeout};
    client::delivery next_;
    client::sender out_;
    dispatch::consumer consumer_;
    dispatch::transacted_session work_{s_.session};
};

/// A request waits for the answer of a broker whose line stalls.
class unanswered_request {
public:
    void run()
    {
        for (unsigned id = 0; id < 3; ++id) s_.w.put("in", numbered(id));
        auto const out = s_.session.open_sender("out");
        auto options = drawn_consumer("in");
        options.prefetch =
            pick("prefetch", {100U, 5U});  // Without credit, a drain needs no answer.
        auto const consumer = d_->register_consumer(s_.in, options);
        d_->start();
        consumer.receive(1s);
        if (d_.work)
            out.send(numbered(0), d_.work->posting());
        s_.w.rest();
        s_.w.stall(event_ == "its deadline" ? timeout + 500ms : stall);
        std::optional<ended_call> ended;
        std::jthread caller{[&] { ended = timed([this] { request(); }); }};
        s_.w.rest();
        require(!ended, "A request waits for the broker");
        met(text("an unanswered request meets ", event_));
        cause_event(consumer);
        caller.join();
        check_result(*ended);
        sleep(1s);
        if (!d_->closed() && event_ != "the loss of its source")
            check_next(consumer);
        auto const left = s_.close();
        auto const is_applied = !ids_in(s_.w, "out").empty();
        require(is_applied ? call_ == "commit" && ended->code != error::transaction_rolled_back
                           : call_ != "commit" || ended->code,
                "A commit's result is true", ended->code);
        require(event_ == "the loss of its source"
                    || left == (is_applied ? std::vector{1U, 2U} : std::vector{0U, 1U, 2U}),
                "Exactly the acknowledged messages leave their queue");
    }

    static constexpr std::array events{"its answer",
                                       "its deadline",
                                       "a cut",
                                       "the loss of its source",
                                       "an unregistering",
                                       "the dispatcher's close",
                                       "the session's end"};

private:
    static constexpr milliseconds timeout = 2'000ms;
    static constexpr milliseconds stall = 400ms;

    void request()
    {
        if (call_ == "commit")
            d_.work->commit();
        else
            call_ == "close" ? d_->close() : d_.roll_back();
    }

    void cause_event(dispatch::consumer const& consumer)
    {
        if (event_ == "a cut")
            s_.w.cut();
        else if (event_ == "the loss of its source")
            s_.w.broker().remove("in");
        else if (event_ == "an unregistering")
            d_->unregister_consumer(consumer);
        else if (event_ == "the dispatcher's close")
            d_->close();
        else if (event_ == "the session's end")
            s_.session.end();
    }

    bool is_documented(std::error_code code) const
    {
        auto const commits = call_ == "commit";
        if (event_ == "its deadline")
            return code
                   == (commits && s_.reconnects ? error::transaction_in_doubt : error::timed_out);
        if (event_ == "a cut" && commits)
            return code == error::transaction_in_doubt;
        if (event_ == "a cut" && !s_.reconnects)
            return code == error::connection_lost;
        if (event_ == "the session's end")  // The broker may still answer.
            return code != error::timed_out;
        return !code
               || (commits && event_ == "the loss of its source"
                   && code == error::transaction_rolled_back);
    }

    void check_result(ended_call const& call) const
    {
        require(is_documented(call.code), "A request has the documented result", call.code);
        if (event_ == "its deadline")
            require(call.elapsed >= timeout && call.idle <= timeout + s_.w.rest_time(),
                    "A call times out at its deadline", call.elapsed);
        else
            require(call.idle <= stall + 2 * look_interval + 3 * s_.w.rest_time(),
                    "A request ends with its answer or its session", call.idle);
    }

    void check_next(dispatch::consumer const& consumer)
    {
        if (event_ == "an unregistering")
            d_->register_consumer(consumer);
        require(id_of(consumer.receive(1s).message()) == ids_in(s_.w, "out").size(),
                "A consumer continues with the first message that is not committed");
    }

    std::string_view const event_ = events.at(pick_index("event", {events.begin(), events.end()}));
    std::string_view const call_ = pick("call", {"commit", "rollback", "close"});
    scene s_;
    any_dispatcher d_{s_.session,
                      {.mode = call_ == "commit" || chance("transacted", 50)
                                   ? dispatch::acknowledge::transacted
                                   : dispatch::acknowledge::by_user,
                       .timeout = timeout}};
};

/// Message 0 fails until the event, and message 2 fails once.
class paused_listener {
public:
    void run()
    {
        for (unsigned id = 0; id < 3; ++id) s_.w.put("in", numbered(id));
        auto const consumer =
            d_->register_consumer(s_.in, {}, [this](client::delivery const& d) { handle(d); });
        d_->start();
        while (tries_ < failures_) sleep(50ms);
        s_.w.rest();
        require(s_.in.counters().stalled, "A failing message that holds others up is a stall");
        met(text("a pause meets ", event_));
        met("a pause has the default limit", pause_after(failures_) == 5s);
        stopwatch const call;
        auto const continues = cause_event(consumer);
        require(call.idle() <= 2 * s_.w.rest_time(), "A call does not wait for a pause");
        sleep(6s);
        if (event_ == "a stop") {
            require(tries_ == failures_, "A stopped dispatcher delivers nothing");
            d_->start();
            sleep(500ms);
        }
        require(tries_ == failures_ + (continues && event_ != "a rejection" ? 1U : 0U),
                "A message is tried again only if it is still its consumer's to settle", tries_);
        require(!s_.in.counters().stalled || event_ == "the loss of its source"
                    || (event_ == "a cut" && !continues),
                "A stall ends with its message or its consumer");
        if (event_ != "the loss of its source")
            require(s_.close().size() == (continues ? 0U : 3U),
                    "Exactly the acknowledged messages leave their queue");
    }

    static constexpr std::array events{
        "its end",          "a cut",  "the loss of its source", "a rejection", "a rollback",
        "an unregistering", "a stop", "the dispatcher's close"};

private:
    static dispatch::dispatcher_options drawn_options()
    {
        dispatch::dispatcher_options o;
        o.mode = chance("transacted", 50) ? dispatch::acknowledge::transacted
                                          : dispatch::acknowledge::automatic;
        if (chance("a lower failure_backoff_max", 30))
            o.failure_backoff_max = 700ms;
        return o;
    }
    static milliseconds pause_after(unsigned failures)
    {
        return std::min(10ms * (1 << (failures - 1)),
                        chance("a lower failure_backoff_max", 30) ? 700ms : 5'000ms);
    }
    void require_pause(milliseconds due) const
    {
        require(failed_.elapsed() >= due && failed_.idle() <= due + s_.w.rest_time(),
                "A pause doubles up to its limit, and a success resets it", failed_.elapsed(),
                " instead of ", due);
    }

    void handle(client::delivery const& d)
    {
        auto const id = id_of(d.message());
        note("message ", id, " after ", d.attempts(), " attempts");
        if (id == 0) {
            require(d.attempts() == tries_ || s_.w.cuts() > 0, "attempts() counts the failed tries",
                    d.attempts());
            if (tries_ > 0 && (tries_ < failures_ || event_ == "its end"))
                require_pause(pause_after(tries_));
            failing_ = d;
        } else if (id == 2 && has_last_failed_) {
            require_pause(10ms);
        }
        if (id == 0 ? ++tries_ <= failures_ : id == 2 && !std::exchange(has_last_failed_, true)) {
            failed_ = {};
            throw std::runtime_error{"the backend is down"};
        }
        if (d_.work)
            d_.work->commit();
    }

    /// @returns whether the listener gets further messages
    bool cause_event(dispatch::consumer const& consumer)
    {
        if (event_ == "a cut") {
            s_.w.cut();
            return s_.reconnects;
        }
        if (event_ == "the loss of its source")
            s_.w.broker().remove("in");
        else if (event_ == "an unregistering")
            d_->unregister_consumer(consumer);
        else if (event_ == "the dispatcher's close")
            d_->close();
        else if (event_ == "a rejection")
            failing_.reject();
        else if (event_ == "a rollback")
            d_.roll_back();
        else if (event_ == "a stop")
            d_->stop(1s);
        return event_ != "the loss of its source" && event_ != "an unregistering"
               && event_ != "the dispatcher's close";
    }

    std::string_view const event_ = events.at(pick_index("event", {events.begin(), events.end()}));
    unsigned const failures_ = number("failures", 7, 11);
    unsigned tries_ = 0;
    bool has_last_failed_ = false;
    stopwatch failed_;
    scene s_;
    client::delivery failing_;
    any_dispatcher d_{s_.session, drawn_options()};
};

template <class Program>
void check_each_event(std::uint64_t count, std::string const& wait)
{
    std::vector<hard_case> aims;
    aims.reserve(Program::events.size());
    for (auto const* const event : Program::events) aims.push_back({wait + " meets " + event, 2});
    check_programs(count, aims, [] { Program{}.run(); });
}

TEST(FormsDispatcher, ACommitThatWaitsForCreditEndsInEachWay)
{
    check_each_event<commit_without_credit>(100, "a commit without credit");
}

TEST(FormsDispatcher, AnUnansweredRequestEndsInEachWay)
{
    check_each_event<unanswered_request>(80, "an unanswered request");
}

TEST(FormsDispatcher, APauseEndsInEachWay) { check_each_event<paused_listener>(60, "a pause"); }

}  // namespace
}  // namespace sluice::prop::forms::dispatchers::waits
