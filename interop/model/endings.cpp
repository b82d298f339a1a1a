// What a broker keeps and counts after a consumer, a transaction or a caller has gone.
#include "broker.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <atomic>
#include <latch>
#include <thread>

namespace sluice::test::broker_model::endings {
namespace {

struct AnyBrokerEnding : testing::Test {
    client::connection connect(bool reconnects = false)
    {
        client::connection_options options{.container_id = unique_name()};
        if (reconnects)
            options.reconnect.emplace();
        return container.connect(url_at(broker_port()), options);
    }
    client::typed_address make_queue() const { return client::queue_address(peer.make_queue()); }
    void fill(client::typed_address const& address, int count)
    {
        auto const to = connect().open_sender(address);
        for (int i = 0; i < count; ++i) to.send(std::to_string(i)).or_throw();
    }
    /// Takes what is in the queue. A marker shows where that ends.
    int count(client::typed_address const& address)
    {
        auto const connection = connect();
        connection.open_sender(address).send("marker").or_throw();
        auto const from = connection.open_receiver(address);
        for (int found = 0;; ++found) {
            auto const d = from.receive(20s);
            d.accept();
            if (d.message().body_text() == "marker")
                return found;
        }
    }

    broker peer;
    client::typed_address queue = make_queue();
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
};

TEST_F(AnyBrokerEnding, ClosingDoesNotCountUnseenMessagesAsFailedDeliveries)
{
    fill(queue, 15);
    for (int i = 0; i < 15; ++i) {
        auto const connection = connect();
        auto const from = connection.open_receiver(queue);
        auto const d = from.receive(20s);
        EXPECT_EQ(d.message().header.delivery_count.value_or(0), 0u) << "message " << i;
        d.accept();
        connection.close();
    }
}

TEST_F(AnyBrokerEnding, AHandlerThatIsRunningAtTheCloseSettlesAndIsTheLast)
{
    fill(queue, 40);
    std::atomic<int> calls{0};
    auto const connection = connect();
    connection.open_receiver(queue).on_message([&](client::delivery const& d) {
        ++calls;
        std::this_thread::sleep_for(100ms);
        d.accept();
    });
    ASSERT_TRUE(eventually([&] { return calls >= 3; }));
    connection.close();
    int const handled = calls;
    EXPECT_EQ(count(queue), 40 - handled);
    EXPECT_EQ(calls, handled);
}

TEST_F(AnyBrokerEnding, AHandlerThatDoesNotSettleIsSlowedDownAndReported)
{
    fill(queue, 3);
    std::atomic<int> calls{0};
    auto const connection = connect();
    auto const began = std::chrono::steady_clock::now();
    connection.open_receiver(queue).on_message([&](client::delivery const&) { ++calls; });
    EXPECT_NE(log.wait_for("without settling").find(queue.name), std::string::npos);
    ASSERT_TRUE(eventually([&] { return calls >= 12; }));
    // The backoffs take 10, 20 and 40 ms, on a clock that rounds down to milliseconds.
    EXPECT_GT(std::chrono::steady_clock::now() - began, 69ms);
    connection.close();
}

TEST_F(AnyBrokerEnding, ATransactionIsWholeAlthoughItsReceiverGoesFirst)
{
    if (!peer.has_transactions()) {
        EXPECT_THROW(static_cast<void>(connect().begin().begin_transaction()),
                     boost::system::system_error);
        return;
    }
    for (auto const closes : {false, true}) {
        auto const in = make_queue();
        auto const out = make_queue();
        fill(in, 1);
        auto const connection = connect();
        auto const session = connection.begin();
        auto const tx = session.begin_transaction();
        {
            auto const from = session.open_receiver(in);
            auto const d = from.receive(20s);
            session.open_sender(out).send(d.message(), tx.posting()).or_throw();
            tx.accept(d);
            if (closes)
                from.close();
        }
        connection.begin().end();
        auto moved = 1;
        try {
            tx.commit();
        } catch (boost::system::system_error const& e) {
            EXPECT_TRUE(closes && peer.is("activemq")) << e.what();
            EXPECT_EQ(e.code(), error::transaction_rolled_back);
            moved = 0;
        }
        connection.close();
        EXPECT_EQ(count(out), moved);
        EXPECT_EQ(count(in), 1 - moved);
    }
}

TEST_F(AnyBrokerEnding, AResponderOutlivesACallerThatHasLeft)
{
    if (!peer.has_temporary_queues())
        GTEST_SKIP() << "a requester needs a temporary queue";
    for (auto const reconnects : {false, true}) {
        std::latch left{1};
        std::atomic<int> calls{0};
        auto const serving =
            client::responder::open(connect(reconnects).begin(), queue, [&](message const& m) {
                ++calls;
                left.wait();
                return m;
            });
        auto const impatient = connect();
        auto const first = client::requester::open(impatient.begin(), queue);
        first.async_request(message{"first"}, boost::asio::detached);
        ASSERT_TRUE(eventually([&] { return calls == 1; }));
        auto const second = client::requester::open(connect().begin(), queue);
        auto reply = second.async_request(message{"second"}, boost::asio::use_future);
        impatient.close();
        left.count_down();
        EXPECT_EQ(reply.get().body_text(), "second");
        EXPECT_EQ(second.request(message{"third"}).body_text(), "third");
        serving.stop();
        EXPECT_EQ(calls, 3);
        EXPECT_EQ(count(queue), 0);
        EXPECT_LE(serving.undelivered(), 1u);
    }
}

/// Without `rejected` among the link's outcomes, Broker-J detaches it for an unroutable reply.
using BrokerJEnding = AnyBrokerEnding;
TEST_F(BrokerJEnding, AResponderGetsItsReplyLinkBack)
{
    client::responder_options options;
    options.sender.source.outcomes = {"amqp:accepted:list"};
    auto const echo = [](message const& m) { return m; };
    for (auto const reconnects : {false, true}) {
        auto const serving =
            client::responder::open(connect(reconnects).begin(), queue, echo, options);
        message orphan{"first"};
        orphan.properties.reply_to = "nowhere";
        connect().open_sender(queue).send(orphan).or_throw();
        ASSERT_TRUE(eventually([&] { return serving.undelivered() == 1; }));
        auto const asking = client::requester::open(connect().begin(), queue);
        EXPECT_EQ(asking.request(message{"second"}).body_text(), "second");
        serving.stop();
        EXPECT_EQ(serving.served(), 2u);
        EXPECT_EQ(count(queue), 0);
    }
}

TEST_F(AnyBrokerEnding, OneOfTwoRespondersServesARequestThatNamesItsReplyQueueForJms)
{
    if (!peer.has_temporary_queues())
        GTEST_SKIP() << "a requester needs a temporary queue";
    std::atomic<int> calls{0};
    auto const serve = [&](message const& m) {
        ++calls;
        return message{*m.message_annotations.find("x-opt-jms-reply-to")};
    };
    auto const one = client::responder::open(connect().begin(), queue, serve);
    auto const other = client::responder::open(connect().begin(), queue, serve);
    auto const asking = client::requester::open(connect().begin(), queue);
    for (int i = 0; i < 4; ++i)
        EXPECT_EQ(asking.request(message{"tea"}).body, message{value{std::int8_t{2}}}.body);
    one.stop();
    other.stop();
    EXPECT_EQ(calls, 4);
}

}  // namespace
}  // namespace sluice::test::broker_model::endings
