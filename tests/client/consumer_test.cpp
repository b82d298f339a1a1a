// A consumer's workers, retries and shutdown.
#include "support/node_rig.hpp"

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <latch>

namespace sluice::test::consumer_test {
namespace {

using namespace std::chrono_literals;
using client::delivery;
using std::this_thread::sleep_for;
using testing::HasSubstr;

std::string text(delivery const& d) { return d.message().body_text().value(); }

/// Counts the handlers that run at once.
struct overlap {
    void enter()
    {
        auto const now = ++running;
        for (int seen = most; now > seen && !most.compare_exchange_weak(seen, now);) {}
    }
    void leave()
    {
        --running;
        ++done;
    }
    std::atomic<int> running{0};
    std::atomic<int> most{0};
    std::atomic<int> done{0};
};

struct Consumer : testing::Test, node_rig {
    void await_empty(std::string const& address = "q") const
    {
        EXPECT_TRUE(eventually([&] { return length(address) == 0; }));
    }
    static asio::awaitable<void> run_until(overlap& calls, std::atomic<bool> const& may_end)
    {
        calls.enter();
        asio::steady_timer timer{co_await asio::this_coro::executor};
        while (!may_end) {
            timer.expires_after(1ms);
            co_await timer.async_wait(asio::use_awaitable);
        }
        calls.leave();
    }
};

TEST_F(Consumer, AcceptsInOrderWhatItsHandlerDoesNotSettle)
{
    std::ignore = broker.declare("q", {.dead_letter = "dead"});
    fill("q", 200);
    int in_order = 0;
    auto const consuming = connection.consume(client::queue_address("q"), [&](delivery const& d) {
        in_order += text(d) == std::to_string(in_order) ? 1 : 0;
        if (in_order == 7)
            d.reject({});
    });
    await_empty();
    consuming.stop();
    EXPECT_EQ(in_order, 200);
    EXPECT_EQ(length("dead"), 1u);
    EXPECT_NO_THROW(consuming.wait());
}

TEST_F(Consumer, RunsSoManyFunctionsAtOnceAndBlocksNoOtherHandler)
{
    fill("q", 30);
    overlap calls;
    std::latch go{1};
    auto const blocked = [&](delivery const&) {
        calls.enter();
        go.wait();
        calls.leave();
    };
    auto const consuming = connection.consume("q", blocked, {.concurrency = 8});
    EXPECT_TRUE(eventually([&] { return calls.running == 8; }));
    prefetched("other", 1).on_message([&](delivery const& d) {
        d.accept();
        go.count_down();
    });
    await_empty();
    consuming.stop();
    EXPECT_EQ(calls.most, 8);
    EXPECT_EQ(calls.done, 30);
}

TEST_F(Consumer, RunsSoManyCoroutinesAtOnce)
{
    fill("q", 12);
    overlap calls;
    std::atomic<bool> may_end{false};
    auto const consuming = connection.consume(
        "q", [&](delivery const&) { return run_until(calls, may_end); }, {.concurrency = 4});
    EXPECT_TRUE(eventually([&] { return calls.running == 4; }));
    may_end = true;
    await_empty();
    consuming.stop();
    EXPECT_EQ(calls.most, 4);
    EXPECT_EQ(calls.done, 12);
}

TEST_F(Consumer, RetriesWithoutUsingUpTheDeliveryLimit)
{
    std::ignore = broker.declare("q", {.dead_letter = "dead", .deliveries_max = 1});
    fill("q", 3);
    std::string handled;
    int failures = 0;
    auto const after_an_outage = [&](delivery const& d) {
        if (++failures <= 25)
            throw std::runtime_error{"the database is down"};
        handled += text(d);
    };
    auto const consuming = connection.consume("q", after_an_outage, {.backoff_max = 1ms});
    await_empty();
    consuming.stop();
    EXPECT_EQ(handled, "012");
    EXPECT_THAT(log.wait_for("tried again"), HasSubstr("the database is down"));
}

TEST_F(Consumer, LetsOtherMessagesPassAPoisonMessage)
{
    fill("q", 20);
    auto const picky = [](delivery const& d) {
        if (text(d) == "0")
            throw std::runtime_error{"poison"};
    };
    auto const consuming = connection.consume(
        "q", picky, {.retry_for = 100ms, .backoff_max = 20ms, .keep_failed = false});
    EXPECT_TRUE(eventually([&] { return length("q") == 1 && consuming.status().modified >= 2; }));
    consuming.stop();
    EXPECT_EQ(consuming.status().accepted, 19u);
    EXPECT_GE(session.open_receiver("q").receive(10s).message().header.delivery_count, 2u);
}

struct ConsumerOnTheWire : testing::Test {
    /// Opens a consumer, and sends it one message.
    void deliver(bytes const& body, std::function<void(delivery const&)> handler,
                 client::consumer_options const& options, bool pauses = false)
    {
        auto opened =
            rig.connection.async_consume("q", std::move(handler), options, asio::use_future);
        auto const channel = rig.peer.skip_to<begin>().from.header.channel;
        rig.peer.send(
            begin{.remote_channel = channel, .incoming_window = 10, .outgoing_window = 10},
            channel);
        auto link = rig.peer.skip_to<attach>();
        link.value.role = role::sender;
        link.value.initial_delivery_count = sequence_number{0};
        rig.peer.send(link.value, channel);
        consuming = get(opened);
        if (pauses)
            consuming.pause();
        rig.peer.skip_to<flow>();
        auto const tag = octets("t");
        rig.peer.send(transfer{.delivery_id = delivery_number{0},
                               .delivery_tag = bytes_view{tag},
                               .message_format = 0},
                      channel, body);
    }

    std::atomic<int> calls{0};
    client_rig rig;
    client::consumer consuming;
};

TEST_F(ConsumerOnTheWire, RejectsWithTheReasonAfterTheLastAttempt)
{
    auto const failing = [&](delivery const&) {
        ++calls;
        throw std::runtime_error{"no such customer"};
    };
    deliver(data_message("x"), failing,
            {.backoff_max = 1ms, .attempts_max = 3, .adaptive_prefetch = false});
    auto const settled = rig.peer.skip_to<disposition>();
    EXPECT_EQ(engine::kind_of(settled->state), engine::outcome_kind::rejected);
    EXPECT_THAT(text_of(settled->state.encoded),
                HasSubstr("attempt 3: the handler threw: no such customer"));
    EXPECT_EQ(calls, 3);
}

TEST_F(ConsumerOnTheWire, ReleasesAMessageThatExpiredWhilePrefetched)
{
    message brief{"b"};
    brief.header.ttl = 1;
    deliver(encoded(brief), [&](delivery const&) { ++calls; }, {.adaptive_prefetch = false}, true);
    EXPECT_TRUE(eventually([&] { return consuming.status().messages == 1; }));
    sleep_for(5ms);  // Any longer time has the same result.
    consuming.resume();
    EXPECT_EQ(engine::kind_of(rig.peer.skip_to<disposition>()->state),
              engine::outcome_kind::released);
    EXPECT_EQ(calls, 0);
}

TEST_F(ConsumerOnTheWire, HandlesAMessageWhoseExpiryTimeHadPassedOnArrival)
{
    message dead_letter{"d"};
    dead_letter.header.ttl = 300'000;
    dead_letter.properties.absolute_expiry_time = timestamp{1};
    deliver(encoded(dead_letter), [&](delivery const&) { ++calls; }, {.adaptive_prefetch = false});
    EXPECT_EQ(engine::kind_of(rig.peer.skip_to<disposition>()->state),
              engine::outcome_kind::accepted);
    EXPECT_EQ(calls, 1);
}

TEST_F(Consumer, LogsAMessageThatItSkipsAsExpired)
{
    auto const consuming = connection.consume("q", [](delivery const&) { ADD_FAILURE(); },
                                              {.adaptive_prefetch = false});
    consuming.pause();
    message brief{"b"};
    brief.properties.message_id = "order-7";
    brief.header.ttl = 1'000;
    session.open_sender("q").send(brief).or_throw();
    ASSERT_TRUE(eventually([&] { return consuming.status().messages == 1; }));
    sleep_for(1'050ms);
    consuming.resume();
    EXPECT_THAT(log.wait_for("has expired"),
                testing::AllOf(HasSubstr("order-7"), HasSubstr("skip_expired")));
}

TEST_F(Consumer, IsWaitedForByItsStopAndByTheCloseOfItsConnection)
{
    for (int variant = 0; variant < 4; ++variant) {
        SCOPED_TRACE(variant);
        auto const address = "q" + std::to_string(variant);
        fill(address, 20);
        overlap calls;
        std::atomic<bool> may_end{false};
        auto const function = [&](delivery const&) {
            calls.enter();
            may_end.wait(false);
            calls.leave();
        };
        auto const coroutine = [&](delivery const&) { return run_until(calls, may_end); };
        auto const own = container->connect(url);
        auto const consuming = variant < 2 ? own.consume(address, function, {.concurrency = 2})
                                           : own.consume(address, coroutine, {.concurrency = 2});
        EXPECT_TRUE(eventually([&] { return calls.running == 2; }));
        auto closed = variant % 2 == 0 ? consuming.async_stop(60s, asio::use_future)
                                       : own.async_close(asio::use_future);
        EXPECT_EQ(closed.wait_for(50ms), std::future_status::timeout);
        may_end = true;
        may_end.notify_all();
        closed.get();
        EXPECT_EQ(calls.done, 2);
        EXPECT_EQ(length(address), 18u);
        EXPECT_NO_THROW(consuming.wait());
    }
}

TEST_F(Consumer, MayBeStoppedByItsOwnHandler)
{
    std::promise<client::consumer> opened;
    auto const self = opened.get_future().share();
    auto const stopping = [&](delivery const&) -> asio::awaitable<void> {
        co_await self.get().async_stop(60s);
    };
    fill("q", 5);
    opened.set_value(connection.consume("q", stopping));
    EXPECT_TRUE(self.get().ended().next(20s));
    EXPECT_TRUE(eventually([&] { return length("q") == 4; }));

    std::promise<client::consumer> second;
    auto const other = second.get_future().share();
    second.set_value(connection.consume("q", [&](delivery const&) { other.get().stop(60s); }));
    EXPECT_TRUE(other.get().ended().next(20s));
    EXPECT_TRUE(eventually([&] { return length("q") == 3; }));
}

TEST_F(Consumer, ReturnsAMessageThatWaitsForARetryWhenItsLastHandleGoes)
{
    fill("q", 1);
    auto const witness = std::make_shared<std::atomic<int>>(0);
    auto consuming = connection.consume("q", [witness](delivery const&) {
        ++*witness;
        throw std::runtime_error{"not now"};
    });
    EXPECT_TRUE(eventually([&] { return *witness > 0; }));
    consuming = {};
    EXPECT_EQ(text(session.open_receiver("q").receive(10s)), "0");
    EXPECT_TRUE(eventually([&] { return witness.use_count() == 1; }));
}

TEST_F(Consumer, ReportsWhyItEnded)
{
    auto const consuming = connection.consume("q", [](delivery const&) {}, {.concurrency = 3});
    std::ignore = broker.remove("q");
    EXPECT_THAT(get(in_background([&] { consuming.wait(); })).what, HasSubstr("resource-deleted"));
    EXPECT_EQ(consuming.ended().try_next().value()->code, error::link_detached_by_peer);
}

TEST_F(Consumer, RefusesOptionsThatItCannotHonour)
{
    auto const refusal = [&](client::consumer_options const& o) {
        return get(in_background(
                       [&] { return connection.consume("q", [](delivery const&) {}, o); }))
            .what;
    };
    EXPECT_THAT(refusal({.concurrency = 0}), HasSubstr("concurrency"));
    EXPECT_THAT(refusal({.concurrency = 64}), HasSubstr("handler_threads_max"));
    EXPECT_THAT(refusal({.backoff_max = 0ms}), HasSubstr("backoff_max"));
}

TEST_F(Consumer, TakesAMoveOnlyHandler)
{
    fill("q", 1);
    std::atomic<int> seen{0};
    auto const consuming = connection.consume(
        "q", [&, own = std::make_unique<int>(7)](delivery const&) mutable { seen = ++*own; });
    EXPECT_TRUE(eventually([&] { return seen == 8; }));
    consuming.stop();
}

TEST_F(Consumer, TakesAMoveOnlyCoroutine)
{
    fill("q", 1);
    std::atomic<int> seen{0};
    auto handle = [&, own = std::make_unique<int>(7)](delivery const&) -> asio::awaitable<void> {
        seen = *own;
        co_return;
    };
    auto const consuming =
        connection.async_consume("q", std::move(handle), {}, asio::use_future).get();
    EXPECT_TRUE(eventually([&] { return seen == 7; }));
    consuming.stop();
}

TEST_F(Consumer, OnMessageTakesAMoveOnlyHandler)
{
    std::atomic<int> seen{0};
    auto const from = prefetched("q", 1);
    // This lambda claims to be copyable, as every vector does.
    from.on_message([&, own = std::vector<std::unique_ptr<int>>(7)](delivery const& d) {
        d.accept();
        seen = static_cast<int>(own.size());
    });
    EXPECT_TRUE(eventually([&] { return seen == 7; }));
    from.stop();
}

TEST_F(Consumer, OnMessageTakesAnEmptyFunctionAsNoHandler)
{
    auto const from = session.open_receiver("q");
    auto const removes_the_handler = [&](auto empty) {
        from.on_message([](delivery const&) { ADD_FAILURE(); });
        from.on_message(std::move(empty));
        fill("q", 1);
        EXPECT_NO_THROW(from.receive(20s).accept());
    };
    removes_the_handler(nullptr);
    removes_the_handler(std::function<void(delivery)>{});
    removes_the_handler(std::function<void(delivery const&)>{});
    removes_the_handler(std::move_only_function<void(delivery)>{});
    removes_the_handler(static_cast<void (*)(delivery)>(nullptr));
}

}  // namespace
}  // namespace sluice::test::consumer_test
