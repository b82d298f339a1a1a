// What the timeout of a stop or close does to handlers, and the waits for a consumer's end.
#include "support/node_rig.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <condition_variable>

namespace sluice::test::interrupted_handlers_test {
namespace {

using namespace std::chrono_literals;
using client::delivery;
using testing::HasSubstr;

struct InterruptedHandlers : testing::Test, node_rig {
    InterruptedHandlers() { std::ignore = broker.declare("q", {.dead_letter = "dead"}); }

    /// Awaits a backend that does not answer.
    asio::awaitable<void> hang()
    {
        std::shared_ptr<void> const counted{this, [this](void*) { --running; }};
        ++running;
        asio::steady_timer timer{co_await asio::this_coro::executor, 1h};
        co_await timer.async_wait(asio::use_awaitable);
    }
    void await_running(int count) const
    {
        ASSERT_TRUE(eventually([&] { return running == count; }));
    }
    void expect_all_in_the_queue(std::uint64_t count)
    {
        EXPECT_EQ(running, 0);
        EXPECT_EQ(length("q"), count);
        EXPECT_EQ(length("dead"), 0U);
    }
    template <class Call>
    static error_code code_of(Call call)
    {
        return get(in_background(call)).code;
    }

    std::atomic<int> running{0};
};

TEST_F(InterruptedHandlers, AStopCancelsCoroutinesAndRejectsNoMessageForThat)
{
    fill("q", 3);
    auto const consuming = connection.consume("q", [this](delivery const&) { return hang(); },
                                              {.concurrency = 3, .attempts_max = 1});
    await_running(3);
    EXPECT_EQ(code_of([&] { consuming.stop(50ms); }), error::timed_out);
    EXPECT_EQ(code_of([&] { consuming.wait(); }), error_code{});
    expect_all_in_the_queue(3);
    EXPECT_EQ(consuming.status().failed_tries, 0U);
    EXPECT_THAT(log.wait_for("interrupted"), HasSubstr("'q'"));
}

TEST_F(InterruptedHandlers, ACloseCancelsThemTooAndDoesNotAcceptWhatTheyLeaveUndone)
{
    fill("q", 1);
    auto const own = container->connect("amqp://127.0.0.1:"
                                            + std::to_string(broker.listen("127.0.0.1", 0).value()),
                                        {.timeout = 2s});
    auto const consuming = own.consume("q", [this](delivery const&) -> asio::awaitable<void> {
        try {
            co_await hang();
        } catch (boost::system::system_error const&) {
            co_return;
        }
    });
    await_running(1);
    std::ignore = code_of([&] { own.close(); });
    EXPECT_EQ(code_of([&] { consuming.wait(); }), error_code{});
    expect_all_in_the_queue(1);
}

TEST_F(InterruptedHandlers, CannotRejectOrAnswerBecauseOfTheirCancellation)
{
    auto const own = container->connect("amqp://127.0.0.1:"
                                            + std::to_string(broker.listen("127.0.0.1", 0).value()),
                                        {.timeout = 2s});
    fill("q", 1);
    fill("requests", 1);
    auto const consuming = own.consume("q", [this](delivery const& d) -> asio::awaitable<void> {
        try {
            co_await hang();
        } catch (std::exception const& e) {
            d.reject(e.what());
        }
    });
    auto const serving =
        own.open_responder("requests", [this](message const&) -> asio::awaitable<message> {
            try {
                co_await hang();
            } catch (std::exception const& e) {
                co_return message{e.what()};
            }
            co_return message{};
        });
    await_running(2);
    std::ignore = code_of([&] { own.close(); });
    EXPECT_EQ(code_of([&] { consuming.wait(); }), error_code{});
    expect_all_in_the_queue(1);
    EXPECT_EQ(length("requests"), 1U);
}

TEST_F(InterruptedHandlers, ACoroutineThatIgnoresItsCancellationIsNeverResumed)
{
    fill("q", 1);
    std::optional<asio::steady_timer> backend;
    std::atomic<bool> has_resumed{false};
    auto const consuming = connection.consume("q", [&](delivery const&) -> asio::awaitable<void> {
        std::shared_ptr<void> const counted{this, [this](void*) { --running; }};
        backend.emplace(co_await asio::this_coro::executor, 1h);
        ++running;
        try {
            co_await backend->async_wait(
                asio::bind_cancellation_slot(asio::cancellation_slot{}, asio::use_awaitable));
        } catch (boost::system::system_error const&) {
            has_resumed = true;
        }
    });
    await_running(1);
    EXPECT_EQ(consuming.status().running, 1U);
    EXPECT_EQ(code_of([&] { consuming.stop(50ms); }), error::timed_out);
    EXPECT_EQ(consuming.status().running, 0U);
    EXPECT_EQ(code_of([&] { connection.close(); }), error_code{});
    asio::post(consuming.get_executor(), [&] { backend->cancel(); });
    EXPECT_EQ(code_of([&] { consuming.wait(); }), error_code{});
    EXPECT_FALSE(has_resumed);
    EXPECT_EQ(consuming.status().running, 0U);
    expect_all_in_the_queue(1);
}

TEST_F(InterruptedHandlers, ABlockingOneGetsAStopTokenAndItsReturnDoesNotAccept)
{
    fill("q", 2);
    auto const consuming = connection.consume(
        "q", [this, only_moved = std::make_unique<int>()](delivery const& d, std::stop_token stop) {
            if (d.message().body_text() == "0")
                return;
            ++running;
            std::mutex mutex;
            std::unique_lock lock{mutex};
            std::condition_variable_any{}.wait(lock, std::move(stop), [] { return false; });
            --running;
        });
    await_running(1);
    std::stop_source const request;
    auto waiting = in_background([&] { consuming.wait(request.get_token(), 50ms); });
    EXPECT_EQ(waiting.wait_for(100ms), std::future_status::timeout);
    request.request_stop();
    EXPECT_EQ(get(waiting).code, error::timed_out);
    expect_all_in_the_queue(1);
}

TEST_F(InterruptedHandlers, AServiceOnOneThreadExitsAfterItsStop)
{
    fill("q", 1);
    auto const url = "amqp://127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
    asio::io_context io;
    error_code stopped;
    auto const serve = [&]() -> asio::awaitable<void> {
        client::container own{{.log = log.sink(), .io_executor = io.get_executor()}};
        auto const on = co_await own.async_connect(url);
        auto const orders =
            co_await on.async_consume("q", [this](delivery const&) { return hang(); });
        for (asio::steady_timer timer{io}; running == 0;) {
            timer.expires_after(1ms);
            co_await timer.async_wait(asio::use_awaitable);
        }
        try {
            co_await orders.async_stop(50ms);
        } catch (boost::system::system_error const& e) {
            stopped = e.code();
        }
        co_await orders.async_wait();
        co_await on.async_close();
    };
    asio::co_spawn(io, serve(), [](std::exception_ptr const& thrown) { EXPECT_FALSE(thrown); });
    io.run_for(20s);
    EXPECT_TRUE(io.stopped());
    EXPECT_EQ(stopped, error::timed_out);
    expect_all_in_the_queue(1);
}

struct OverlappingStops : InterruptedHandlers {
    template <class Handle>
    static std::future<void> begin_stop(Handle const& of, client::milliseconds timeout)
    {
        return of.async_stop(timeout, asio::use_future);
    }
    static error_code result_of(std::future<void>& stop)
    {
        return code_of([&] { stop.get(); });
    }
};

TEST_F(OverlappingStops, BothFailWhicheverTimesOut)
{
    fill("q", 1);
    for (auto const& [first, second] : {std::pair{300ms, 60'000ms}, std::pair{60'000ms, 50ms}}) {
        auto const consuming = connection.consume("q", [this](delivery const&) { return hang(); });
        await_running(1);
        auto earlier = begin_stop(consuming, first);
        auto later = begin_stop(consuming, second);
        EXPECT_EQ(result_of(earlier), error::timed_out);
        EXPECT_EQ(result_of(later), error::timed_out);
        EXPECT_EQ(code_of([&] { consuming.stop(); }), error_code{});
    }
}

TEST_F(OverlappingStops, BothFailIfADeliveryStaysUnsettled)
{
    auto const from = prefetched("q", 1);
    auto const held = from.receive();
    auto patient = begin_stop(from, 60s);
    EXPECT_EQ(code_of([&] { from.stop(50ms); }), error::timed_out);
    EXPECT_EQ(result_of(patient), error::timed_out);
}

TEST_F(OverlappingStops, BothFailIfAHandlerIsInterruptedAfterItHasSettled)
{
    fill("q", 1);
    auto const consuming = connection.consume("q", [this](delivery const& d) {
        d.accept();
        return hang();
    });
    await_running(1);
    auto patient = begin_stop(consuming, 60s);
    EXPECT_EQ(code_of([&] { consuming.stop(300ms); }), error::timed_out);
    EXPECT_EQ(result_of(patient), error::timed_out);
}

TEST_F(OverlappingStops, OneThatBeginsAfterTheInterruptionFailsToo)
{
    fill("q", 1);
    std::atomic<bool> is_interrupted{false};
    std::atomic<bool> cleans_up{true};
    auto const consuming = connection.consume("q", [&](delivery const&, std::stop_token stop) {
        ++running;
        std::stop_callback const noticed{std::move(stop), [&] { is_interrupted = true; }};
        cleans_up.wait(true);
    });
    await_running(1);
    auto earlier = begin_stop(consuming, 50ms);
    EXPECT_TRUE(eventually([&] { return is_interrupted.load(); }));
    auto later = begin_stop(consuming, 60s);
    cleans_up = false;
    cleans_up.notify_all();
    EXPECT_EQ(result_of(earlier), error::timed_out);
    EXPECT_EQ(result_of(later), error::timed_out);
    consuming.wait();
}

TEST_F(OverlappingStops, BothSucceedOnceTheHandlerHasFinished)
{
    fill("q", 1);
    std::atomic<bool> works{true};
    auto const consuming = connection.consume("q", [&](delivery const&) {
        ++running;
        works.wait(true);
    });
    await_running(1);
    auto earlier = begin_stop(consuming, 60s);
    auto later = begin_stop(consuming, 60s);
    EXPECT_EQ(later.wait_for(100ms), std::future_status::timeout);
    works = false;
    works.notify_all();
    EXPECT_EQ(result_of(earlier), error_code{});
    EXPECT_EQ(result_of(later), error_code{});
    EXPECT_EQ(length("q"), 0U);
}

using ConsumerWait = InterruptedHandlers;

TEST_F(ConsumerWait, AStopRequestLetsTheRunningHandlerFinish)
{
    fill("q", 5);
    std::stop_source request;
    auto const consuming = connection.consume("q", [&](delivery const&) {
        ++running;
        request.request_stop();
        std::this_thread::sleep_for(100ms);
        --running;
    });
    consuming.wait(request.get_token());
    EXPECT_EQ(running, 0);
    EXPECT_GT(consuming.status().accepted, 0U);
    EXPECT_EQ(length("q") + consuming.status().accepted, 5U);
}

TEST_F(ConsumerWait, ReportsWhyTheConsumerHasEndedByItself)
{
    auto const consuming = connection.consume("q", [](delivery const&) {});
    auto waiting = in_background([&] { consuming.wait(std::stop_token{}); });
    auto awaiting = in_background([&] { consuming.async_wait(asio::use_future).get(); });
    std::ignore = broker.remove("q");
    EXPECT_EQ(get(waiting).code, error::link_detached_by_peer);
    EXPECT_EQ(get(awaiting).code, error::link_detached_by_peer);
}

TEST_F(ConsumerWait, CanBeCancelledWithoutStoppingTheConsumer)
{
    auto const consuming = connection.consume("q", [](delivery const&) {});
    std::stop_source const request;
    auto waiting =
        in_background([&] { consuming.async_wait(client::until_stopped{request.get_token()}); });
    EXPECT_EQ(waiting.wait_for(50ms), std::future_status::timeout);
    request.request_stop();
    EXPECT_EQ(get(waiting).code, error::operation_aborted);
    fill("q", 1);
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 1; }));
}

using CoroutineResponder = InterruptedHandlers;

TEST_F(CoroutineResponder, AnswersOtherRequestsWhileOneAwaitsAndIsCancelledByItsStop)
{
    auto const serving =
        connection.open_responder("q", [this](message const& m) -> asio::awaitable<message> {
            if (m.body_text() == "0")
                co_await hang();
            co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
            co_return message{"re: " + m.body_text().value()};
        });
    fill("q", 1);
    await_running(1);
    EXPECT_EQ(connection.open_requester("q").request("tea").body_text(), "re: tea");
    auto const ended = serving.ended();
    EXPECT_EQ(code_of([&] { serving.stop(100ms); }), error::timed_out);
    EXPECT_TRUE(ended.next(20s));
    expect_all_in_the_queue(1);
}

TEST_F(CoroutineResponder, RejectsARequestForWhichItsFunctionThrows)
{
    fill("q", 1);
    auto const serving =
        connection.open_responder("q", [](message const& m) -> asio::awaitable<message> {
            co_return message{m.application_properties.at("missing")};
        });
    EXPECT_TRUE(eventually([&] { return length("dead") == 1; }));
}

TEST_F(CoroutineResponder, RetriesARequestThatAnExceptionHasDestroyed)
{
    auto const serving = connection.open_responder(
        "q",
        [only_moved =
             std::make_unique<int>()](client::incoming_request r) -> asio::awaitable<void> {
            co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
            if (r.delivery().attempts() < 2)
                throw std::runtime_error{"not yet"};
            r.reply(message{std::to_string(r.message().header.prior_deliveries())});
        });
    EXPECT_EQ(connection.open_requester("q").request("tea").body_text(), "0");
}

TEST_F(CoroutineResponder, RefusesAPrefetchThatWouldNotLimitIt)
{
    client::responder_options options;
    options.receiver.adaptive_prefetch = true;
    auto const echo = [](message const& m) -> asio::awaitable<message> { co_return m; };
    EXPECT_THAT(
        get(in_background([&] { return connection.open_responder("q", echo, options); })).what,
        HasSubstr("adaptive_prefetch"));
}

}  // namespace
}  // namespace sluice::test::interrupted_handlers_test
