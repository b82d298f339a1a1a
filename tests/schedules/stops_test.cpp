// A consumer's stop waits for its handler as long as its own timeout allows.
#include "schedules/scheduler.hpp"

#include <sluice/client/client.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/detached.hpp>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <string>
#include <thread>

namespace sluice::test::schedules::stops_test {
namespace {

using namespace std::chrono_literals;

/// A consumer whose handler has begun a job that outlasts the default timeout.
class long_job {
public:
    long_job()
    {
        consumer = connection_.consume("q", [this](client::delivery const&) {
            started_.set_value();
            std::this_thread::sleep_for(40s);
            has_finished_ = true;
        });
        connection_.open_sender("q").send("job").or_throw();
        started_.get_future().wait();
    }

    /// Stops with a timeout of 60 s, and calls `meanwhile`.
    /// @returns the stop's result, and what had become of the job by then
    template <class Meanwhile>
    std::string stop(Meanwhile meanwhile)
    {
        std::promise<std::string> result;
        consumer.async_stop(60s, [&](boost::system::error_code code) {
            result.set_value(std::string{code ? "failed" : "stopped"}
                             + (has_finished_ ? ", finished" : ", running")
                             + (broker_.read("q").value().length == 0 ? ", accepted" : ", queued"));
        });
        meanwhile();
        return result.get_future().get();
    }

private:
    node::node broker_;
    std::promise<void> started_;
    std::atomic<bool> has_finished_{false};
    client::container container_{{.log_threshold = client::log_level::off}};
    client::connection connection_ = container_.connect(
        "amqp://127.0.0.1:" + std::to_string(broker_.listen("127.0.0.1", 0).value()));
    client::sender keeps_queue_ = connection_.open_sender("q");

public:
    client::consumer consumer;
};

std::string fault_unless(std::string const& expected, std::string const& found)
{
    return found == expected ? "" : found + "; expected: " + expected;
}

TEST(ScheduledStop, KeepsItsTimeoutWhenTheLastHandleIsDropped)
{
    auto const program = [] {
        long_job job;
        return fault_unless("stopped, finished, accepted", job.stop([&] { job.consumer = {}; }));
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

TEST(ScheduledStop, WaitsForTheHandlerAfterAnotherStopHasTimedOut)
{
    auto const program = [] {
        long_job job;
        auto const other_stop = [&] { job.consumer.async_stop(100ms, boost::asio::detached); };
        return fault_unless("failed, finished, queued", job.stop(other_stop));
    };
    EXPECT_EQ(run_without_preemption(program).faults, "");
}

}  // namespace
}  // namespace sluice::test::schedules::stops_test
