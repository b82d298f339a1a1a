// Every call completes once when its container is destroyed, in every threading mode.
#include "support/node_rig.hpp"

#include <sluice/client/requester.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/thread_pool.hpp>
#include <gtest/gtest.h>

#include <latch>

namespace sluice::test::container_end_test {
namespace {

using namespace std::chrono_literals;
using std::this_thread::sleep_for;

TEST(ContainerEnd, AbortsTheRequestsOfOtherThreads)
{
    for (int round = 0; round < 30; ++round) {
        node_rig rig;
        auto const asking = client::requester::open(rig.session, "nobody");
        std::vector<std::future<error_code>> callers(4);
        for (auto& c : callers)
            c = std::async(std::launch::async, [&] {
                while (true) try {
                        asking.request(message{"tea"}, 1ms);
                    } catch (boost::system::system_error const& e) {
                        if (e.code() != error::timed_out)
                            return e.code();
                    }
            });
        EXPECT_TRUE(eventually([&] { return asking.counters().requests >= 4; }));
        rig.container.reset();
        for (auto& c : callers) EXPECT_EQ(get(c), error::operation_aborted);
    }
}

TEST(ContainerEnd, AbortsARequestInDirectMode)
{
    node_rig other;
    asio::io_context io;
    auto container = std::make_unique<client::container>(
        client::container_options{.io_executor = io.get_executor()});
    client::requester asking;
    std::vector<error_code> results;
    auto const on_open = [&](error_code, client::requester const& opened) {
        asking = opened;
        asking.async_request(message{"tea"},
                             [&](error_code ec, message const&) { results.push_back(ec); });
        asio::post(io, [&] { container.reset(); });
    };
    container->async_connect(other.url, [&](error_code, client::connection const& c) {
        client::requester::async_open(c.default_session(), "nobody", {}, on_open);
    });
    io.run_for(20s);
    EXPECT_EQ(results, std::vector<error_code>{make_error_code(error::operation_aborted)});
}

TEST(ContainerEnd, CompletesTheCallsThatWaitBehindABusyExecutor)
{
    std::atomic<int> aborted{0};
    std::latch started{1};
    node_rig rig;
    auto const from = rig.session.open_receiver("q");
    for (int i = 0; i < 10; ++i)
        from.async_receive([&](error_code ec, client::delivery const&) {
            aborted += ec == error::operation_aborted ? 1 : 0;
        });
    asio::post(rig.session.get_executor(), [&] {
        started.count_down();
        sleep_for(200ms);
    });
    started.wait();
    rig.container.reset();
    EXPECT_EQ(aborted, 10);
}

TEST(ContainerEnd, CompletesThePendingCallsIfAHandlerDestroysIt)
{
    std::promise<error_code> result;
    node_rig rig;
    auto const from = rig.session.open_receiver("q");
    from.async_receive([&](error_code ec, client::delivery const&) { result.set_value(ec); });
    std::promise<void> destroyed;
    asio::post(rig.session.get_executor(), [&] {
        rig.container.reset();
        destroyed.set_value();
    });
    get(destroyed.get_future());
    EXPECT_EQ(get(result.get_future()), error::operation_aborted);
}

TEST(ContainerEnd, IsNotHeldUpByAHandlerThatAlwaysTriesAgain)
{
    std::atomic<int> calls{0};
    std::function<void(error_code, client::delivery const&)> again;
    node_rig rig;
    auto const from = rig.session.open_receiver("q");
    again = [&](error_code, client::delivery const&) {
        ++calls;
        from.async_receive(again);
    };
    from.async_receive(again);
    get(in_background([&] { rig.container.reset(); }));
    EXPECT_GT(calls, 0);
}

TEST(ContainerEnd, MayOverlapCallsThatOtherThreadsStart)
{
    for (int round = 0; round < 50; ++round) {
        auto const witness = std::make_shared<std::atomic<int>>(0);
        {
            node_rig rig;
            auto const from = rig.session.open_receiver("q");
            std::atomic<bool> destroyed{false};
            auto caller = in_background([&] {
                for (; !destroyed; std::this_thread::yield())
                    from.async_receive(
                        0ms, [witness](error_code, client::delivery const&) { ++*witness; });
            });
            EXPECT_TRUE(eventually([&] { return *witness > 0; }));
            rig.container.reset();
            destroyed = true;
            get(caller);
        }
        EXPECT_EQ(witness.use_count(), 1);
    }
}

TEST(ContainerEnd, WaitsForCodeThatRunsOnTheApplicationsExecutor)
{
    for (auto const as_handler : {true, false}) {
        asio::thread_pool handlers{2};
        std::latch started{1};
        std::atomic<bool> returned{false};
        node_rig rig{{.handler_executor = handlers.get_executor()}};
        auto const from = rig.prefetched("q", 1);
        auto const work = [&](auto const&...) {
            started.count_down();
            sleep_for(300ms);
            returned = true;
        };
        as_handler ? from.on_message(work) : from.async_receive(work);
        started.wait();
        rig.container.reset();
        EXPECT_TRUE(returned);
        handlers.join();
    }
}

TEST(ContainerEnd, ASessionThatIsBegunAfterItKeepsNoHandlers)
{
    node_rig rig;
    rig.container.reset();
    asio::io_context here;
    client::session late;
    rig.connection.async_begin({}, asio::bind_executor(here, [&](error_code code, auto session) {
                                   EXPECT_TRUE(code);
                                   late = session;
                               }));
    here.run();
    auto const held = std::make_shared<int>();
    asio::post(late.get_executor(), [late, held] {});
    EXPECT_EQ(held.use_count(), 1);
}

TEST(ContainerEnd, JoinsItsThreads)
{
    static std::atomic<int> destroyed;
    destroyed = 0;
    struct slow_to_go {
        ~slow_to_go()
        {
            sleep_for(100ms);
            ++destroyed;
        }
    };
    client::container{}.get_executor().execute([] { thread_local slow_to_go const local; });
    EXPECT_EQ(destroyed, 1);
}

struct DirectMode : testing::Test {
    void run_on(int count)
    {
        for (int i = 0; i < count; ++i) threads.emplace_back([this] { io.run(); });
    }
    void TearDown() override
    {
        work.reset();
        for (auto& t : threads) t.join();
    }

    asio::io_context io;
    asio::executor_work_guard<asio::io_context::executor_type> work{io.get_executor()};
    std::vector<std::thread> threads;
};

TEST_F(DirectMode, RefusesABlockingCallWhileItsStrandIsBusy)
{
    run_on(1);
    node_rig rig{{.io_executor = asio::make_strand(io)}};
    auto const to = rig.session.open_sender("q");
    auto const send_twice = [&] {
        to.async_send("first", asio::detached);
        try {
            to.send("second");
        } catch (boost::system::system_error const& e) {
            return e.code();
        }
        return error_code{};
    };
    EXPECT_EQ(get(asio::post(io, asio::use_future(send_twice))), error::invalid_state);
}

TEST_F(DirectMode, WorksOnAContextWithSeveralThreads)
{
    constexpr int count = 3'000;
    run_on(3);
    std::atomic<int> in_order{0};
    node_rig rig{{.io_executor = io.get_executor()}};
    auto const from = rig.connection.begin().open_receiver("q");
    from.on_message([&](client::delivery const& d) {
        in_order += d.message().body_text() == std::to_string(in_order) ? 1 : 0;
        d.accept();
    });
    client::send_pipeline const to{rig.session.open_sender("q")};
    for (int i = 0; i < count; ++i) to.push(std::to_string(i));
    to.flush().or_throw();
    EXPECT_TRUE(eventually([&] { return from.counters().accepted == count; }));
    rig.connection.close();
    EXPECT_EQ(in_order, count);
}

/// One turn runs the receiver's drop, the container's abort and the sends. The first drops the
/// sender, whose drop is therefore still in the mailbox when the connection ends.
TEST_F(DirectMode, KeepsADroppedSenderForTheSendsBehindTheConnectionsEnd)
{
    run_on(1);
    std::atomic<int> failed{0};
    node_rig rig{{.io_executor = io.get_executor()}};
    auto to = rig.session.open_sender("q");
    client::receiver_options holding;
    holding.before_reattach = [to](auto&, auto const&) {};
    auto from = rig.session.open_receiver("other", std::exchange(holding, {}));
    from.close();
    to.close();
    auto ended = asio::post(
        io, asio::use_future([&] {
            from = {};
            rig.container.reset();
            for (int i = 0; i < 3; ++i)
                to.async_send("late", [&](error_code ec, auto const&) { failed += ec ? 1 : 0; });
            to = {};
        }));
    get(ended);
    EXPECT_TRUE(eventually([&] { return failed == 3; }));
}

TEST_F(DirectMode, GoesOnAfterAnExceptionHasLeftRun)
{
    std::atomic<int> escaped{0};
    threads.emplace_back([&] {
        while (true) try {
                io.run();
                return;
            } catch (std::runtime_error const&) {
                ++escaped;
            }
    });
    std::atomic<int> calls{0};
    node_rig rig{{.on_exception = [](auto const& e) { std::rethrow_exception(e); },
                  .io_executor = io.get_executor()}};
    auto const from = rig.session.open_receiver("q");
    from.on_message([&](client::delivery const& d) {
        d.accept();
        if (++calls == 1)
            throw std::runtime_error{"the first fails"};
    });
    rig.fill("q", 3);
    EXPECT_TRUE(eventually([&] { return calls == 3; }));
    rig.connection.close();
    EXPECT_EQ(escaped, 1);
}

}  // namespace
}  // namespace sluice::test::container_end_test
