// How long a container's destructor waits for handlers on the application's executor.
#include "schedules/scheduler.hpp"

#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <thread>

namespace sluice::test::schedules::container_exit_test {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;

/// A consumer with a coroutine handler, on a context that a thread of the application runs.
class service {
public:
    explicit service(bool is_direct)
    {
        client::container_options options{.log_threshold = client::log_level::off};
        (is_direct ? options.io_executor : options.handler_executor) = io.get_executor();
        container_.emplace(options);
        auto const port = std::to_string(broker_.listen("127.0.0.1", 0).value());
        connection = container_->connect("amqp://127.0.0.1:" + port);
    }
    service(service const&) = delete;
    service& operator=(service const&) = delete;
    ~service()
    {
        io.stop();
        thread_.join();
    }

    /// Returns when the handler has begun to await `job`.
    template <class Job>
    void start(Job job)
    {
        consumer_ = connection.consume("q", [this, job](client::delivery) -> asio::awaitable<void> {
            started_.set_value();
            try {
                co_await job();
            } catch (boost::system::system_error const&) {
                // Its call was cancelled.
            }
            co_await asio::this_coro::reset_cancellation_state();
            asio::steady_timer clean_up{io, 100ms};
            co_await clean_up.async_wait(asio::use_awaitable);
            has_returned = true;
        });
        connection.open_sender("q").send("job").or_throw();
        started_.get_future().wait();
    }
    asio::awaitable<void> sleep(std::chrono::seconds time)
    {
        asio::steady_timer timer{io, time};
        co_await timer.async_wait(asio::use_awaitable);
    }

    /// @returns the fault, or an empty text
    std::string exit(std::chrono::seconds expected, bool handler_returns)
    {
        auto const began = virtual_now();
        container_.reset();
        auto const took = std::chrono::floor<std::chrono::seconds>(virtual_now() - began);
        if (took < expected || took > expected + 1s)
            return "the destructor took " + std::to_string(took.count()) + " s\n";
        return has_returned == handler_returns ? "" : "the handler's state is wrong\n";
    }

    std::atomic<bool> has_returned{false};
    asio::io_context io;
    client::connection connection;

private:
    asio::executor_work_guard<asio::io_context::executor_type> work_{io.get_executor()};
    std::thread thread_{[this] { io.run(); }};
    node::node broker_;
    std::promise<void> started_;
    client::consumer consumer_;
    std::optional<client::container> container_;
};

class ContainerExit : public testing::TestWithParam<bool> {};
INSTANTIATE_TEST_SUITE_P(DirectOrNot, ContainerExit, testing::Bool());

TEST_P(ContainerExit, WaitsOnlyOnceForACoroutineWhoseContextHasStopped)
{
    auto const program = [] {
        service it{GetParam()};
        it.start([&] { return it.sleep(5s); });
        it.io.stop();
        return it.exit(30s, false);
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

TEST_P(ContainerExit, WaitsForAHandlerThatEndsInTime)
{
    auto const program = [] {
        service it{GetParam()};
        it.start([&] { return it.sleep(29s); });
        return it.exit(29s, true);
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

TEST_P(ContainerExit, WaitsForAHandlerThatOnlyItsCancellationEnds)
{
    auto const program = [] {
        service it{GetParam()};
        auto const empty = it.connection.open_receiver("empty");
        it.start([&]() -> asio::awaitable<void> { co_await empty.async_receive(); });
        return it.exit(30s, true);
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

}  // namespace
}  // namespace sluice::test::schedules::container_exit_test
