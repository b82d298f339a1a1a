// A coroutine that pushes in a loop shares its thread.
#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <gtest/gtest.h>

#include <chrono>
#include <thread>

namespace sluice::test::pushing_coroutine_test {
namespace {

namespace asio = boost::asio;

struct PushingCoroutine : testing::Test {
    static constexpr int pushes = 30;

    PushingCoroutine()
    {
        node.listen("127.0.0.1", 0).value();
        sender = container.connect(node.url()).open_sender("q");
    }

    asio::awaitable<void> push_slowly()
    {
        client::send_pipeline const pipeline{sender};
        for (int i = 0; i < pushes; ++i) {
            asio::post(io, [this] { --waiting_handlers; });
            EXPECT_LE(++waiting_handlers, 3);
            std::this_thread::sleep_for(std::chrono::milliseconds{1});
            try {
                co_await pipeline.async_push("body");
            } catch (boost::system::system_error const&) {
                ++refusals;
            }
        }
        succeeded = static_cast<int>((co_await pipeline.async_flush()).succeeded);
    }
    void run()
    {
        asio::co_spawn(io, push_slowly(), asio::detached);
        io.run();
    }

    node::node node;
    client::container container;
    client::sender sender;
    asio::io_context io;
    int waiting_handlers = 0;
    int succeeded = 0;
    int refusals = 0;
};

TEST_F(PushingCoroutine, LetsOtherHandlersRunWhileTheWindowHasRoom)
{
    run();
    EXPECT_EQ(succeeded, pushes);
}

TEST_F(PushingCoroutine, LetsOtherHandlersRunWhileEachPushIsRefused)
{
    sender.close();
    run();
    EXPECT_EQ(refusals, pushes);
}

}  // namespace
}  // namespace sluice::test::pushing_coroutine_test
