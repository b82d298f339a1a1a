// A blocking call on the only thread of handler_executor waits for nothing that needs that thread.
// The test's thread is that thread, and runs the loop only where it says so.
#include "support/chaos_proxy.hpp"
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/consumer.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <gtest/gtest.h>

#include <future>

namespace sluice::test::blocked_loop_test {
namespace {

using namespace std::chrono_literals;

constexpr auto deadline = 5s;

struct BlockedLoop : testing::Test {
    BlockedLoop()
    {
        for (int n = 1; n <= 4; ++n) EXPECT_FALSE(broker.put("in", message{std::to_string(n)}));
    }
    bool run_until(std::function<bool()> const& condition)
    {
        return eventually([&] {
            loop.restart();
            loop.poll();
            return condition();
        });
    }

    node::node broker;
    chaos_proxy proxy{broker.listen("127.0.0.1", 0).value()};
    asio::io_context loop;
    client::container container{{.handler_executor = loop.get_executor()}};
    client::connection connection = container.connect(
        "amqp://127.0.0.1:" + std::to_string(proxy.port()),
        {.reconnect = client::reconnect_options{.initial_delay = 2ms, .max_delay = 20ms}});
    client::session session = connection.begin();
};

TEST_F(BlockedLoop, ADispatcherServesEveryCall)
{
    auto const out = session.open_sender("out");
    dispatch::transacted_session work{session, {.timeout = deadline}};
    auto& d = work.incoming();
    work.commit();
    auto const c = d.register_consumer(session.open_receiver("in"));
    d.start();
    EXPECT_EQ(take(c, 2), from_to(1, 2));
    work.rollback();
    d.register_consumer(d.unregister_consumer(c));
    EXPECT_EQ(take(c, 3), from_to(1, 3));
    out.send("x", work.posting()).or_throw();
    work.commit();
    d.barrier();
    d.close();
    connection.close();
    EXPECT_EQ(broker.read("in")->length, 1U);
    EXPECT_EQ(broker.read("out")->length, 1U);
}

TEST_F(BlockedLoop, PostingGetsTheTransactionThatFollowsAnotherThreadsCommit)
{
    dispatch::transacted_session work{session, {.timeout = deadline}};
    auto committed = std::async(std::launch::async, [&] {
        for (auto i = 0; i < 20; ++i) work.commit();
    });
    while (committed.wait_for(1ms) != std::future_status::ready) work.posting();
    committed.get();
    EXPECT_FALSE(session.error());
}

TEST_F(BlockedLoop, AReceiverThatADispatcherHasLeftCallsItsHandlerOnTheLoop)
{
    auto const receiver = session.open_receiver("in");
    {
        dispatch::dispatcher d{session, {.timeout = deadline}};
        auto const c = d.register_consumer(receiver);
        d.start();
        EXPECT_EQ(take(c, 1), numbers{1});
    }
    numbers seen;
    receiver.on_message([&](client::delivery const& m) {
        EXPECT_TRUE(loop.get_executor().running_in_this_thread());
        seen.push_back(number_of(m));
        m.accept();
    });
    receiver.set_credit(3);
    EXPECT_TRUE(run_until([&] { return seen.size() == 3; }));
    EXPECT_EQ(seen, from_to(2, 4));
}

TEST_F(BlockedLoop, PipelinesRequestersRespondersAndConsumersServeTheirCalls)
{
    client::send_pipeline const pipeline{session.open_sender("out")};
    for (auto i = 0; i < 3'000; ++i) pipeline.push("x");
    pipeline.flush().or_throw();

    auto const echo = [](message const& m) { return message{m.body_text().value()}; };
    client::container elsewhere;
    auto const server =
        client::responder::open(elsewhere.connect(broker.url()).begin(), "echo", echo);
    auto const caller = client::requester::open(session, "echo");
    EXPECT_EQ(caller.request(message{"tea"}, deadline).body_text(), "tea");

    client::responder::open(session, "in", echo).stop(deadline);
    connection.consume("in", [](client::delivery const&) {}).stop(deadline);
    connection.close();
    EXPECT_EQ(broker.read("in")->length, 4U);
}

TEST_F(BlockedLoop, AStopOrCloseDoesNotWaitForACoroutineThatItKeepsFromRunning)
{
    auto started = 0;
    auto finished = 0;
    asio::steady_timer wakes{loop, 1h};
    auto const handler = [&](client::delivery const&) -> asio::awaitable<void> {
        ++started;
        client::error_code cancelled;
        co_await wakes.async_wait(asio::redirect_error(asio::use_awaitable, cancelled));
        ++finished;
    };
    auto const consumer = connection.consume("in", handler);
    ASSERT_TRUE(run_until([&] { return started == 1; }));
    auto const began = std::chrono::steady_clock::now();
    EXPECT_FALSE(code_of([&] { consumer.stop(patience); }));
    connection.close();
    EXPECT_LT(std::chrono::steady_clock::now() - began, patience);
    wakes.cancel();
    EXPECT_TRUE(run_until([&] { return finished == 1; }));
    EXPECT_EQ(broker.read("in")->length, 4U);
}

TEST_F(BlockedLoop, AReconnectRunsItsSteps)
{
    std::atomic<int> steps = 0;
    auto const registered = connection.on_reconnect([&](auto const&) { ++steps; });
    auto const out = session.open_sender("out");
    auto const changes = connection.state_changes();
    proxy.reset_all();
    while (changes.next(patience).value().state != client::connection_state::recovering) {}
    out.send("x", {.total_timeout = deadline}).or_throw();
    EXPECT_EQ(steps, 1);
}

TEST_F(BlockedLoop, AConnectFetchesItsToken)
{
    scripted_peer peer;
    auto options = strict();
    options.token = [] { return std::string{"token"}; };
    auto call = in_background([&] { return container.connect(peer.url("u@", ""), options); });
    peer.accept();
    peer.expect_header(protocol_id::sasl);
    peer.send_header(protocol_id::sasl);
    std::array<symbol, 1> const offered{"PLAIN"};
    peer.send_octets(scripted_peer::encoded(
        sluice::sasl_mechanisms{.sasl_server_mechanisms = std::span<symbol const>{offered}}, 0, {},
        frame_type::sasl));
    EXPECT_EQ(text_of(*peer.expect<struct sasl_init>()->initial_response),
              std::string("\0u\0token", 8));
    peer.shut();
}

TEST_F(BlockedLoop, AHandlerOfTheSessionCanCommitAlsoOnTheContainersThreads)
{
    for (auto const threads : {1U, 64U}) {
        client::container pooled{{.handler_threads_max = threads}};
        auto const own = pooled.connect(broker.url()).begin();
        dispatch::transacted_session work{own, {.timeout = deadline}};
        std::promise<std::error_code> result;
        own.open_sender("out").async_send("x", work.posting(), [&](auto&&...) {
            result.set_value(code_of([&] { work.commit(); }));
        });
        EXPECT_FALSE(result.get_future().get());
    }
}

}  // namespace
}  // namespace sluice::test::blocked_loop_test
