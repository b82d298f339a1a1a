// The messages that a dispatcher returns to Artemis, and those that it rejects on Broker-J.
#include "broker_j_rest.hpp"
#include "topic_rig.hpp"

#include <sluice/dispatch/transacted_session.hpp>

#include <atomic>

namespace sluice::test::topics::dispatcher_returns {
namespace {

using dispatch::redelivery;

struct ArtemisDispatcher : topic_rig {
    std::string filled(int count)
    {
        auto queue = name + "." + std::to_string(++queues);
        send_numbers(connection.open_sender(queue), 0, count);
        return queue;
    }
    static std::string text_of(client::delivery const& d)
    {
        return d.message().body_text().value();
    }
    void expect_rest(std::string const& queue, int first, int end) const
    {
        auto const from = connection.open_receiver(queue);
        for (auto n = first; n < end; ++n) {
            auto const d = from.receive(10s);
            EXPECT_EQ(text_of(d), std::to_string(n));
            d.accept();
        }
        EXPECT_FALSE(from.receive_unless_empty(10s));
        from.close();
    }

    int queues = 0;
    client::session const session = connection.begin();
};

TEST_F(ArtemisDispatcher, AnotherReceiverGetsThePrefetchOfAConsumerThatLeftInATransaction)
{
    for (auto const how : {redelivery::local, redelivery::by_peer})
        for (auto const commits : {true, false}) {
            SCOPED_TRACE(testing::Message{} << static_cast<int>(how) << commits);
            auto const queue = filled(5);
            auto const results = filled(0);
            auto const to = session.open_sender(results);
            dispatch::transacted_session work{session};
            auto& d = work.incoming();
            auto const first =
                d.register_consumer(session.open_receiver(queue), {.redeliver = how});
            d.start();
            EXPECT_EQ(text_of(first.receive(10s)), "0");
            to.send("0", work.posting());
            d.unregister_consumer(first);
            auto const second =
                d.register_consumer(session.open_receiver(queue), {.redeliver = how});
            for (auto const* const due : {"1", "2", "3", "4"})
                EXPECT_EQ(text_of(second.receive(10s)), due);
            commits ? work.commit() : work.rollback();
            d.close();
            expect_rest(queue, commits ? 5 : 0, 5);
            expect_rest(results, 0, commits ? 1 : 0);
        }
}

TEST_F(ArtemisDispatcher, TheReceiverOfAConsumerThatLeftGoesOnInOrderAcrossTheCommit)
{
    auto const queue = filled(150);
    auto const from = session.open_receiver(queue);
    dispatch::transacted_session work{session};
    auto const c = work.incoming().register_consumer(from);
    work.incoming().start();
    EXPECT_EQ(text_of(c.receive(10s)), "0");
    work.incoming().unregister_consumer(c);
    ASSERT_TRUE(eventually([&] { return from.counters().unsettled == 0; }, 10s));
    EXPECT_EQ(work.incoming().held(), 1U);  // This waits until the dispatcher has left the link.
    from.add_credit(1);
    auto const next = from.receive(10s);
    EXPECT_EQ(text_of(next), "1");
    work.commit();
    next.accept();
    from.close();
    expect_rest(queue, 2, 150);
}

TEST_F(ArtemisDispatcher, AnIdleReceiverReservesNothingThatWasReturnedByPeer)
{
    for (auto const closes : {false, true}) {
        SCOPED_TRACE(closes);
        auto const queue = filled(5);
        auto const from = session.open_receiver(queue);
        dispatch::transacted_session work{session};
        auto const c = work.incoming().register_consumer(from, {.redeliver = redelivery::by_peer});
        work.incoming().start();
        EXPECT_EQ(text_of(c.receive(10s)), "0");
        ASSERT_TRUE(eventually([&] { return c.waiting() == 4; }, 10s));
        if (!closes)
            work.incoming().unregister_consumer(c);
        work.commit();
        if (closes)
            work.incoming().close();
        ASSERT_TRUE(eventually([&] { return from.counters().unsettled == 0; }, 10s));
        expect_rest(queue, 1, 5);
    }
}

TEST_F(ArtemisDispatcher, AConsumerWithUnacknowledgedMessagesCannotLeave)
{
    auto const queue = filled(5);
    dispatch::dispatcher d{session, {.mode = dispatch::acknowledge::by_user}};
    auto const c = d.register_consumer(session.open_receiver(queue));
    d.start();
    EXPECT_EQ(text_of(c.receive(10s)), "0");
    EXPECT_THAT(failure_of([&] { d.unregister_consumer(c); }), HasSubstr("acknowledge()"));
    EXPECT_THAT(failure_of([&] { d.clear_consumers(); }), HasSubstr("acknowledge()"));
    EXPECT_EQ(text_of(c.receive(10s)), "1");
    d.acknowledge();
    d.unregister_consumer(c);
    expect_rest(queue, 2, 5);
}

struct BrokerJDispatcher : topic_rig {
    /// Rejects message 1 of three, and counts the calls.
    void listen(std::string const& queue, bool in_transaction)
    {
        send_numbers(connection.open_sender(queue), 0, 3);
        from = session.open_receiver(queue);
        calls = 0;
        work.emplace(session).incoming().register_consumer(
            from, {}, [this, in_transaction](client::delivery const& d) {
                ++calls;
                if (d.message().body_text() == "1")
                    in_transaction ? work->transaction().reject(d) : d.reject();
                work->commit();
            });
        work->incoming().start();
    }

    client::session const session = connection.begin();
    client::receiver from;
    std::atomic<int> calls = 0;
    std::optional<dispatch::transacted_session> work;
};

TEST_F(BrokerJDispatcher, ARejectedMessageReachesAHighDeliveryLimitWithoutItsListener)
{
    for (auto const in_transaction : {false, true}) {
        auto const queue = name + std::to_string(in_transaction);
        broker_j::manage("PUT", "queue/default/default/dead." + queue, "{}");
        broker_j::manage("PUT", "queue/default/default/" + queue,
                         R"({"maximumDeliveryAttempts": 100, "alternateBinding": )"
                         R"({"destination": "dead.)"
                             + queue + R"("}})");
        listen(queue, in_transaction);
        EXPECT_EQ(connection.open_receiver("dead." + queue).receive(20s).message().body_text(),
                  "1");
        work->incoming().barrier();
        EXPECT_EQ(calls, 3);
    }
}

TEST_F(BrokerJDispatcher, ARejectedMessageSlowsDownInAQueueWithoutADeliveryLimit)
{
    broker_j::manage("PUT", "queue/default/default/" + name, "{}");
    listen(name, false);
    ASSERT_TRUE(eventually([&] { return session.counters().transfers_received >= 3 + 128; }, 20s));
    std::this_thread::sleep_for(1s);
    EXPECT_LT(session.counters().transfers_received, 3 + 145U);
    EXPECT_EQ(from.counters().rejected, 1U);
    EXPECT_EQ(calls, 3);
}

}  // namespace
}  // namespace sluice::test::topics::dispatcher_returns
