// Generated traffic through small buffers, without heartbeats. Time is virtual, so a wait lasts
// long only if every thread sleeps.
#include "schedules/scheduler.hpp"
#include "support/buffer_limits.hpp"
#include "support/client.hpp"
#include "support/seed_range.hpp"

#include <sluice/node/node.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace sluice::test::schedules::progress_test {
namespace {

using namespace std::chrono_literals;

/// One receiver leaves its messages unread. Another on its session settles each burst as a whole.
class traffic {
public:
    explicit traffic(std::uint64_t seed) : random_{seed}, limits_{seed} {}

    /// @returns the fault, or an empty text
    std::string run()
    {
        node::node broker{{.idle_timeout = 0s}};
        auto const url =
            "amqp://127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
        client::container container;
        client::connection_options const plain{.sasl = client::sasl_choice::none,
                                               .audit = client::audit_mode::off};
        auto const producer = container.connect(url, limits_.shrink(plain));
        auto const session = container.connect(url, limits_.shrink(plain))
                                 .begin(limits_.shrink(client::session_options{}));
        auto const unread = open(session, "unread");
        auto const from = open(session, "bursts");
        auto const to = producer.open_sender("bursts");
        auto const has_handler = random_() % 3 != 0;
        if (has_handler)
            from.on_message([this](client::delivery d) { collect(std::move(d)); });
        send_some(producer.open_sender("unread"));
        for (int burst = 0; burst < 3; ++burst) {
            auto const deadline = virtual_now() + 10s;
            auto const count = send_some(to);
            for (std::size_t i = 0; !has_handler && i < count; ++i) collect(from.receive(20s));
            for (auto const& d : take(count)) d.accept();
            if (virtual_now() > deadline)
                return "a burst of " + std::to_string(count) + " messages stalls\n";
        }
        return {};
    }

private:
    client::receiver open(client::session const& on, std::string const& address)
    {
        return on.open_receiver(address, limits_.shrink(client::receiver_options{}));
    }
    std::size_t send_some(client::sender const& to)
    {
        auto const count = 1 + random_() % 10;
        std::string const body(random_() % 3 == 0 ? 900 : 10, 'x');
        for (std::size_t i = 1; i < count; ++i) to.async_send(body, boost::asio::detached);
        to.send(body).or_throw();
        return count;
    }
    void collect(client::delivery d)
    {
        std::lock_guard const lock{mutex_};
        held_.push_back(std::move(d));
        changed_.notify_all();
    }
    std::vector<client::delivery> take(std::size_t count)
    {
        std::unique_lock lock{mutex_};
        changed_.wait_for(lock, 20s, [&] { return held_.size() == count; });
        return std::exchange(held_, {});
    }

    std::mt19937_64 random_;
    buffer_limits limits_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::vector<client::delivery> held_;
};

TEST(ScheduledTraffic, NeverWaitsForATimer)
{
    auto const seeds = seeds_from_environment(150);
    for (auto seed = seeds.first; seed - seeds.first < seeds.count; ++seed) {
        ASSERT_EQ(run_schedule(~seed, [&] { return traffic{seed}.run(); }).faults, "")
            << "SLUICE_SEED=" << seed << " replays this";
    }
}

/// Quick handlers get the connection on loan. Then one blocks until its predecessors' outcomes are
/// processed and another session has had a message.
std::string block_during_a_loan(std::uint64_t seed)
{
    constexpr std::uint64_t count = 600;
    std::mt19937_64 random{seed};
    auto const quick = 200 + random() % 400;
    std::atomic<std::uint64_t> handled{0};
    std::atomic<bool> other_served{false};
    std::atomic<bool> released{false};
    auto const wait_until = [](auto condition) {
        auto const deadline = virtual_now() + 10s;
        while (!condition() && virtual_now() < deadline) std::this_thread::sleep_for(1ms);
        return condition();
    };
    node::node broker{{.idle_timeout = 0s}};
    auto const url = "amqp://127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
    client::container_options threads;
    threads.io_threads = random() % 2 == 0 ? 1 : 2;
    client::container container{threads};
    client::container producers;
    client::connection_options const plain{.sasl = client::sasl_choice::none,
                                           .audit = client::audit_mode::off};
    auto const producer = producers.connect(url, plain);
    auto const to = producer.open_sender("quick");
    for (std::uint64_t i = 1; i < count; ++i) to.async_send("", boost::asio::detached);
    to.send("").or_throw();

    auto const connection = container.connect(url, plain);
    auto const other = connection.begin().open_receiver("other");
    auto const from = connection.begin().open_receiver("quick");
    from.on_message([&](client::delivery const& d) {
        if (handled++ == quick)
            while (!released) std::this_thread::sleep_for(1ms);
        d.accept();
    });
    other.on_message([&](client::delivery const& d) {
        d.accept();
        other_served = true;
    });
    auto flows = wait_until([&] { return from.counters().accepted == quick; });
    producer.open_sender("other").send("").or_throw();
    flows = flows && wait_until([&] { return other_served.load(); });
    released = true;
    flows = flows && wait_until([&] { return handled == count; });
    return flows ? "" : "a blocked handler stalls its connection\n";
}

TEST(ScheduledTraffic, PassesAHandlerThatBlocksAfterManyQuickOnes)
{
    auto const seeds = seeds_from_environment(20);
    for (auto seed = seeds.first; seed - seeds.first < seeds.count; ++seed) {
        ASSERT_EQ(run_schedule(~seed, [&] { return block_during_a_loan(seed); }).faults, "")
            << "SLUICE_SEED=" << seed << " replays this";
    }
}

TEST(ScheduledTraffic, FlowsOnASystemWithoutExclusiveWakeUps)
{
    auto const program = [] {
        refuse_exclusive_wake_ups();
        return traffic{1}.run();
    };
    EXPECT_EQ(run_schedule(1, program).faults, "");
}

}  // namespace
}  // namespace sluice::test::schedules::progress_test
