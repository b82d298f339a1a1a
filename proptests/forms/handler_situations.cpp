// Situations of docs/guides/calls.md and shutdown.md in which one thread waits for another.
#include "forms/application.hpp"
#include "forms/timing.hpp"
#include "schedules/scheduler.hpp"

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

namespace sluice::prop::forms::handler_situations {
namespace {

namespace asio = boost::asio;

void store(world& in, std::string const& queue, unsigned count)
{
    for (unsigned i = 0; i < count; ++i)
        require(!in.broker().put(queue, message{text(i)}), "The broker takes a message");
}

void close_beside_a_slow_handler()
{
    test::schedules::run_at_full_speed();
    auto const activity = pick("the handler", {"works", "is blocked in one call", "awaits a future",
                                               "is blocked in several calls"});
    auto is_running = false;
    world in;
    application app{in, {.pool = true, .sound_line = true}};
    auto const idle = app.connection.begin().open_receiver("idle");
    auto const from = app.connection.open_receiver("q");
    from.on_message([&, idle](client::delivery const& d) {
        is_running = true;
        if (activity == "works")
            sleep(5s);
        else if (activity == "awaits a future")
            idle.async_receive(asio::use_future).wait();
        else
            while (code_of([&] { idle.receive(activity.ends_with("calls") ? 200ms : 60'000ms); })
                   == error::timed_out) {}
        require(activity != "works" || !d.try_accept(), "A running handler can settle");
        is_running = false;
    });
    store(in, "q", 1);
    require(eventually([&] { return is_running; }), "Every message is handled");
    stopwatch const closing;
    chance("the container is destroyed", 40) ? app.container.reset() : app.connection.close();
    auto const due = activity == "works" ? 5'000ms : activity.ends_with("calls") ? 3'000ms : 500ms;
    met("a close stops waiting", activity != "works");
    require(!is_running && closing.elapsed() >= due - slack
                && closing.idle() <= due * 5 / 4 + in.patience(),
            "A close waits for a handler as long as the guide says", closing.elapsed(), " of ",
            due);
}

void busy_receiver()
{
    test::schedules::run_at_full_speed();
    auto const duration = pick("a message takes", {0ms, 2ms});
    auto const count = duration > 0ms ? 30U : 300U;
    unsigned handled = 0;
    std::optional<unsigned> handled_before_other;
    world in;
    application app{in, {.sound_line = true}};
    store(in, "busy", count);
    store(in, "other", 1);
    client::receiver_options all;
    all.credit_window = count;
    auto const session = app.connection.begin();
    auto const busy = session.open_receiver("busy", all);
    auto const other = session.open_receiver("other");
    rest(in.patience());
    busy.on_message([&](client::delivery const& d) {
        if (handled++ == 0)
            other.async_receive([&](client::error_code, client::delivery const&) {
                handled_before_other = handled;
            });
        sleep(duration);
        d.accept();
    });
    require(eventually([&] { return handled == count && handled_before_other; }),
            "Every message is handled");
    require(*handled_before_other <= (duration > 0ms ? 4U : 2 * 64U),
            "A receiver yields after 64 messages or about a millisecond", *handled_before_other);
}

void many_blocked_sessions()
{
    auto const count = number("sessions", 3, 8);
    auto options = drawn_container("client");
    options.handler_threads_max = pick("handler_threads_max", {64U, 4U});
    unsigned running = 0;
    world in;
    application app{in, {.pool = true, .sound_line = true}, options};
    for (unsigned i = 0; i < count; ++i)
        app.connection.begin()
            .open_receiver(text("q", i))
            .on_message([&](client::delivery const& d) {
                ++running;
                rest(2s);
                d.accept();
                --running;
            });
    for (auto round = 0; round < 2; ++round) {
        for (unsigned i = 0; i < count; ++i) store(in, text("q", i), 1);
        rest(in.patience() + count * slack);
        require(running == std::min(count, options.handler_threads_max),
                "The pool grows for blocked handlers, up to handler_threads_max", running);
        rest(pick("the pool is idle for", {5s, 100s}));
        require(in.broker().stats().messages == 0, "Every message is handled");
    }
}

void notified_threads()
{
    world in;
    asio::io_context own;
    application app{in, {.sound_line = true}};
    auto const to = app.connection.open_sender("q");
    auto const outcomes = to.outcomes();
    stopwatch const waiting;
    check_timeout(waiting, 100ms, !outcomes.next(100ms));
    unsigned notified = 0;
    auto const threads = start_threads(number("waiting threads", 1, 3), [&](unsigned) {
        while (outcomes.next()) ++notified;
    });
    auto const count = number("messages", 1, 6);
    unsigned completed = 0;
    for (unsigned id = 0; id < count; ++id)
        to.async_send(numbered(id), asio::bind_executor(own, [&](client::error_code code,
                                                                 client::outcome const&) {
                          require(!code && own.get_executor().running_in_this_thread(),
                                  "A handler runs on its associated executor");
                          ++completed;
                      }));
    own.run();
    require(completed == count, "A pending call counts as work on its handler's executor");
    rest(slack);
    require(notified == count, "Each notification wakes one thread", notified);
    to.close();
}

TEST(FormsHandlers, HandleEachSituationOfTheGuides)
{
    check_programs(80, {{"a close stops waiting", 8}}, [] {
        std::array const programs{close_beside_a_slow_handler, busy_receiver, many_blocked_sessions,
                                  notified_threads};
        programs.at(pick_index("situation", {"a close beside a slow handler", "a busy receiver",
                                             "many blocked sessions", "notified threads"}))();
    });
}

}  // namespace
}  // namespace sluice::prop::forms::handler_situations
