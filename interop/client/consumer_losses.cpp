// A consumer with real messages: groups, expiry times and dead letters.
#include "broker_j_rest.hpp"
#include "topic_rig.hpp"

#include <sluice/client/send_pipeline.hpp>

#include <atomic>
#include <mutex>
#include <set>

namespace sluice::test::topics::consumer_losses {
namespace {

using client::delivery;

struct loss_rig : topic_rig {
    void fill(int count, std::function<void(message&, int)> const& change) const
    {
        client::send_pipeline const to{connection.open_sender(name)};
        for (int i = 0; i < count; ++i) {
            message m{std::to_string(i)};
            m.properties.message_id = name + "-" + std::to_string(i);
            change(m, i);
            to.push(m);
        }
        to.flush().or_throw();
    }
    void record(delivery const& d)
    {
        std::lock_guard const lock{mutex};
        handled.push_back(d.message().body_text().value());
    }
    std::size_t distinct()
    {
        std::lock_guard const lock{mutex};
        return std::set<std::string>{handled.begin(), handled.end()}.size();
    }

    std::mutex mutex;
    std::vector<std::string> handled;
};

struct BrokerJLosses : loss_rig {
    void declare(int delivery_limit) const
    {
        broker_j::manage("PUT", "queue/default/default/" + dead, "{}");
        broker_j::manage("PUT", "queue/default/default/" + name,
                         R"({"maximumDeliveryAttempts":)" + std::to_string(delivery_limit)
                             + R"(,"alternateBinding":{"destination":")" + dead + R"("}})");
    }
    static int depth_of(std::string const& queue)
    {
        auto const state = broker_j::manage("GET", "queue/default/default/" + queue);
        return std::stoi(state.substr(state.find(':', state.find("\"queueDepthMessages\"")) + 1));
    }

    std::string const dead = name + ".dead";
};

TEST_F(BrokerJLosses, LostConnectionsPutOnlyTheLookAheadOfAFewGroupsAtRisk)
{
    declare(5);
    fill(600, [](message& m, int n) { m.properties.group_id = std::to_string(n % 3); });
    auto const distant = container.connect(url_at(line.port()), real_rabbitmq::recovering());
    std::atomic<bool> is_slow{true};
    auto const handle = [&](delivery const&) {
        if (is_slow)
            std::this_thread::sleep_for(300ms);
    };
    auto const consuming = distant.consume(name, handle, {.concurrency = 4});
    for (std::uint64_t losses = 1; losses <= 5; ++losses) {
        // It has taken all that it will, once little arrives in a while.
        EXPECT_TRUE(eventually([&] {
            auto const before = consuming.status().messages;
            std::this_thread::sleep_for(400ms);
            return consuming.status().messages < before + 20;
        }));
        line.reset_all();
        EXPECT_TRUE(eventually([&] { return distant.reconnects() >= losses; }));
    }
    is_slow = false;
    EXPECT_TRUE(eventually([&] { return depth_of(name) == 0; }));
    EXPECT_LE(depth_of(dead), 200);
    distant.close();
}

TEST_F(BrokerJLosses, AConsumerThatIsCutOffLeavesItsBacklogToAnotherInstance)
{
    declare(100);
    fill(100, [](message& m, int n) { m.properties.group_id = std::to_string(n % 2); });
    auto const distant = container.connect(url_at(line.port()), real_rabbitmq::recovering());
    std::atomic<bool> is_busy{true};
    auto const handle = [&](delivery const& d) {
        is_busy.wait(true);
        record(d);
    };
    auto const first = distant.consume(name, handle, {.concurrency = 8});
    EXPECT_TRUE(eventually([&] { return first.status().waiting_for_group == 98; }));
    line.set_shut(true);
    line.reset_all();
    EXPECT_TRUE(
        eventually([&] { return distant.state() == client::connection_state::recovering; }));
    auto const second = connection.consume(name, handle, {.concurrency = 8});
    is_busy = false;
    is_busy.notify_all();
    EXPECT_TRUE(eventually([&] { return second.status().accepted == 100; }));
    second.stop();
    distant.close();
    EXPECT_EQ(handled.size(), 102U);  // Two were running when the connection was lost.
}

TEST_F(BrokerJLosses, ARejectionIsFinalAndSoonADeadLetterAtALimitOfAHundred)
{
    declare(100);
    for (auto const ordered_groups : {true, false}) {
        handled.clear();
        fill(4, [](message& m, int) { m.properties.group_id = "g"; });
        auto const handle = [&](delivery const& d) {
            record(d);
            if (d.message().body_text() != "1")
                return;
            d.reject();
            std::this_thread::sleep_for(300ms);  // The message comes again meanwhile.
        };
        auto const consuming =
            connection.consume(name, handle, {.concurrency = 4, .ordered_groups = ordered_groups});
        auto const letters = connection.open_receiver(dead);
        EXPECT_EQ(take(letters), "1");
        letters.close();
        EXPECT_TRUE(eventually([&] { return distinct() == 4; }));
        consuming.stop();
        EXPECT_THAT(handled, testing::UnorderedElementsAre("0", "1", "2", "3"));
    }
}

using AnyBrokerLosses = loss_rig;

TEST_F(AnyBrokerLosses, AMessageThatExpiresWhileItFailsIsSkippedIfTheBrokerCanExpireIt)
{
    std::atomic<bool> is_down{true};
    auto const handle = [&](delivery const& d) {
        if (is_down && d.message().body_text() == "0")
            throw std::runtime_error{"not possible"};
        record(d);
    };
    auto const consuming =
        connection.consume(name, handle, {.retry_for = 3s, .backoff_max = 100ms});
    fill(3, [](message& m, int n) {
        if (n == 0)
            m.header.ttl = 1'500;
    });
    EXPECT_TRUE(eventually([&] { return distinct() == 2; }, 25s));
    is_down = false;
    std::this_thread::sleep_for(500ms);
    consuming.stop();
    auto const is_classic = connection.remote().product == "ActiveMQ";
    EXPECT_EQ(std::ranges::count(handled, "0"), is_classic ? 1 : 0);
    EXPECT_EQ(consuming.status().messages, 3U) << "a release has brought it back";
}

using ActiveMqClassicLosses = loss_rig;

// The letters keep their expiry time and their TTL, which runs out again behind a slow handler.
TEST_F(ActiveMqClassicLosses, AConsumerHandlesEveryExpiredDeadLetter)
{
    fill(10, [&](message& m, int) {
        m.header.ttl = 300;
        m.properties.absolute_expiry_time =
            timestamp::from(std::chrono::system_clock::now() + 300ms);
        m.application_properties["queue"] = name;
    });
    std::this_thread::sleep_for(400ms);
    auto const expires_them = connection.open_receiver(name);
    client::consumer_options options{.adaptive_prefetch = false};
    options.receiver.source.filter =
        client::source_filters{.selector = "queue = '" + name + "'"}.encoded();
    auto const handle = [&](delivery const& d) {
        std::this_thread::sleep_for(100ms);
        record(d);
    };
    auto const consuming = connection.consume("ActiveMQ.DLQ", handle, options);
    EXPECT_TRUE(eventually([&] { return distinct() == 10; })) << distinct();
    consuming.stop();
}

}  // namespace
}  // namespace sluice::test::topics::consumer_losses
