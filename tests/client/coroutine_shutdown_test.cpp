// A close tells a consumer's coroutines from other code on their strand.
#include "support/node_rig.hpp"

#include <boost/asio/steady_timer.hpp>
#include <gtest/gtest.h>

namespace sluice::test::coroutine_shutdown_test {
namespace {

using namespace std::chrono_literals;

struct CoroutineShutdown : testing::Test, node_rig {
    /// Stays suspended until some time after `closing` is set.
    boost::asio::awaitable<void> work(bool stops)
    {
        boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
        if (stops)
            co_await consuming.async_stop(60s);
        running = true;
        for (int rounds = 0; rounds < 10; rounds += closing ? 1 : 0) {
            timer.expires_after(10ms);
            co_await timer.async_wait(boost::asio::use_awaitable);
        }
        running = false;
    }
    void start(bool stops = false)
    {
        consuming =
            connection.consume("q", [this, stops](client::delivery const&) { return work(stops); });
        fill("q", 1);
        EXPECT_TRUE(eventually([&] { return running.load(); }));
    }
    void expect_a_wait(std::function<void(std::function<void(error_code)>)> const& close)
    {
        boost::asio::post(consuming.get_executor(), [this, close] {
            closing = true;
            close([this](error_code) {
                EXPECT_FALSE(running);
                closed = true;
            });
        });
        EXPECT_TRUE(eventually([&] { return closed && !running; }));
    }

    std::atomic<bool> running{false}, closing{false}, closed{false};
    client::consumer consuming;
};

TEST_F(CoroutineShutdown, AStopOnTheSameStrandWaitsForTheHandler)
{
    start();
    expect_a_wait([from = consuming](auto done) { from.async_stop(60s, std::move(done)); });
}

TEST_F(CoroutineShutdown, ACloseOnTheSameStrandWaitsForTheHandler)
{
    start();
    expect_a_wait([on = connection](auto done) { on.async_close(std::move(done)); });
}

TEST_F(CoroutineShutdown, ACloseWaitsForAHandlerThatHasStoppedItsConsumer)
{
    start(true);
    closing = true;
    connection.close();
    EXPECT_FALSE(running);
}

}  // namespace
}  // namespace sluice::test::coroutine_shutdown_test
