// connection::consume() through poison messages and outages, on queues with default settings.
#include "broker.hpp"
#include "support/chaos_proxy.hpp"

#include <atomic>
#include <mutex>
#include <set>

namespace sluice::test::broker_model::consumers {
namespace {

using client::delivery;
using rabbitmq::queue_type;

int number(delivery const& d) { return std::stoi(d.message().body_text().value()); }

void fail_if(bool condition)
{
    if (condition)
        throw std::runtime_error{"not possible"};
}

/// A hundredth of the default times.
client::consumer_options scaled(std::size_t concurrency)
{
    return {
        .concurrency = concurrency, .retry_for = 300ms, .backoff_max = 50ms, .probe_interval = 1ms};
}

struct AnyBrokerConsumer : testing::Test {
    /// @param type on RabbitMQ
    std::string orders(int count, queue_type type,
                       std::function<void(message&, int)> const& change = {}) const
    {
        auto address = unique_name();
        if (peer.admin()) {
            peer.admin().declare_queue({.name = address, .type = type});
            address = rabbitmq::queue_address(address);
        }
        auto const to = connection.open_sender(address);
        for (int i = 0; i < count; ++i) {
            message m{std::to_string(i)};
            m.header.durable = false;
            m.properties.message_id = address + "-" + std::to_string(i);
            if (change)
                change(m, i);
            if (i % 200 == 0 || i == count - 1)
                to.send(m).or_throw();
            else
                to.async_send(m, [](client::error_code, client::outcome const&) {});
        }
        return address;
    }
    void record(delivery const& d)
    {
        std::lock_guard const lock{mutex};
        handled.push_back(number(d));
        distinct.insert(handled.back());
    }
    bool handles(std::size_t count)
    {
        return eventually(
            [&] {
                std::lock_guard const lock{mutex};
                return distinct.size() == count;
            },
            120s);
    }

    std::mutex mutex;
    std::vector<int> handled;
    std::set<int> distinct;
    std::atomic<bool> down{true};
    broker peer;
    client::container container{quiet()};
    client::connection connection =
        container.connect(url_at(broker_port()), {.sasl = client::sasl_choice::plain});
};
using BrokerJConsumer = AnyBrokerConsumer;
using ServiceLimit = AnyBrokerConsumer;
using RabbitMq4Consumer = AnyBrokerConsumer;

TEST_F(AnyBrokerConsumer, LosesNoGoodOrderToPoisonAndAnOutage)
{
    auto const count = std::stoi(variable("ORDERS", "500"));
    auto const handle = [&](delivery const& d) {
        fail_if(down || number(d) < 50);
        record(d);
    };
    auto const consuming = connection.consume(orders(count, queue_type::quorum), handle, scaled(8));
    std::this_thread::sleep_for(std::stoi(variable("OUTAGE_SECONDS", "4")) * 1s);
    EXPECT_EQ(consuming.status().modified, 0u);
    down = false;
    EXPECT_TRUE(handles(static_cast<std::size_t>(count - 50)));
    consuming.stop();
}

TEST_F(AnyBrokerConsumer, CountsItsTriesAcrossRedeliveries)
{
    auto const address = orders(1, queue_type::classic);
    auto const consuming = connection.consume(
        address, [](delivery const& d) { fail_if(number(d) == 0); },
        {.retry_for = 0ms, .backoff_max = 100ms, .attempts_max = 7, .keep_failed = false});
    EXPECT_TRUE(eventually([&] { return consuming.status().rejected > 0; }));
    consuming.stop();
    EXPECT_EQ(consuming.status().failed_tries, 7u);
}

TEST_F(BrokerJConsumer, CommitsAnAcceptanceInATransactionOfAnotherSession)
{
    auto const session = connection.begin();
    auto const handle = [&](delivery const& d) {
        auto const work = session.begin_transaction();
        work.accept(d);
        work.commit();
        record(d);
    };
    auto const consuming = connection.consume(orders(20, queue_type::classic), handle);
    EXPECT_TRUE(handles(20));
    consuming.stop();
    EXPECT_EQ(handled.size(), 20u);
}

TEST_F(AnyBrokerConsumer, KeepsTheOrderOfAGroupAcrossRollbacks)
{
    auto const session = connection.begin();
    int tries = 0;
    auto const handle = [&](delivery const& d) {
        auto const fails = ++tries % 20 == 3;  // The last message is among them.
        if (!peer.has_transactions()) {
            fails ? d.release() : record(d);
            return fail_if(fails);
        }
        auto const work = session.begin_transaction();
        work.accept(d);
        fail_if(fails);
        work.commit();
        record(d);
    };
    for (auto const adaptive : {true, false}) {
        auto const address =
            orders(60, queue_type::classic, [](message& m, int) { m.properties.group_id = "g"; });
        auto const consuming = connection.consume(address, handle, {.adaptive_prefetch = adaptive});
        EXPECT_TRUE(handles(60));
        consuming.stop();
        EXPECT_TRUE(std::ranges::is_sorted(handled)) << testing::PrintToString(handled);
        tries = 0;
        handled.clear();
        distinct.clear();
    }
}

TEST_F(AnyBrokerConsumer, PassesTheFailedMessagesOfItsPredecessor)
{
    auto const address = orders(80, queue_type::quorum);
    auto const handle = [&](delivery const& d) {
        fail_if(number(d) % 2 == 0);
        record(d);
    };
    client::consumer_options options{.retry_for = 0ms, .backoff_max = 1h};
    if (peer.admin())  // RabbitMQ marks those messages, which then cannot apply the brake.
        options.probe_interval = 1h;
    for (auto const good : {40u, 41u}) {
        auto const consuming = connection.consume(address, handle, options);
        EXPECT_TRUE(handles(good));
        consuming.stop();
        connection.open_sender(address).send("81").or_throw();
    }
}

TEST_F(ServiceLimit, TheBrokerLetsAConsumerHoldAllThatItMay)
{
    auto const handle = [](delivery const& d) { fail_if(number(d) % 2 == 0); };
    auto const consuming = connection.consume(orders(131'100, queue_type::quorum), handle,
                                              {.retry_for = 0ms, .backoff_max = 1h});
    for (std::size_t held = 0;
         held < 65'536 && eventually([&] { return consuming.status().set_aside > held; }, 60s);)
        held = consuming.status().set_aside;
    EXPECT_EQ(consuming.status().set_aside, 65'536u);
    EXPECT_TRUE(consuming.status().stalled);
    consuming.stop(300s);
}

TEST_F(BrokerJConsumer, IsNotStalledByMoreThanAThousandRejectedMessages)
{
    client::consumer_options const options{.retry_for = 1h, .adaptive_prefetch = false};
    auto const handle = [&](delivery const& d) { number(d) < 1'300 ? d.reject({}) : record(d); };
    auto const consuming = connection.consume(orders(1'310, queue_type::classic), handle, options);
    EXPECT_TRUE(handles(10));
    consuming.stop();
}

TEST_F(RabbitMq4Consumer, LeavesAQuorumQueueInOrderWhenItStops)
{
    auto const address =
        orders(40, queue_type::quorum, [](message& m, int) { m.properties.group_id = "g"; });
    auto const fail_at_the_end = [&](delivery const&) {
        down.wait(true);
        fail_if(true);
    };
    client::consumer_options options{.concurrency = 4};
    options.receiver.credit_window = 40;  // so that it looks ahead that far at once
    auto const first = connection.consume(address, fail_at_the_end, options);
    EXPECT_TRUE(eventually([&] { return first.status().waiting_for_group == 39; }));
    auto stopped = first.async_stop(60s, boost::asio::use_future);
    EXPECT_TRUE(eventually([&] { return first.status().waiting_for_group == 0; }));
    down = false;
    down.notify_all();
    stopped.get();
    auto const second = connection.consume(address, [&](delivery const& d) { record(d); }, options);
    EXPECT_TRUE(handles(40));
    second.stop();
    EXPECT_TRUE(std::ranges::is_sorted(handled)) << testing::PrintToString(handled);
}

// Broker-J redelivers a rejected message at once.
TEST_F(AnyBrokerConsumer, IsNotKeptBusyByMessagesThatItHasRejected)
{
    client::consumer_options options{.retry_for = 1h, .adaptive_prefetch = false};
    options.receiver.credit_window = 1;
    auto const handle = [&](delivery const& d) { number(d) < 2 ? d.reject({}) : record(d); };
    auto const consuming = connection.consume(orders(10, queue_type::classic), handle, options);
    EXPECT_TRUE(handles(8));
    consuming.stop();
    EXPECT_EQ(consuming.status().rejected, 2u);
}

TEST_F(AnyBrokerConsumer, KeepsTheOrderOfEachGroupAcrossRetries)
{
    auto const group_of = [](int n) { return n / 4 % 3; };
    auto const address = orders(24, queue_type::classic, [&](message& m, int n) {
        m.properties.group_id = std::to_string(group_of(n));
    });
    std::atomic<int> tries{0};
    auto const handle = [&](delivery const& d) {
        std::this_thread::sleep_for((4 - number(d) % 4) * 3ms);
        fail_if(++tries % 5 == 0);
        record(d);
    };
    auto const consuming = connection.consume(address, handle, scaled(8));
    EXPECT_TRUE(handles(24));
    consuming.stop();
    std::map<int, int> latest;
    for (auto const n : handled) EXPECT_LE(std::exchange(latest[group_of(n)], n), n);
}

TEST_F(AnyBrokerConsumer, KeepsTheOrderOfEachGroupAcrossAReconnectInAnOutage)
{
    auto const address = orders(24, queue_type::classic, [](message& m, int n) {
        m.properties.group_id = std::to_string(n % 3);
    });
    chaos_proxy proxy{broker_port()};
    auto const own =
        container.connect(url_at(proxy.port()), {.sasl = client::sasl_choice::plain,
                                                 .reconnect = client::reconnect_options{},
                                                 .container_id = unique_name()});
    auto const handle = [&](delivery const& d) {
        fail_if(down);
        record(d);
    };
    auto const consuming = own.consume(address, handle, scaled(4));
    EXPECT_TRUE(eventually([&] { return consuming.status().waiting_for_group == 21; }));
    proxy.reset_all();
    EXPECT_TRUE(eventually([&] { return own.reconnects() > 0; }));
    down = false;
    EXPECT_TRUE(handles(24));
    consuming.stop();
    own.close();
    auto const first_time = [&](int n) { return std::ranges::find(handled, n) - handled.begin(); };
    for (int n = 3; n < 24; ++n) EXPECT_LT(first_time(n - 3), first_time(n)) << n;
}

// RabbitMQ itself ignores an absolute expiry time, and leaves it on a dead letter.
TEST_F(RabbitMq4Consumer, HandlesAMessageWhoseProducerHasASlowClock)
{
    auto const address = orders(3, queue_type::classic, [](message& m, int) {
        m.header.ttl = 300'000;
        m.properties.absolute_expiry_time =
            timestamp::from(std::chrono::system_clock::now() - 5min);
    });
    auto const consuming = connection.consume(address, [&](delivery const& d) { record(d); });
    EXPECT_TRUE(handles(3));
    consuming.stop();
}

TEST_F(RabbitMq4Consumer, ShortRunsLoseNoMessageOfAFewGroups)
{
    for (auto const jobs : {1U, 20U}) {
        auto const address = orders(700, queue_type::quorum, [](message& m, int n) {
            m.properties.group_id = std::to_string(n % 2);
        });
        distinct.clear();
        for (int run = 0; run < 24; ++run) {
            std::atomic<unsigned> started{0};
            std::atomic<bool> stops{false};
            auto const handle = [&](delivery const& d) {
                if (++started >= jobs)
                    stops.wait(false);
                record(d);
            };
            auto const consuming = connection.consume(address, handle, {.concurrency = 32});
            EXPECT_TRUE(eventually([&] { return started >= jobs; }));
            for (std::uint64_t seen = 0; seen != consuming.status().messages;) {
                seen = consuming.status().messages;
                std::this_thread::sleep_for(100ms);  // until it looks no further ahead
            }
            consuming.pause();
            stops = true;
            stops.notify_all();
            consuming.stop();
        }
        auto const consuming = connection.consume(address, [&](delivery const& d) { record(d); });
        EXPECT_TRUE(handles(700)) << distinct.size();
        consuming.stop();
    }
}

TEST_F(RabbitMq4Consumer, PassesNoEventOfAStreamInAnOutage)
{
    auto options = scaled(1);
    options.receiver = rabbitmq::read_stream({.offset = rabbitmq::stream_position::first});
    auto const handle = [&](delivery const& d) {
        fail_if(down && number(d) > 1);
        record(d);
    };
    auto const consuming = connection.consume(orders(10, queue_type::stream), handle, options);
    EXPECT_TRUE(eventually([&] { return consuming.status().failed_tries > 20; }));
    EXPECT_THAT(consuming.status().oldest_failed, testing::EndsWith("at offset 2"));
    down = false;
    EXPECT_TRUE(handles(10));
    consuming.stop();
    EXPECT_TRUE(std::ranges::is_sorted(handled));
}

TEST_F(RabbitMq4Consumer, PassesPoisonThatWasCopiedFromAStreamToAQueue)
{
    auto const address = orders(10, queue_type::classic, [](message& m, int n) {
        m.message_annotations["x-stream-offset"] = std::int64_t{n};
    });
    auto const handle = [&](delivery const& d) {
        fail_if(number(d) < 2);
        record(d);
    };
    auto const consuming = connection.consume(address, handle, scaled(1));
    EXPECT_TRUE(handles(8));
    consuming.stop();
}

}  // namespace
}  // namespace sluice::test::broker_model::consumers
