// docs/guides/shutdown.md for the listeners of a dispatcher.
#include "support/chaos_proxy.hpp"
#include "support/node_rig.hpp"

#include <sluice/dispatch/dispatcher.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <future>
#include <thread>
#include <utility>

namespace sluice::dispatch::shutdown_test {
namespace {

using namespace std::chrono_literals;
using test::eventually;

client::receiver_options without_credit()
{
    client::receiver_options options;
    options.credit_window = 0;
    return options;
}

struct DispatcherShutdown : testing::Test, test::node_rig {
    static constexpr int total = 20;

    /// Returns while the listener runs and further messages are prefetched.
    void start(std::function<void()> work = [] { std::this_thread::sleep_for(200ms); })
    {
        fill("q", total);
        from = session.open_receiver("q", without_credit());
        d.register_consumer(from, {}, [this, work = std::move(work)](client::delivery const&) {
            ++started;
            work();
            ++finished;
        });
        d.start(true);
        EXPECT_TRUE(eventually([&] { return d.held() == total; }));
        d.start();
        EXPECT_TRUE(eventually([&] { return started > 0; }));
    }
    void expect_no_listener()
    {
        auto const done = finished.load();
        EXPECT_EQ(started, done);
        std::this_thread::sleep_for(100ms);
        EXPECT_EQ(started, done);
        EXPECT_LT(done, total);
    }
    /// What the listener has finished was accepted, and nothing else.
    void expect_the_rest_in_the_queue()
    {
        EXPECT_TRUE(
            eventually([&] { return std::cmp_equal(broker.read("q")->length, total - finished); }));
    }

    std::atomic<int> started = 0, finished = 0;
    client::receiver from;
    dispatcher d{session};
};

TEST_F(DispatcherShutdown, CloseAndStopWaitForAListenerAfterTheConnectionIsLost)
{
    for (std::string const call : {"close", "stop"}) {
        fill(call, 1);
        test::chaos_proxy line{broker.listen("127.0.0.1", 0).value()};
        auto const doomed =
            container->connect("amqp://127.0.0.1:" + std::to_string(line.port())).begin();
        std::atomic<bool> ending = false;
        dispatcher lost{doomed};
        lost.register_consumer(doomed.open_receiver(call, without_credit()), {},
                               [&](client::delivery const&) {
                                   ++started;
                                   EXPECT_TRUE(eventually([&] { return ending.load(); }));
                                   std::this_thread::sleep_for(200ms);
                                   ++finished;
                               });
        lost.start();
        EXPECT_TRUE(eventually([&] { return started > finished; }));
        line.reset_all();
        EXPECT_ANY_THROW(lost.barrier());
        ending = true;
        EXPECT_ANY_THROW(call == "close" ? lost.close() : lost.stop(20s));
        EXPECT_EQ(started, finished) << call;
    }
}

TEST_F(DispatcherShutdown, ClosingTheDispatcherEndsItsListeners)
{
    start();
    d.close();
    expect_no_listener();
    expect_the_rest_in_the_queue();
}

TEST_F(DispatcherShutdown, StoppingWithATimeoutWaitsForTheListener)
{
    start();
    d.stop(60s);
    expect_no_listener();
}

TEST_F(DispatcherShutdown, StoppingTimesOutIfTheListenerGoesOn)
{
    std::promise<void> release;
    start([released = release.get_future().share()] { released.wait(); });
    EXPECT_THROW(d.stop(10ms), boost::system::system_error);
    EXPECT_FALSE(d.running());
    release.set_value();
}

TEST_F(DispatcherShutdown, ClosingTheReceiverEndsItsListener)
{
    start();
    from.close();
    expect_no_listener();
    expect_the_rest_in_the_queue();
    d.barrier();
}

TEST_F(DispatcherShutdown, ClosingTheConnectionEndsItsListeners)
{
    start();
    connection.close();
    expect_no_listener();
    expect_the_rest_in_the_queue();
}

TEST_F(DispatcherShutdown, AListenerMayEndItsSession)
{
    start([this] { session.end(); });
    EXPECT_TRUE(eventually([&] { return d.closed() && finished > 0; }));
    expect_no_listener();
    EXPECT_EQ(finished, 1);
}

TEST_F(DispatcherShutdown, DestroyingTheContainerEndsListenersAndWaitingCalls)
{
    auto const idle = d.register_consumer(session.open_receiver("idle", without_credit()));
    start();
    auto receiving = std::async(std::launch::async, [&] { idle.receive(); });
    container.reset();
    expect_no_listener();
    expect_the_rest_in_the_queue();
    EXPECT_THROW(receiving.get(), boost::system::system_error);
    EXPECT_THROW(d.rollback(), boost::system::system_error);
}

}  // namespace
}  // namespace sluice::dispatch::shutdown_test
