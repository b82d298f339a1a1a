// Consumers, dispatchers and transactions that are used where or when they do not belong.
#include "support/chaos_proxy.hpp"
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recorded_log.hpp"
#include "support/recovery_rig.hpp"
#include "support/stalling_line.hpp"

#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/post.hpp>
#include <gmock/gmock.h>

namespace sluice::test::handles_test {
namespace {

using namespace std::chrono_literals;
using dispatch::acknowledge;

struct DispatcherHandles : testing::Test {
    client::session connect()
    {
        auto o = recovering();
        o.reconnect->keep_links = 0s;
        return container.connect("amqp://127.0.0.1:" + std::to_string(line.port()), o).begin();
    }
    /// A receiver on a queue that holds the messages 1 to `last`.
    client::receiver filled(int last, std::string const& queue = "q")
    {
        for (auto n = 1; n <= last; ++n)
            EXPECT_FALSE(broker.put(queue, message{std::to_string(n)}));
        return session.open_receiver(queue, with_credit(0));
    }

    node::node broker;
    chaos_proxy proxy{broker.listen("127.0.0.1", 0).value()};
    stalling_line line{proxy.port(), relay::origin::server};
    recorded_log log;
    client::container container{{.log = log.sink()}};
    client::session session = connect();
};

TEST_F(DispatcherHandles, AConsumerWithoutADispatcherHasNothingAndCanBeRegistered)
{
    auto const outliving = dispatch::dispatcher{session}.register_consumer(filled(2));
    for (auto const& c : {dispatch::consumer{}, outliving}) {
        // A completion handler can keep the closed dispatcher's state alive for a moment.
        EXPECT_TRUE(
            eventually([&] { return code_of([&] { c.receive_now(); }) == error::invalid_state; }));
        EXPECT_EQ(c.waiting() + c.credit(), 0U);
    }
    dispatch::dispatcher d{session};
    d.register_consumer(outliving);
    d.start();
    EXPECT_EQ(take(outliving, 2), from_to(1, 2));
}

TEST_F(DispatcherHandles, ADispatcherDoesNotTakeAnothersConsumerForItsOwn)
{
    dispatch::dispatcher d{session};
    dispatch::dispatcher other{session};
    auto const own = d.register_consumer(filled(1));
    auto const foreign = other.register_consumer(filled(0, "other"));
    EXPECT_EQ(code_of([&] { d.unregister_consumer(foreign); }), error::not_found);
    d.start();
    EXPECT_EQ(take(own, 1), numbers{1});
}

TEST_F(DispatcherHandles, AMovedDispatcherGoesOn)
{
    auto first = std::make_unique<dispatch::dispatcher>(session);
    auto const c = first->register_consumer(filled(1));
    first->start(false);
    dispatch::dispatcher second{std::move(*first)};
    first.reset();
    second.start(false);
    EXPECT_EQ(take(c, 1), numbers{1});
    second.stop();
    second.start(false);
    EXPECT_FALSE(second.running());
}

TEST_F(DispatcherHandles, ABarrierBeforeTheStartReturnsAndRollsNothingBack)
{
    dispatch::transacted_session work{session};
    auto const c = work.incoming().register_consumer(filled(1), {}, [](client::delivery const&) {});
    session.open_sender("out").send("result", work.posting()).or_throw();
    ASSERT_TRUE(eventually([&] { return c.waiting() == 1; }));
    EXPECT_FALSE(code_of([&] { work.incoming().barrier(5s); }));
    work.commit();
    EXPECT_EQ(broker.read("out").value_or(node::queue_info{}).ready, 1U);
}

TEST_F(DispatcherHandles, ANegativeBackoffIsRefused)
{
    EXPECT_EQ(code_of([&] {
                  dispatch::dispatcher{session, {.failure_backoff_max = -1ms}};
              }),
              error::invalid_argument);
}

TEST_F(DispatcherHandles, AConsumerWaitsOnlyForItsOwnLinkAndMayLeaveMeanwhile)
{
    dispatch::dispatcher d{session};
    auto const leaving = d.register_consumer(filled(3));
    auto const unrelated = filled(0, "other");
    ASSERT_TRUE(eventually([&] { return leaving.waiting() == 3; }));
    line.set_stalled(true);
    d.unregister_consumer(leaving);
    EXPECT_EQ(d.register_consumer(unrelated, {.prefetch = 7}).credit(), 7U);
    for (auto round = 0; round < 2; ++round) {
        d.register_consumer(leaving);
        EXPECT_EQ(leaving.credit(), 0U);
        d.unregister_consumer(leaving);
    }
    line.set_stalled(false);
    d.register_consumer(leaving);
    d.start();
    EXPECT_EQ(take(leaving, 3), from_to(1, 3));
}

TEST_F(DispatcherHandles, RecoverLeavesAMessageToTheProgramsOwnTransaction)
{
    dispatch::dispatcher d{session, {.mode = acknowledge::by_user}};
    auto const c = d.register_consumer(filled(2));
    d.start();
    auto const own = session.begin_transaction();
    own.accept(c.receive(patience));
    d.recover();
    EXPECT_EQ(take(c, 1), numbers{2});
    own.commit();
    EXPECT_EQ(broker.read("q")->length, 1U);
}

TEST_F(DispatcherHandles, AnAcceptOutsideTheTransactionIsWarnedOfOnce)
{
    dispatch::transacted_session work{session};
    auto const c = work.incoming().register_consumer(filled(4));
    work.incoming().start();
    c.receive(patience).reject();
    work.transaction().accept(c.receive(patience));
    work.commit();
    session.log(client::log_level::warning, "test", "before");
    for (auto n = 3; n <= 4; ++n) c.receive(patience).accept();
    work.commit();
    session.log(client::log_level::warning, "test", "after");
    log.wait_for("after");
    EXPECT_THAT(log.lines(), testing::ElementsAre(
                                 "before", testing::HasSubstr("outside its transaction"), "after"));
}

TEST_F(DispatcherHandles, NoTransactionTakesASendInAnOutageOrAfterTheClose)
{
    dispatch::transacted_session work{session};
    proxy.set_shut(true);
    proxy.reset_all();
    // The session reports the outage a moment before the transaction does.
    std::error_code refusal;
    while (!refusal) {
        auto const current = work.transaction();
        ASSERT_TRUE(current) << "transaction().accept() would crash";
        refusal = code_of([&] { std::ignore = current.posting(); });
    }
    EXPECT_EQ(refusal, error::transaction_rolled_back);
    EXPECT_EQ(code_of([&] { std::ignore = work.posting(); }), error::transaction_rolled_back);
    EXPECT_TRUE(work.transaction());
    proxy.set_shut(false);
    work.rollback();
    work.incoming().close();
    EXPECT_FALSE(work.transaction());
    EXPECT_EQ(code_of([&] { std::ignore = work.posting(); }), error::invalid_state);
}

TEST_F(DispatcherHandles, TheTransactionOfAnEndedSessionSaysThatItIsRolledBack)
{
    dispatch::transacted_session work{session};
    session.end();
    auto const lost = work.transaction();
    ASSERT_TRUE(lost);
    EXPECT_EQ(code_of([&] { std::ignore = lost.posting(); }), error::transaction_rolled_back);
}

// The answer that ends the rollback would come on the same executor.
TEST_F(DispatcherHandles, AHandlerOfTheSessionDoesNotWaitForTheNextTransaction)
{
    dispatch::transacted_session work{session};
    line.set_stalled(true);
    EXPECT_EQ(code_of([&] { work.rollback(1ms); }), error::timed_out);
    auto const result = std::make_shared<std::promise<std::error_code>>();
    auto posted = result->get_future();
    asio::post(session.get_executor(), [&work, result] {
        result->set_value(code_of([&] { std::ignore = work.posting(); }));
    });
    EXPECT_EQ(get(posted), error::invalid_state);
    line.set_stalled(false);
    EXPECT_FALSE(code_of([&] { std::ignore = work.posting(); }));
}

// A commit could not accept them, so it would fail each time.
TEST_F(DispatcherHandles, ATransactionGetsNoPrefetchedMessageOfALostTemporaryQueue)
{
    dispatch::transacted_session work{session};
    auto from = with_credit(0);
    from.source.dynamic = true;
    auto const c = work.incoming().register_consumer(session.open_receiver("", from));
    EXPECT_FALSE(broker.put(c.receiver().remote().source.address, message{"1"}));
    ASSERT_TRUE(eventually([&] { return c.waiting() == 1; }));
    proxy.reset_all();
    EXPECT_TRUE(eventually([&] { return c.waiting() == 0; }, patience));
}

}  // namespace
}  // namespace sluice::test::handles_test
