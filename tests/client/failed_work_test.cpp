// Work that fails, or that an orderly end interrupts, costs its message no delivery attempt.
#include "support/node_rig.hpp"
#include "support/relay.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

namespace sluice::test::failed_work_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

struct work_failure : std::exception {};

/// Destroys the last handle of `d` with an exception.
void fail(client::delivery d)
{
    ASSERT_TRUE(d);
    EXPECT_THROW(
        {
            auto const last = std::move(d);
            throw work_failure{};
        },
        work_failure);
}

int number_of(client::delivery const& d) { return std::stoi(d.message().body_text().value()); }

client::receiver_options quick_retries(std::optional<std::uint32_t> prefetch = {})
{
    client::receiver_options o;
    o.credit_window = prefetch;
    o.failure_backoff_max = 20ms;
    return o;
}

client::receiver_options adaptive()
{
    auto o = quick_retries();
    o.adaptive_prefetch = true;
    o.prefetch_max = 4;
    return o;
}

struct FailedWork : testing::Test, node_rig {};

TEST_F(FailedWork, IsKeptWhileTheReceiverChecksForAnEmptyQueue)
{

    for (auto const& options : {client::receiver_options{}, quick_retries(0), adaptive()}) {
        fill("q", 1);
        auto const from = session.open_receiver("q", options);
        for (int i = 0; i < 6; ++i) fail(from.receive_unless_empty());
        from.receive_unless_empty().accept();
        EXPECT_FALSE(from.receive_unless_empty());
        EXPECT_EQ(from.counters().messages, 1U);
        from.close();
    }
}

TEST_F(FailedWork, IsKeptAfterADrain)
{
    auto const from = prefetched("q", 1);
    from.drain();
    fail(from.try_receive());
    client::delivery again;
    ASSERT_TRUE(eventually([&] {
        from.drain();
        return static_cast<bool>(again = from.try_receive());
    }));
    EXPECT_EQ(again.message().header.prior_deliveries(), 0U);
    EXPECT_EQ(from.counters().messages, 1U);
}

TEST_F(FailedWork, LetsGoodMessagesPassWhenItFillsThePrefetch)
{
    fill("q", 60);
    auto const from = session.open_receiver("q", quick_retries(5));
    std::set<int> done;
    ASSERT_TRUE(eventually([&] {
        auto d = from.receive(10s);
        if (number_of(d) % 3 == 0) {
            fail(std::move(d));
        } else {
            done.insert(number_of(d));
            d.accept();
        }
        return done.size() == 40;
    }));
    EXPECT_EQ(from.counters().messages, 60U);
}

TEST_F(FailedWork, IsNotPassedWithAPrefetchOfOne)
{
    fill("q", 2);
    auto const from = session.open_receiver("q", quick_retries(1));
    for (int i = 0; i < 10; ++i) fail(from.receive(10s));
    EXPECT_EQ(from.counters().messages, 1U);
    for (int i = 0; i < 2; ++i) from.receive(10s).accept();
}

TEST_F(FailedWork, StallsAtItsLimitAndLogsTheRemedy)
{
    auto by_size = quick_retries(2);
    by_size.prefetch_bytes_max = 1;
    auto manual = quick_retries(0);
    manual.prefetch_bytes_max = 1;
    auto adapting = adaptive();
    adapting.prefetch_bytes_max = 1;
    for (int run = 0; auto const& options : {by_size, manual, adapting}) {
        auto const queue = "q" + std::to_string(run++);
        fill(queue, 20);
        auto const from = session.open_receiver(queue, options);
        for (int i = 0; i < 30; ++i) fail(from.receive_unless_empty());
        EXPECT_LE(from.counters().messages, 5U) << queue;
        ASSERT_THAT(log.wait_for("'" + queue + "' is stalled"), HasSubstr("reject()"));
        int done = 0;
        for (; auto const d = from.receive_unless_empty(); ++done) d.accept();
        EXPECT_EQ(done, 20);
    }
}

TEST_F(FailedWork, IsNotHandedOutWhileItsLinkIsLost)
{
    for (auto const prefetch : {10U, 0U}) {
        auto const queue = "q" + std::to_string(prefetch);
        relay line{{.port = broker.listen("127.0.0.1", 0).value()}};
        auto const distant = container->connect(
            "amqp://127.0.0.1:" + std::to_string(line.port()),
            {.reconnect = client::reconnect_options{.initial_delay = 5ms, .max_delay = 20ms}});
        fill(queue, 1);
        auto const from = distant.open_receiver(queue, quick_retries(prefetch));
        if (prefetch == 0)
            from.add_credit(1);
        auto held = from.receive(10s);
        line.set_shut(true);
        line.reset_all();
        ASSERT_TRUE(
            eventually([&] { return distant.state() == client::connection_state::recovering; }));
        fail(std::move(held));
        EXPECT_THROW(from.receive(200ms), boost::system::system_error);
        line.set_shut(false);
        from.receive(10s).accept();
        EXPECT_FALSE(from.receive_unless_empty());
        distant.close();
        EXPECT_EQ(length(queue), 0U);
    }
}

TEST_F(FailedWork, AnAcceptThatThrowsAfterALossAddsNoManualCredit)
{
    auto forgetful = quick_retries(0);
    forgetful.source.expiry_policy = "link-detach";
    relay line{{.port = broker.listen("127.0.0.1", 0).value()}};
    auto const distant = container->connect(
        "amqp://127.0.0.1:" + std::to_string(line.port()),
        {.reconnect = client::reconnect_options{.initial_delay = 5ms, .keep_links = 0s}});
    fill("q", 10);
    auto const from = distant.open_receiver("q", forgetful);
    auto const handle_batch_across_a_loss = [&] {
        from.add_credit(3);
        std::vector const batch{from.receive(10s), from.receive(10s), from.receive(10s)};
        line.reset_all();
        ASSERT_TRUE(eventually([&] { return batch.back().stale(); }));
        for (auto const& each : batch) each.accept();
    };
    EXPECT_THROW(handle_batch_across_a_loss(), boost::system::system_error);
    from.add_credit(1);
    from.receive(10s).accept();
    EXPECT_THROW(from.receive(500ms), boost::system::system_error);
    EXPECT_EQ(from.counters().messages, 4U);
}

/// Like Broker-J, this broker counts an attempt for each message that a link leaves unsettled.
struct InterruptedWork : testing::Test {
    static node::node_options counting()
    {
        node::node_options o;
        o.release_on_close = false;
        return o;
    }
    InterruptedWork() { observer.open_sender("q").send("x"); }

    std::uint32_t attempts() const
    {
        auto const from = observer.open_receiver("q", quick_retries(0));
        from.add_credit(1);
        auto const count = from.receive(10s).message().header.prior_deliveries();
        from.close();
        return count;
    }

    node::node broker{counting()};
    std::string url = "amqp://127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection observer = container.connect(url, strict());
};

TEST_F(InterruptedWork, CountsNoAttemptAtAnOrderlyEnd)
{
    for (std::string const end : {"receiver", "session", "connection", "container"}) {
        std::optional<client::container> own{std::in_place};
        auto const connection = own->connect(url, strict());
        auto const session = connection.begin();
        auto const from = session.open_receiver("q");
        auto const held = from.receive(10s);
        if (end == "receiver")
            from.close();
        else if (end == "session")
            session.end();
        else if (end == "connection")
            connection.close();
        else
            own.reset();
        EXPECT_EQ(held.try_accept(), make_error_code(error::stale_delivery)) << end;
        EXPECT_EQ(attempts(), 0U) << end;
    }
}

TEST_F(InterruptedWork, CountsNoAttemptIfAConsumerIsClosedWithoutAStop)
{
    auto const connection = container.connect(url, strict());
    auto const consumer =
        connection.consume("q", [](client::delivery const&) { throw work_failure{}; });
    ASSERT_TRUE(eventually([&] { return consumer.status().failed_tries > 0; }));
    connection.close();
    EXPECT_EQ(attempts(), 0U);
}

TEST_F(InterruptedWork, CountsAnAttemptAtACloseWithAnError)
{
    auto const connection = container.connect(url, strict());
    auto const from = connection.open_receiver("q");
    auto const held = from.receive(10s);
    connection.close({.condition = "amqp:internal-error"});
    EXPECT_EQ(attempts(), 1U);
}

TEST(InterruptedWorkOnAnyPeer, IsReleasedBeforeTheDetach)
{
    client_rig rig;
    auto const from = rig.receiver();
    rig.peer.expect<flow>();
    rig.peer.deliver(0, data_message("x"));
    auto const held = from.receive(10s);
    from.async_close([](auto&&...) {});
    EXPECT_EQ(engine::kind_of(rig.peer.skip_to<disposition>()->state),
              engine::outcome_kind::released);
    rig.peer.expect<detach>();
}

}  // namespace
}  // namespace sluice::test::failed_work_test
