// What each broker does with released messages and withdrawn credit. Runs under
// interop/with-broker.
#include "client/state/peer_profile.hpp"
#include "support/delay_relay.hpp"
#include "support/eventually.hpp"
#include "support/held_thread.hpp"

#include <sluice/client/client.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <gtest/gtest.h>

#include <cstdlib>
#include <future>
#include <thread>

namespace sluice::test::surplus {
namespace {

using namespace std::chrono_literals;

// NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
std::uint16_t broker_port()
{
    auto const* const port = std::getenv("BROKER_PORT");
    if (!port)
        throw std::runtime_error{"run this under interop/with-broker"};
    return static_cast<std::uint16_t>(std::stoi(port));
}
// NOLINTEND(concurrency-mt-unsafe)

std::string url_at(std::uint16_t port)
{
    return "amqp://guest:guest@127.0.0.1:" + std::to_string(port);
}

int number_of(client::delivery const& d)
{
    return std::stoi(std::string{d.message().body_text().value()});
}

using sluice::test::eventually;

struct AnyBrokerSurplus : testing::Test {
    /// A new queue of each kind that the broker has.
    std::vector<std::string> queues() const
    {
        auto const name =
            "test.surplus"
            + std::to_string(std::chrono::steady_clock::now().time_since_epoch().count());
        if (!peer.has_management_node)
            return {name};
        auto const manage = rabbitmq::management::open(connection);
        manage.declare_queue({.name = name});
        manage.declare_queue({.name = name + "quorum", .type = rabbitmq::queue_type::quorum});
        return {"/queues/" + name, "/queues/" + name + "quorum"};
    }
    void fill(std::string const& queue, int count) const
    {
        client::send_pipeline const to{connection.open_sender(queue)};
        for (int i = 0; i < count; ++i) to.push(std::to_string(i));
        to.flush().or_throw();
    }
    /// It prefetches 100 messages on every broker, although it takes none.
    client::receiver open_competitor(std::string const& queue) const
    {
        client::receiver_options options;
        options.credit_window = 100;
        return connection.open_receiver(queue, options);
    }
    /// Receives the first 40 of 60 messages, and releases them in one frame, as a surplus is.
    client::receiver after_releases(std::string const& queue)
    {
        fill(queue, 60);
        client::receiver_options manual;
        manual.credit_window = 0;
        auto from = connection.open_receiver(queue, manual);
        from.add_credit(40);
        std::vector<client::delivery> held;
        while (held.size() < 40) held.push_back(from.receive(30s));
        all_at_once(container, [&] {
            for (auto const& d : held) d.release();
        });
        return from;
    }

    delay_relay line{broker_port(), 20ms};
    client::container container;
    client::container second_container;  // ActiveMQ Classic allows one connection for each id.
    client::connection connection = container.connect(url_at(broker_port()));
    client::connection distant = second_container.connect(url_at(line.port()));
    client::detail::peer_profile peer = client::detail::profile_of(connection.remote());
};

TEST_F(AnyBrokerSurplus, TheProfileSaysWhetherReleasedMessagesReachOthers)
{
    for (auto const& queue : queues()) {
        auto const first = after_releases(queue);
        auto const other = open_competitor(queue);
        EXPECT_TRUE(eventually(
            [&] { return other.counters().messages >= (peer.requeues_released ? 60u : 20u); }));
        std::this_thread::sleep_for(300ms);
        EXPECT_EQ(other.counters().messages == 60, peer.requeues_released) << queue;
    }
}

TEST_F(AnyBrokerSurplus, ReleasedMessagesKeepTheirOrderWhereTheProfileSaysSo)
{
    for (auto const& queue : queues()) {
        auto const from = after_releases(queue);
        from.add_credit(60);
        std::vector<int> numbers;
        while (numbers.size() < 60) {
            auto const d = from.receive(30s);
            numbers.push_back(number_of(d));
            d.accept();
        }
        EXPECT_TRUE(std::ranges::is_sorted(numbers) || !peer.keeps_order_of_released)
            << queue << testing::PrintToString(numbers);
    }
}

TEST_F(AnyBrokerSurplus, AConsumerKeepsTheOrderWhenItReleasesItsSurplus)
{
    auto const releases = peer.keeps_order_of_released && peer.completes_drains;
    client::consumer_options options;
    options.receiver.release_surplus = client::surplus_release::in_order;
    for (auto const& queue : queues()) {
        fill(queue, 1'000);
        std::vector<int> numbers;
        std::promise<void> resume;
        std::promise<client::consumer> opened;
        auto const self = opened.get_future().share();
        std::atomic<bool> stuck{false};
        auto const consuming = distant.consume(
            queue,
            [&](client::delivery const& d) {
                numbers.push_back(number_of(d));
                if (numbers.size() >= 200 && self.get().status().prefetch >= 8
                    && !stuck.exchange(true))
                    resume.get_future().wait();
            },
            options);
        opened.set_value(consuming);
        EXPECT_TRUE(eventually([&] {
            auto const now = consuming.status();
            return stuck && now.prefetch <= 2 && (now.released > 0 || !releases);
        })) << queue;
        resume.set_value();
        EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 1'000; })) << queue;
        consuming.stop();
        EXPECT_TRUE(std::ranges::is_sorted(numbers)) << queue;
    }
}

TEST_F(AnyBrokerSurplus, AStopAndAnEndAreAnsweredWhileMessagesArrive)
{
    auto const queue = queues().front();
    for (int round = 0; round < 5; ++round) {
        fill(queue, 400);
        std::atomic<int> handled{0};
        auto const consuming =
            connection.consume(queue, [&](client::delivery const&) { ++handled; });
        while (handled < 200 && !consuming.error()) std::this_thread::yield();
        EXPECT_NO_THROW(consuming.stop());
        fill(queue, 1);
        auto const session = connection.begin();
        auto const from = session.open_receiver(queue);
        from.receive(30s).accept();
        EXPECT_NO_THROW(session.end());
    }
}

TEST_F(AnyBrokerSurplus, AnIdleReceiverLeavesNewMessagesToOthers)
{
    client::receiver_options adaptive;
    adaptive.adaptive_prefetch = true;
    for (auto const& queue : queues()) {
        fill(queue, 500);
        auto const idle = distant.open_receiver(queue, adaptive);
        for (int i = 0; i < 500; ++i) idle.receive(30s).accept();
        // The prefetch shrinks in steps, and the credit is briefly 0 after each drain.
        EXPECT_TRUE(eventually([&] { return idle.counters().prefetch <= 2 && idle.credit() <= 2; }))
            << queue;
        distant.open_sender(queue).send("0").or_throw();  // It follows the flow.
        fill(queue, 100);
        auto const other = open_competitor(queue);
        EXPECT_TRUE(eventually([&] { return other.counters().messages >= 95; }))
            << queue << ": " << other.counters().messages << " and " << idle.counters().messages;
        EXPECT_TRUE(idle.receive(30s));
    }
}

}  // namespace
}  // namespace sluice::test::surplus
