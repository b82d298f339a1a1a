// Transactions that move a message to a queue that refuses it.
#include "broker_j_rest.hpp"
#include "topic_rig.hpp"

#include <sluice/dispatch/transacted_session.hpp>

#include <boost/asio/detached.hpp>

#include <atomic>

namespace sluice::test::topics::full_target {
namespace {

struct BrokerJFullTarget : topic_rig {
    BrokerJFullTarget()
    {
        broker_j::manage("PUT", "queue/default/default/" + in, R"({"maximumDeliveryAttempts": 2})");
        broker_j::manage("PUT", "queue/default/default/" + out,
                         R"({"overflowPolicy": "REJECT", "maximumQueueDepthMessages": 1})");
        send_numbers(connection.open_sender(in), 0, 1);
        to = session.open_sender(out);
        to.send("first").or_throw();
    }

    void expect_untouched_input() const
    {
        auto const d = connection.open_receiver(in).receive(5s);
        EXPECT_EQ(d.message().header.prior_deliveries(), 0U);
    }

    static constexpr int tries = 4;
    std::string const in = "in." + name;
    std::string const out = "out." + name;
    client::session const session = connection.begin();
    client::sender to;
};

TEST_F(BrokerJFullTarget, ItsErrorAdvisesALaterRetry)
{
    auto const failure = failure_of([&] { to.send("second").or_throw(); });
    EXPECT_THAT(failure, HasSubstr("resource-limit-exceeded"));
    EXPECT_THAT(failure, HasSubstr("retry later"));
    EXPECT_THAT(failure, testing::Not(HasSubstr("do not resend")));
}

TEST_F(BrokerJFullTarget, CostsATransactionsInputNoDeliveryAttempt)
{
    auto const from = session.open_receiver(in);
    for (int round = 0; round < tries; ++round) {
        auto const d = from.receive(5s);
        auto const tx = session.begin_transaction();
        to.async_send(message{"result"}, tx.posting(), boost::asio::detached);
        tx.accept(d);
        EXPECT_THAT(failure_of([&] { tx.commit(); }), HasSubstr("rolled back"));
    }
    from.close();
    expect_untouched_input();
}

TEST_F(BrokerJFullTarget, CostsADispatchersInputNoDeliveryAttempt)
{
    std::atomic<int> calls = 0;
    dispatch::transacted_session work{session};
    work.incoming().register_consumer(session.open_receiver(in), {}, [&](client::delivery const&) {
        ++calls;
        to.async_send(message{"result"}, work.posting(), boost::asio::detached);
        work.commit();
    });
    work.incoming().start();
    EXPECT_TRUE(eventually([&] { return calls > tries; }, 10s));
    work.incoming().close();
    expect_untouched_input();
}

TEST_F(BrokerJFullTarget, ACommitWithAHeldAcceptIsWholeOnceThereIsRoom)
{
    auto const results = connection.open_receiver(out);
    EXPECT_EQ(take(results), "first");
    results.close();
    auto const from = session.open_receiver(in);
    auto const tx = session.begin_transaction();
    auto const d = from.receive(5s);
    to.async_send(message{"result"}, tx.posting(), boost::asio::detached);
    tx.accept(d);
    from.close();
    tx.commit();
    EXPECT_EQ(take(connection.open_receiver(out)), "result");
    EXPECT_FALSE(connection.open_receiver(in).receive_unless_empty(5s));
}

}  // namespace
}  // namespace sluice::test::topics::full_target
