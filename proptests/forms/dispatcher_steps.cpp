// After each call on a dispatcher, its deliveries, its credit and the broker's queues are exactly
// what guides/dispatcher.md says.
#include "forms/dispatcher_ledger.hpp"
#include "forms/dispatcher_rig.hpp"
#include "forms/guided_listener.hpp"
#include "forms/stepwise.hpp"

#include <boost/asio/detached.hpp>
#include <gtest/gtest.h>

#include <thread>

namespace sluice::prop::forms::dispatchers::steps {
namespace {

class program {
public:
    explicit program(bool transacted) : book_{drawn_dispatcher(transacted)}
    {
        world_.broker().declare("full", {.length_max = 1});
        world_.put("full", numbered(0));
        for (auto left = pick("consumers", {1, 1, 2, 3}); left > 0; --left) add_consumer();
        is_running_ = !chance("initially stopped", 20);
        dispatcher_->start(!is_running_);
    }

    void run()
    {
        rest_and_check();
        for (unsigned i = 0, steps = 50 - number("steps left out", 0, 20); i < steps; ++i) {
            step_ = text("step ", i);
            take_step();
            rest_and_check();
        }
        step_ = "the end";
        take_one_step(step_,
                      {
                          {"close", 3, true, [this] { close(); }},
                          {"destroy", 1, !in_listener(), [this] { destroy(); }},
                          {"lose the connection", 2, !reconnects_, [this] { lose_connection(); }},
                          {"miss a deadline", 3, book_.transacted(), [this] { end_by_deadline(); }},
                      });
        world_.rest();
        require(!listener_.running().delivery, "A dispatcher that has ended delivers nothing");
        check_returned();
    }

private:
    struct seat {
        source* of = nullptr;
        dispatch::consumer consumer{};
        std::size_t passed_over = 0;
        std::size_t window_max = SIZE_MAX;  // while the transaction is full
    };

    dispatch::dispatcher_options counting_exceptions()
    {
        auto options = book_.options;
        options.on_exception = [this](std::exception_ptr const&) {
            --unreported_;
            if (chance("on_exception throws", 20))
                throw std::runtime_error{"on_exception has failed"};
        };
        return options;
    }

    void add_consumer()
    {
        auto const name = text("q", seats_.size());
        auto& s = book_.sources.emplace_back(
            source{.queue = name,
                   .options = drawn_consumer(name),
                   .listens = !chance(name + " calls receive", 25),
                   .presettled = !reconnects_ && chance(name + " is presettled", 25)});
        auto options = without_credit();
        if (s.presettled)
            options.snd_settle_mode = sender_settle_mode::settled;
        dispatch::listener listener;
        if (s.listens)
            listener = [this, i = seats_.size()](client::delivery const& d) {
                listener_.on_message(i, d);
            };
        put(s, number(name + " messages", 0, 8));
        seats_.push_back({&s, dispatcher_->register_consumer(session_.open_receiver(name, options),
                                                             s.options, listener)});
    }

    bool in_listener() const { return book_.call.of != nullptr; }
    bool draws(char const* what, unsigned percent) const
    {
        return chance(text(step_, " ", what), percent);
    }
    /// From the listener, if one is running.
    std::error_code result_of(std::function<void()> const& call)
    {
        return in_listener() ? listener_.run(call) : code_of(call);
    }
    void call(std::function<void()> const& what, std::error_code due = {})
    {
        auto const result = result_of(what);
        require(result == due, "A call has its documented result", result, " instead of ", due);
    }

    // ---- steps

    bool may_throw() const
    {
        auto const& c = book_.call;
        return in_listener()
               && (book_.options.rollback_on_exception || !book_.transacted()
                   || (!book_.has_remains && (c.is_settled || c.is_unfinished || !c.has_posted)));
    }
    bool may_cut() const
    {
        return reconnects_ && book_.count(stage::enlisted) == 0
               && !(book_.transacted() && book_.has_remains);
    }

    void take_step()
    {
        auto& at = seats_[number(step_ + " consumer", 0, 5) % seats_.size()];
        auto& s = *at.of;
        auto const has_work = book_.transacted();
        auto const is_whole =
            has_work && !book_.is_lost && !book_.is_refused && !book_.lost_outside_work;
        take_one_step(
            step_,
            {
                {"the listener returns", 30, in_listener(), [&] { end_listener(false); }},
                {"the listener throws", book_.call.has_posted || book_.is_lost ? 50U : 18U,
                 may_throw(), [&] { end_listener(true); }},
                {"the listener settles", 4, book_.call.message != nullptr, [&] { settle(); }},
                {"messages arrive", 12, book_.count(stage::due, &s) < 4,
                 [&] { put(s, number(step_ + " messages", 1, 6)); }},
                {"receive", s.listens || !s.is_registered ? 1U : 30U, true, [&] { receive(at); }},
                {"send", book_.call.message && book_.posted.empty() ? 40U : 8U, has_work,
                 [&] { send(); }},
                {"the peer will refuse the commit", 2, is_whole, [&] { send_to_deleted_queue(); }},
                {"commit", book_.count(stage::failed) > 0 ? 16U : 8U, has_work, [&] { commit(); }},
                {"commit with a failing send", 1, is_whole, [&] { commit_failing_send(); }},
                {"roll back through transaction()", 1,
                 is_whole && book_.count(stage::enlisted) == 0, [&] { discharge_directly(); }},
                {"acknowledge", 6, !has_work, [&] { acknowledge(); }},
                {"roll back", 6, true, [&] { roll_back(); }},
                {"a request waits for the listener", 5, in_listener(),
                 [&] { request_behind_listener(); }},
                {"a request is withdrawn", 3, in_listener(), [&] { withdraw_request(); }},
                {"a request meets a stall", 2, reconnects_ && is_whole,
                 [&] { finish_in_background(); }},
                {"barrier", 3, true, [&] { barrier(); }},
                {"stop", 3, is_running_, [&] { stop(); }},
                {"start", 15, !is_running_, [&] { start(); }},
                {"unregister", 2, s.is_registered && !s.presettled, [&] { unregister(at); }},
                {"register again", 20, !s.is_registered, [&] { register_again(at); }},
                {"cut", 3, may_cut(), [&] { cut(); }},
            });
    }

    void put(source& s, unsigned count)
    {
        for (; count > 0; --count) {
            world_.put(s.queue, numbered(static_cast<unsigned>(book_.messages.size())));
            book_.messages.push_back({.from = &s});
        }
    }

    void end_listener(bool throws)
    {
        book_.on_listener_end(throws);
        unreported_ += throws;
        listener_.end(throws);
        if (throws)
            restart_turns();
    }

    void settle()
    {
        auto const& d = *listener_.running().delivery;
        auto const in_transaction = book_.transacted() && draws("in the transaction", 50);
        auto const rejects = draws("rejects", 50);
        call([&] {
            if (!in_transaction)
                return rejects ? d.reject() : d.accept();
            auto const current = dispatcher_.work->transaction();
            rejects ? current.reject(d) : current.accept(d);
        });
        auto const awaits_commit = book_.transacted() && !in_transaction && !rejects;
        met("an accept awaits the commit", awaits_commit);
        if (!awaits_commit)
            book_.on_settled(in_transaction);
    }

    void receive(seat const& at)
    {
        auto& s = *at.of;
        if (s.listens || !s.is_registered)
            return call([&] { at.consumer.receive(); }, error::invalid_state);
        client::delivery d;
        stopwatch const waited;
        if (draws("does not wait", 40)) {
            d = at.consumer.receive_now();
        } else if (auto const why = code_of([&] { d = at.consumer.receive(70ms); })) {
            require(why == error::timed_out, "A receive without a message times out", why);
            world_.require_duration(waited, 70ms);
        }
        require(d.valid() == (is_running_ && s.waiting > 0),
                "A receive gets a waiting message unless the dispatcher is stopped");
        if (d)
            book_.on_delivery(s, d.message());
    }

    void send()
    {
        auto const id = 1'000 + sends_++;
        auto const post = [&] { out_.send(numbered(id), dispatcher_.work->posting()).or_throw(); };
        auto const by_listener = in_listener() && !draws("from another thread", 15);
        by_listener ? call(post) : post();
        (by_listener ? book_.call.has_posted : book_.others_have_posted) = true;
        book_.has_outside_work |= !by_listener;
        book_.posted.push_back(id);
    }

    void send_to_deleted_queue()
    {
        session_.open_sender("deleted").send(numbered(0), dispatcher_.work->posting()).or_throw();
        world_.rest();
        world_.broker().remove("deleted");
        book_.others_have_posted = book_.has_outside_work = book_.is_refused = true;
    }

    void on_commit_result(std::error_code result, bool has_failed_send = false)
    {
        if (!in_listener())
            book_.on_outside_request();
        auto const fails = book_.is_lost || book_.is_refused || has_failed_send;
        require(fails ? result == error::transaction_rolled_back : !result,
                "A commit is rolled back if, and only if, a part of its work is lost", result);
        met("a commit fails", fails);
        book_.call.has_rolled_back |= fails;
        if (book_.is_refused)
            book_.on_failed_commit();
        else
            fails ? book_.on_rollback() : book_.on_commit();
        restart_turns();
    }

    void commit()
    {
        stopwatch const took;
        on_commit_result(result_of([&] { dispatcher_.work->commit(); }));
        require(took.idle() <= world_.rest_time(), "A request waits for no timer");
    }

    void commit_failing_send()
    {
        auto const full = session_.open_sender("full");
        full.async_send(numbered(0), dispatcher_.work->posting(), boost::asio::detached);
        world_.rest();
        on_commit_result(result_of([&] { dispatcher_.work->commit(); }), true);
    }

    void discharge_directly()
    {
        call([&] { dispatcher_->recover(); }, error::invalid_state);
        call([&] { dispatcher_.work->transaction().rollback(); });
        call([&] { dispatcher_.work->commit(); }, error::invalid_state);
        book_.call.has_rolled_back = true;
        book_.on_failed_commit();
        restart_turns();
    }

    void acknowledge()
    {
        if (book_.options.mode != dispatch::acknowledge::by_user)
            return call([&] { dispatcher_->acknowledge(); }, error::invalid_state);
        call([&] { dispatcher_->acknowledge(); });
        book_.on_commit();
    }

    void on_rollback()
    {
        if (!in_listener())
            book_.on_outside_request();
        book_.call.has_rolled_back = in_listener();
        book_.on_rollback();
        restart_turns();
    }

    void roll_back()
    {
        stopwatch const took;
        call([&] { dispatcher_.roll_back(); });
        require(took.idle() <= world_.rest_time(), "A request waits for no timer");
        on_rollback();
    }

    /// Makes a call on another thread, and then ends the listener.
    std::error_code behind_listener(std::function<void()> const& what, bool throws = false)
    {
        std::optional<std::error_code> result;
        std::jthread const caller{[&] { result = code_of(what); }};
        world_.rest();
        require(!result, "A call from another thread waits for the running listener");
        end_listener(throws);
        world_.rest();
        require(result.has_value(), "A waiting call takes priority over messages");
        return *result;
    }

    void request_behind_listener()
    {
        auto const throws = may_throw() && draws("throws", 30);
        if (book_.transacted() && draws("commits", 60))
            return on_commit_result(behind_listener([&] { dispatcher_.work->commit(); }, throws));
        require(!behind_listener([&] { dispatcher_.roll_back(); }, throws), "A rollback succeeds");
        on_rollback();
    }

    void require_timeout(milliseconds timeout, std::function<void()> const& what)
    {
        stopwatch const waited;
        require_result(error::timed_out, "A call that waits for a listener times out", what);
        world_.require_duration(waited, timeout);
    }

    void withdraw_request()
    {
        auto const by_default = draws("has the default deadline", 20);
        require_timeout(by_default ? book_.options.timeout : 60ms, [&] {
            if (draws("closes", 25))
                by_default ? dispatcher_->close() : dispatcher_->close(60ms);
            else if (!dispatcher_.work)
                by_default ? dispatcher_->recover() : dispatcher_->recover(60ms);
            else if (draws("commits", 50))
                by_default ? dispatcher_.work->commit() : dispatcher_.work->commit(60ms);
            else
                by_default ? dispatcher_.work->rollback() : dispatcher_.work->rollback(60ms);
        });
    }

    void call_in_stall(std::function<void(milliseconds)> const& request, std::error_code due)
    {
        world_.stall(700ms);
        stopwatch const waited;
        call([&] { request(60ms); }, due);
        world_.require_duration(waited, 60ms);
    }

    void finish_in_background()
    {
        if (draws("commits", 50)) {
            call_in_stall([&](milliseconds t) { dispatcher_.work->commit(t); },
                          error::transaction_in_doubt);
            on_commit_result({});
            book_.call.has_rolled_back = true;
        } else {
            call_in_stall([&](milliseconds t) { dispatcher_.work->rollback(t); }, error::timed_out);
            on_rollback();
        }
        if (draws("sends at once", 50))
            send();
        else if (in_listener() && draws("returns at once", 50))
            end_listener(false);
        sleep(700ms);
    }

    void barrier()
    {
        auto const wait = [&] { dispatcher_->barrier(); };
        if (in_listener())
            call(wait, error::invalid_state);
        if (std::ranges::any_of(book_.sources,
                                [](source const& s) { return s.listens && s.waiting > 0; }))
            return require_timeout(60ms, [&] { dispatcher_->barrier(60ms); });
        // A kept message waits for a returned one, for which a full transaction grants no credit.
        auto const awaits_commit = [&](node::queue_info const& queue) {
            return std::ranges::any_of(book_.sources, [&](source const& s) {
                return s.queue == queue.name && s.listens && s.may_hold_back() && queue.ready > 0
                       && book_.count(stage::due, &s) > queue.ready;
            });
        };
        if (book_.may_be_full() && std::ranges::any_of(world_.broker().list(), awaits_commit))
            return require_timeout(60ms, [&] { dispatcher_->barrier(60ms); });
        require(!(in_listener() ? behind_listener(wait) : code_of(wait)),
                "A barrier ends once the listeners have seen its messages");
    }

    void stop()
    {
        is_running_ = false;
        if (draws("does not wait", 30))
            dispatcher_->stop();
        else if (!in_listener() || draws("from the listener", 30))
            call([&] { dispatcher_->stop(1s); });
        else if (draws("times out", 40))
            require_timeout(60ms, [&] { dispatcher_->stop(60ms); });
        else
            require(!behind_listener([&] { dispatcher_->stop(1s); }), "A stop succeeds");
        dispatcher_->start(false);  // It has begun, so this changes nothing.
    }

    void start()
    {
        is_running_ = true;
        call([&] { dispatcher_->start(); });
    }

    void unregister(seat const& at)
    {
        dispatcher_->unregister_consumer(at.consumer);
        require_result(error::not_found, "A consumer is unregistered once",
                       [&] { dispatcher_->unregister_consumer(at.consumer); });
        book_.on_unregistered(*at.of);
        restart_turns();
        if (draws("registers at once", 40))
            register_again(at);
    }

    void register_again(seat const& at)
    {
        dispatcher_->register_consumer(at.consumer);
        at.of->is_registered = true;
        restart_turns();
    }

    void cut()
    {
        book_.on_cut(keeps_links());
        restart_turns();
        world_.cut(50ms);
        sleep(20ms);
        if (book_.transacted() && draws("posts in the outage", 50))
            call([&] { dispatcher_.work->posting(); }, error::transaction_rolled_back);
        if (draws("rolls back in the outage", 25)) {
            call([&] { dispatcher_.roll_back(); });
            if (!in_listener())
                book_.on_outside_request();
            book_.call.has_rolled_back = in_listener();
            book_.on_failed_commit();
        }
        sleep(500ms);
    }

    // ---- endings

    void close()
    {
        auto const closes = [&] { dispatcher_->close(); };
        if (in_listener() && draws("from another thread", 50))
            require(!behind_listener(closes), "A close succeeds");
        call(closes);
        book_.on_rollback();
        call([&] { dispatcher_->start(); }, error::closed_locally);
        call([&] { dispatcher_.roll_back(); }, error::closed_locally);
        if (dispatcher_.work)
            call([&] { dispatcher_.work->commit(); }, error::closed_locally);
        if (in_listener())
            end_listener(false);
        require(dispatcher_->closed() && dispatcher_->held() == 0 && !session_.error(),
                "A close ends the dispatcher, and not its session");
    }

    void destroy()
    {
        dispatcher_.destroy();
        book_.on_rollback();
    }

    void lose_connection()
    {
        world_.cut();
        world_.rest();
        if (dispatcher_.work)
            call([&] { dispatcher_.work->commit(); }, error::transaction_rolled_back);
        require(!!result_of([&] { dispatcher_.roll_back(); }),
                "A request fails after the session's end");
        after_session_end();
    }

    void end_by_deadline()
    {
        if (reconnects_ || draws("closes", 30)) {
            call_in_stall([&](milliseconds t) { dispatcher_->close(t); }, error::timed_out);
        } else if (!book_.is_refused && !book_.lost_outside_work && draws("commits", 50)) {
            call_in_stall([&](milliseconds t) { dispatcher_.work->commit(t); }, error::timed_out);
            book_.on_commit();
        } else {
            call_in_stall([&](milliseconds t) { dispatcher_->rollback(t); }, error::timed_out);
        }
        sleep(700ms);
        after_session_end();
    }

    void after_session_end()
    {
        book_.on_cut(false);
        if (in_listener())
            behind_listener([&] { dispatcher_->close(); });
        world_.rest();
        require(dispatcher_->closed() && session_.error(),
                "A dispatcher and its session end together");
    }

    // ---- checks

    void restart_turns()
    {
        for (auto& at : seats_) at = {at.of, at.consumer};
    }

    /// Also waits for the pauses to end, so that no listener starts before the next step.
    void rest_and_check()
    {
        for (auto began = now();; began = now()) {
            world_.rest();
            if (listener_.running().delivery)
                break;
            auto resumes = microseconds::max();
            for (auto const& at : seats_) {
                if (auto const end = book_.resumes_by(*at.of); end > began)
                    resumes = std::min({resumes, end, now() + 20ms});
                else
                    require(!is_running_ || !at.of->listens || at.consumer.waiting() == 0,
                            "A listener gets a waiting message as soon as its pause is over",
                            at.of->queue);
            }
            if (resumes == microseconds::max())
                break;
            sleep(resumes - now());
        }
        if (listener_.running().delivery && !in_listener()) {
            on_listener_start(listener_.running());
            world_.rest();
        }
        // While a listener runs, only a call takes arrivals in. Holding one back can cause a drain.
        for (auto const& at : seats_)
            for (int i = 0; i < 3 && in_listener() && at.of->may_hold_back(); ++i)
                if (at.consumer.credit() > 0 || at.consumer.waiting() == 0)
                    world_.rest();
        check_at_rest();
    }

    void on_listener_start(guided_listener::call const& started)
    {
        auto& at = seats_[started.consumer];
        book_.on_delivery(*at.of, started.delivery->message());
        require(is_running_, "A stopped dispatcher delivers nothing");
        require(at.of->may_pause_less || started.began >= at.of->paused_until,
                "A failure pauses its consumer", at.of->pause);
        for (auto& other : seats_) {
            auto const& s = *other.of;
            auto const waits = &other != &at && s.listens && s.waiting > 0 && s.pause == 0ms;
            other.passed_over = waits ? other.passed_over + 1 : 0;
            require(other.passed_over <= seats_.size(), "Listeners take turns", s.queue);
        }
    }

    void check_at_rest()
    {
        require(unreported_ == 0, "on_exception receives each exception once");
        require(dispatcher_->running() == is_running_, "running() follows start() and stop()");
        auto held = book_.unacknowledged();
        for (auto const& queue : world_.broker().list()) {
            if (queue.name == "out")
                require(queue.ready == book_.published.size(),
                        "Exactly the committed sends are published");
            for (auto& at : seats_)
                if (at.of->queue == queue.name) {
                    at.of->waiting = at.consumer.waiting();
                    auto const prefetched = check_queue(*at.of, queue);
                    check_credit(at, queue, prefetched);
                    held += prefetched;
                }
        }
        auto const is_exact =
            !book_.has_remains && (book_.call.message || !book_.call.is_unfinished);
        if (chance("the program calls held()", 50))
            require(dispatcher_->held() == held || !is_exact,
                    "held() counts the waiting and unacknowledged messages");
    }

    /// @returns the number of due messages that the dispatcher holds
    std::size_t check_queue(source const& s, node::queue_info const& queue) const
    {
        auto const due = book_.count(stage::due, &s);
        auto const unsettled = book_.unacknowledged(&s) + book_.count(stage::enlisted, &s);
        // Kept messages wait for a returned one, and waiting() does not count them meanwhile.
        auto const may_hold_back = s.may_hold_back() && (s.waiting > 0 || book_.may_be_full());
        require(may_hold_back ? queue.ready + s.waiting <= due : queue.ready + s.waiting == due,
                "A message that is due is in its queue or waits for its consumer", s.queue, ": ",
                queue.ready, " and ", s.waiting, " of ", due);
        require(s.presettled || queue.length == due + unsettled,
                "Exactly the acknowledged messages leave their queue", s.queue, ": ", queue.length,
                " instead of ", due + unsettled);
        return due - queue.ready;
    }

    void check_credit(seat& at, node::queue_info const& queue, std::size_t prefetched) const
    {
        auto const& s = *at.of;
        auto const credit = at.consumer.credit();
        auto const window = credit + prefetched;
        auto const prefetch = std::max(s.options.prefetch.value_or(100), 1U);
        if (!s.is_registered)
            return require(window == 0, "An unregistered consumer has no prefetch");
        require(credit == 0 || queue.ready == 0, "The broker has the credit that credit() reports");
        // A message that is kept after its delivery comes on top of the credit that replaced it.
        require(window <= prefetch + book_.kept(s) + (s.may_hold_back() ? prefetch + 1 : 0),
                "The prefetch is not exceeded", s.queue, ": ", window);
        require(book_.may_be_full() || 2 * window > prefetch, "Credit is renewed when half is free",
                s.queue, ": ", window);
        require(window <= at.window_max, "No credit is issued at delivered_max", s.queue);
        if (book_.transacted()
            && book_.unacknowledged() - (book_.call.message ? 1 : 0)
                   >= book_.options.delivered_max) {
            at.window_max = window;
            met("delivered_max is reached");
        }
    }

    void check_returned()
    {
        require(ids_in(world_, "out") == book_.published,
                "Exactly the committed sends are published");
        for (auto const& s : book_.sources) {
            if (s.presettled)
                continue;
            auto const left = world_.broker().peek(s.queue).value();
            require(left.size() == book_.count(stage::due, &s),
                    "The end returns every unacknowledged message", s.queue);
            for (auto const& content : left) {
                auto const& m = book_.messages.at(id_of(content));
                require(m.at == stage::due
                            && (s.is_local() || !m.has_exact_count
                                || m.failures == content.header.delivery_count.value_or(0)),
                        "A close returns only the seen messages as failures");
            }
        }
    }

    stepwise_world world_;
    ledger book_;
    guided_listener listener_;
    std::string step_;
    int unreported_ = 0;
    unsigned sends_ = 0;
    bool is_running_ = false;
    bool const reconnects_ = chance("reconnect", 60);
    blocked_loop loop_;
    client::container container_{loop_.container("worker")};
    client::connection connection_ = connect_worker(container_, world_, reconnects_);
    client::session session_ = connection_.begin();
    client::sender out_ = session_.open_sender("out");
    std::vector<seat> seats_;
    any_dispatcher dispatcher_{session_, counting_exceptions()};
};

TEST(FormsDispatcher, EachStepInATransactionHasItsDocumentedEffect)
{
    check_programs(180,
                   {{"a commit follows a failure in its batch", 8},
                    {"the sends of a failed call are discarded", 5},
                    {"a commit fails", 20},
                    {"an accept awaits the commit", 5},
                    {"an exception has discarded work of another thread", 5},
                    {"a rollback of several messages", 30},
                    {"a cut with unacknowledged messages", 15},
                    {"delivered_max is reached", 20}},
                   [] { program{true}.run(); });
}

TEST(FormsDispatcher, EachStepWithoutATransactionHasItsDocumentedEffect)
{
    check_programs(60,
                   {{"three failures in a row", 12},
                    {"a rollback of several messages", 25},
                    {"a cut with unacknowledged messages", 15}},
                   [] { program{false}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::dispatchers::steps
