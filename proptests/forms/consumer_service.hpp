// A consumer whose handler, a function or a coroutine, follows a plan and reports each try.
#pragma once

#include "forms/consumer_promises.hpp"

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>

namespace sluice::prop::forms {

struct planned_try {
    std::string_view result = "returns";
    milliseconds duration{};
};

class service {
public:
    using plan = std::function<planned_try(job const&)>;

    static bool uses_coroutines() { return chance("handlers are coroutines", 45); }

    service(world& in, application& app, job_queue& queue, client::consumer_options const& options,
            plan tries)
        : promises{in, app, queue, options},
          world_{in},
          app_{app},
          queue_{queue},
          plan_{std::move(tries)}
    {
    }

    void start()
    {
        auto const& options = promises.options();
        if (uses_coroutines())
            handle = app_.connection.consume(
                "q",
                [this, captured = captured_](client::delivery const& d) {
                    return run_coroutine(d);
                },
                options);
        else
            handle = app_.connection.consume(
                "q", [this, captured = captured_](client::delivery const& d) { run_function(d); },
                options);
        is_open_ = true;
        ended_ = handle.ended();
        ended_->async_next([this](client::error_code code, client::failure_ptr const& why) {
            require(!code && why && promises.running() == 0,
                    "ended() reports the cause after the last handler has returned");
            note("ended: ", why->code);
            cause_ = why;
        });
        promises.review();
    }

    void pause()
    {
        std::lock_guard const lock{pausing_};
        handle.pause();
        note("paused");
        promises.on_halt(false);
    }
    void resume()
    {
        std::lock_guard const lock{pausing_};
        note("resumes");
        promises.on_resume();
        handle.resume();
    }

    /// @param how "stop", "hasty stop", "last handle", "connection" or "deleted queue"
    void end(std::string_view how = "stop")
    {
        note("ends by ", how);
        met("the end meets a running handler", promises.running() > 0);
        is_open_ = false;
        stopwatch const ending;
        if (how == "deleted queue") {
            queue_.has_lost_outcomes = true;
            promises.review();
            require(!world_.broker().remove("q"), "The broker deletes a queue");
        } else if (how == "last handle") {
            rest(1ms);  // for a handler that is using it
            handle = {};
            promises.on_halt(true);
        } else {
            stop(how);
        }
        require(eventually([this] { return cause_ != nullptr; }, 60s),
                "A consumer reports its end");
        require(std::min(world_.calm(ending), latest_return_.idle())
                    <= 3 * world_.patience() + (how == "stop" ? 0ms : 500ms),
                "A consumer ends promptly", ending.idle());
        promises.on_halt(true);
        if (how != "deleted queue" && queue_.is_exact())
            require(cause_->code == error::closed_locally,
                    "A stop ends a consumer with closed_locally", cause_->code);
        check_end();
    }

    /// For an end by the peer or the line.
    void await_failure()
    {
        require(eventually([this] { return cause_ != nullptr; }, 2s), "A consumer reports its end");
        require(promises.is_stopped() || cause_->code != error::closed_locally,
                "A consumer that ends by itself reports the cause");
        check_end();
    }

    consumer_promises promises;
    client::consumer handle;
    client::session transactions;  ///< for the results "commits" and "rolls back"

private:
    void stop(std::string_view how)
    {
        auto const timeout = how == "hasty stop" ? 30ms : 20'000ms;
        is_hasty_ = how == "hasty stop";
        queue_.has_lost_outcomes |= is_hasty_;
        stopwatch const stopping;
        auto done = how == "connection" ? app_.connection.async_close(boost::asio::use_future)
                                        : handle.async_stop(timeout, boost::asio::use_future);
        promises.on_halt(true);
        auto const code = code_of([&] { done.get(); });
        note("stopped: ", code);
        require(!code || !queue_.is_exact(), "A stop succeeds", code);
        require(stopping.idle() <= 2 * timeout + slack, "A timeout is not late", stopping.idle());
        if (how != "hasty stop" || !code)
            require(promises.running() == 0, "A stop waits for running handlers");
    }

    void check_end()
    {
        require(eventually([this] { return captured_.use_count() == 1; }),
                "The handler of a consumer that has ended is destroyed");
        if (!handle)
            return;
        handle.resume();
        auto const thrown = code_of([this] { handle.wait(); });
        require(thrown
                    == (cause_->code == error::closed_locally ? std::error_code{} : cause_->code),
                "wait() throws the cause, unless this side has ended it", thrown);
        require(handle.error() != nullptr, "error() has the cause");
    }

    planned_try begin(job& j, client::delivery const& d)
    {
        auto planned = plan_(j);
        note("message ", j.id, " starts try ", j.tries + 1);
        require(!cause_, "No handler starts after the end");
        app_.check_handler_thread();
        promises.on_start(j, d);
        return planned;
    }

    void finish(job& j, client::delivery const& d, std::string_view result, stopwatch const& began)
    {
        note("message ", j.id, " ", result);
        promises.on_result(j, d, result, began);
        auto const code = result.starts_with("accepts")   ? d.try_accept()
                          : result.starts_with("rejects") ? d.try_reject()
                          : result == "releases"          ? d.try_release()
                          : result == "modifies"          ? d.try_modify()
                                                          : std::error_code{};
        require(!code || !queue_.is_exact(), "A running handler can settle", code);
        if (result == "pauses" && is_open_)
            pause();
        if (result == "commits" || result == "rolls back") {
            auto const work = transactions.begin_transaction();
            work.accept(d);
            result == "commits" ? work.commit() : work.rollback();
        }
        promises.on_return();
        latest_return_ = {};
        if (result.ends_with("throws") && j.id % 3 == 0)
            throw j.id;
        if (result.ends_with("throws"))
            throw std::runtime_error{"the backend is down"};
    }

    void on_own_stop(stopwatch const& stopping)
    {
        met("a handler stops its consumer");
        require(world_.calm(stopping) <= 2s, "A handler does not wait for itself");
    }

    void run_function(client::delivery const& d)
    {
        auto& j = queue_.jobs.at(id_of(d.message()));
        stopwatch const began;
        auto const planned = begin(j, d);
        sleep(planned.duration);
        if (planned.result == "stops" && is_open_) {
            promises.on_halt(true);
            code_of([own = handle] { own.stop(); });
            on_own_stop(began);
        }
        finish(j, d, planned.result, began);
    }

    boost::asio::awaitable<void> run_coroutine(client::delivery const& d)
    {
        auto& j = queue_.jobs.at(id_of(d.message()));
        stopwatch const began;
        auto const planned = begin(j, d);
        check_strand();
        if (planned.duration > 0ms) {
            boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
            timer.expires_after(planned.duration);
            try {
                co_await timer.async_wait(boost::asio::use_awaitable);
            } catch (boost::system::system_error const&) {
                met("a stop's timeout cancels a handler");
                require(is_hasty_, "Only the timeout of a stop cancels a handler");
                j.is_running = false;
                promises.on_return();
                latest_return_ = {};
                throw;
            }
            check_strand();
        }
        if (planned.result == "stops" && is_open_) {
            promises.on_halt(true);
            auto const own = handle;
            co_await own.async_stop(30s);
            on_own_stop(began);
        }
        finish(j, d, planned.result, began);
    }

    void check_strand()
    {
        require(!std::exchange(is_on_strand_, true), "Coroutines run on the consumer's strand");
        std::this_thread::yield();
        is_on_strand_ = false;
    }

    world& world_;
    application& app_;
    job_queue& queue_;
    plan plan_;
    std::shared_ptr<int> captured_ = std::make_shared<int>();
    std::optional<client::notifications<client::failure_ptr>> ended_;
    client::failure_ptr cause_;
    stopwatch latest_return_;
    std::mutex pausing_;
    bool is_open_ = false;
    bool is_hasty_ = false;
    bool is_on_strand_ = false;
};

/// Draws the options that every program of a consumer varies.
inline client::consumer_options drawn_consumer()
{
    client::consumer_options o;
    o.concurrency = pick("concurrency", {1U, 1U, 2U, 4U});
    o.retry_for = pick("retry_for", {3'000ms, 500ms});
    o.backoff_max = pick("backoff_max", {500ms, 120ms});
    o.skip_expired = o.ordered_groups = false;  // Each program draws these for itself.
    o.keep_failed = chance("keep_failed", 60);
    o.probe_interval = pick("probe_interval", {50ms, 200ms});
    o.adaptive_prefetch = !chance("a fixed prefetch", 35);
    if (!o.adaptive_prefetch)
        o.receiver.credit_window = pick("credit_window", {100U, 1U, 1U, 4U});
    if (chance("release_surplus is never", 35))
        o.receiver.release_surplus = client::surplus_release::never;
    return o;
}

}  // namespace sluice::prop::forms
