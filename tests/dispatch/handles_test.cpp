// Consumers, dispatchers and transactions that are used where or when they do not belong.
#include "support/chaos_proxy.hpp"
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recorded_log.hpp"
#include "support/recovery_rig.hpp"
#include "support/stalling_line.hpp"

#include <sluice/client/send_pipeline.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/post.hpp>
#include <gmock/gmock.h>

namespace sluice::test::handles_test {
namespace {

using namespace std::chrono_literals;
using dispatch::acknowledge;
using dispatch::redelivery;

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
    EXPECT_EQ(code_of([&] { dispatch::dispatcher{session, {.failure_backoff_max = -1ms}}; }),
              error::invalid_argument);
    EXPECT_NO_THROW((dispatch::dispatcher{session, {.failure_backoff_max = 0ms}}));
}

TEST_F(DispatcherHandles, AcknowledgeAndAListenersBarrierAreRefused)
{
    std::promise<std::error_code> result;
    dispatch::dispatcher d{session};
    EXPECT_EQ(code_of([&] { d.acknowledge(); }), error::invalid_state);
    d.register_consumer(filled(1), {}, [&](client::delivery const&) {
        result.set_value(code_of([&] { d.barrier(0ms); }));
    });
    d.start();
    EXPECT_EQ(get(result.get_future()), error::invalid_state);
}

TEST_F(DispatcherHandles, AClosedDispatcherRefusesCallsAndLetsGoOfItsConsumersAndReceivers)
{
    dispatch::dispatcher d{session, {.mode = acknowledge::by_user}};
    auto const c = d.register_consumer(filled(0, "other"));
    auto const link = d.register_consumer(filled(1)).receiver();
    d.close();
    EXPECT_EQ(code_of([&] { d.acknowledge(); }), error::closed_locally);
    EXPECT_EQ(code_of([&] { d.register_consumer(c); }), error::closed_locally);
    EXPECT_NO_THROW(dispatch::dispatcher{session}.register_consumer(c));
    link.add_credit(1);
    EXPECT_EQ(number_of(link.receive(patience)), 1);
}

TEST_F(DispatcherHandles, AConsumerThatWasLeavingAnEndedSessionGoesOnElsewhere)
{
    auto const other = connect();
    dispatch::dispatcher d{session};
    auto const c = d.register_consumer(filled(0, "other"));
    line.set_stalled(true);
    d.unregister_consumer(c);
    EXPECT_EQ(code_of([&] { d.close(1ms); }), error::timed_out);
    line.set_stalled(false);
    dispatch::dispatcher next{other};
    next.register_consumer(c, other.open_receiver("q", with_credit(0)));
    EXPECT_EQ(c.credit(), 100U);
}

TEST_F(DispatcherHandles, TheDestructorEndsTheSessionIfAListenerOutlastsTheTimeout)
{
    std::promise<void> is_running;
    {
        dispatch::dispatcher d{session, {.timeout = 1ms}};
        d.register_consumer(filled(1), {}, [&](client::delivery const&) {
            is_running.set_value();
            EXPECT_TRUE(eventually([&] { return d.closed(); }, patience));
        });
        d.start();
        get(is_running.get_future());
    }
    EXPECT_TRUE(eventually([&] { return session.error() != nullptr; }, patience));
}

TEST_F(DispatcherHandles, ClosingOneReceiverDoesNotKeepAnotherListenerFromItsMessage)
{
    auto const closing = filled(1, "other");
    dispatch::dispatcher d{session};
    auto const first = d.register_consumer(closing, {}, [&](client::delivery const& m) {
        m.accept();
        closing.close();
    });
    ASSERT_TRUE(eventually([&] { return first.waiting() == 1; }));
    auto const second = d.register_consumer(filled(1), {}, [](client::delivery const&) {});
    ASSERT_TRUE(eventually([&] { return second.waiting() == 1; }));
    d.start();
    ASSERT_TRUE(eventually([&] { return broker.stats().accepted == 2; }, patience));
    EXPECT_EQ(broker.stats().released, 0U);
}

// Each dispatcher numbers its consumers by itself.
TEST_F(DispatcherHandles, AConsumerTakesOverOnlyItsOwnMessagesFromTheSameReceiver)
{
    constexpr dispatch::consumer_options local{.redeliver = redelivery::local};
    dispatch::dispatcher one{session, {.mode = acknowledge::by_user}};
    dispatch::dispatcher two{session, {.mode = acknowledge::by_user}};
    auto const stays_in_one = one.register_consumer(filled(1, "a"), local);
    auto const leaves_one = one.register_consumer(filled(0, "b"), local);
    auto const leaves_two = two.register_consumer(filled(0, "c"), local);
    auto const stays_in_two = two.register_consumer(filled(1, "d"), local);
    one.start();
    two.start();
    for (auto const& c : {stays_in_one, stays_in_two}) c.receive(patience);
    two.register_consumer(one.unregister_consumer(leaves_one));
    one.register_consumer(two.unregister_consumer(leaves_two));
    one.recover();
    two.recover();
    for (auto const& c : {stays_in_one, stays_in_two}) ASSERT_TRUE(c.receive_now());
    one.register_consumer(one.unregister_consumer(stays_in_one), filled(0, "e"));
    one.recover();
    EXPECT_EQ(stays_in_one.waiting(), 0U);
}

TEST_F(DispatcherHandles, EarlierMessagesAndCreditOfANewReceiverCountTowardsThePrefetch)
{
    dispatch::dispatcher d{session};
    auto const c = d.register_consumer(filled(0, "old"), {.prefetch = 4});
    auto const next = filled(2);
    next.add_credit(3);
    ASSERT_TRUE(eventually([&] { return next.counters().messages == 2; }));
    line.set_stalled(true);
    d.register_consumer(d.unregister_consumer(c), next);
    line.set_stalled(false);
    ASSERT_TRUE(eventually([&] { return c.waiting() == 2 && c.credit() > 0; }, patience));
    session.open_sender("q").close();
    EXPECT_EQ(c.credit(), 2U);
    EXPECT_EQ(next.credit(), 2U);
    next.close();
    EXPECT_TRUE(eventually([&] { return broker.stats().released == 2; }, patience));
}

TEST_F(DispatcherHandles, AConsumerWaitsOnlyForItsOwnLinkAndMayLeaveMeanwhile)
{
    dispatch::dispatcher d{session, {.drain_timeout = milliseconds::max()}};
    auto const leaving = d.register_consumer(filled(3));
    auto const unrelated = filled(0, "other");
    ASSERT_TRUE(eventually([&] { return leaving.waiting() == 3; }));
    line.set_stalled(true);
    d.unregister_consumer(leaving);
    auto const other = d.register_consumer(unrelated, {.prefetch = 7});
    EXPECT_EQ(other.credit(), 7U);
    EXPECT_EQ(code_of([&] { other.receive(20ms); }), error::timed_out);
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

TEST_F(DispatcherHandles, AConsumerWaitsUntilAllOfItsFormerLinksAreQuiet)
{
    auto const direct =
        container.connect("amqp://127.0.0.1:" + std::to_string(proxy.port())).begin();
    dispatch::dispatcher stalled{session, {.drain_timeout = 1h}};
    dispatch::dispatcher d{direct};
    auto const c = stalled.register_consumer(filled(0));
    line.set_stalled(true);
    d.register_consumer(stalled.unregister_consumer(c), direct.open_receiver("q", with_credit(0)));
    d.register_consumer(d.unregister_consumer(c));
    for (auto round_trips = 0; round_trips < 2; ++round_trips) direct.open_sender("q").close();
    EXPECT_EQ(c.credit(), 0U);
    line.set_stalled(false);
    EXPECT_TRUE(eventually([&] { return c.credit() > 0; }, patience));
}

TEST_F(DispatcherHandles, ARemovedListenersDestructorMayCallTheDispatcher)
{
    std::promise<bool> is_closed;
    dispatch::dispatcher d{session};
    auto const link = filled(0);
    std::shared_ptr<void> asks{nullptr, [&](void*) { is_closed.set_value(d.closed()); }};
    line.set_stalled(true);
    d.unregister_consumer(
        d.register_consumer(link, {}, [asks = std::move(asks)](client::delivery const&) {}));
    line.set_stalled(false);
    EXPECT_FALSE(get(is_closed.get_future()));
}

TEST_F(DispatcherHandles, RecoverLeavesAMessageToTheProgramsOwnTransaction)
{
    dispatch::dispatcher d{session, {.mode = acknowledge::by_user}};
    auto const c = d.register_consumer(filled(2), {.redeliver = redelivery::local});
    d.start();
    ASSERT_TRUE(eventually([&] { return c.waiting() == 2; }));
    auto const own = session.begin_transaction();
    own.accept(c.receive(patience));
    d.recover();
    EXPECT_EQ(c.waiting(), 1U);
    EXPECT_EQ(take(c, 1), numbers{2});
    own.commit();
    EXPECT_EQ(broker.read("q")->length, 1U);
}

TEST_F(DispatcherHandles, TheLogTellsWhatAListenerThrew)
{
    dispatch::dispatcher d{session};
    d.register_consumer(filled(1), {}, [calls = 0](client::delivery const&) mutable {
        if (++calls == 1)
            throw std::runtime_error{"no database"};
        if (calls == 2)
            throw 3;
    });
    d.start();
    for (auto const* const part : {"threw: no database", "of an unknown type"})
        EXPECT_NE(log.wait_for(part), "") << part;
}

TEST_F(DispatcherHandles, ACommitFailsForAMessageOfAnotherConnectionAndSaysWhy)
{
    dispatch::transacted_session work{session};
    auto const c = work.incoming().register_consumer(filled(0, "other"));
    EXPECT_FALSE(broker.put("q", message{"1"}));
    auto const foreign = connect().open_receiver("q");
    work.incoming().dispatch(c, foreign.receive(patience));
    work.incoming().start();
    c.receive(patience);
    EXPECT_THAT([&] { work.commit(); }, testing::ThrowsMessage<boost::system::system_error>(
                                            testing::HasSubstr("different connections")));
}

TEST_F(DispatcherHandles, ARefusedDeclareIsLogged)
{
    node::node limited{{.transactions_max = 1}};
    auto const port = limited.listen("127.0.0.1", 0).value();
    auto const on = container.connect("amqp://127.0.0.1:" + std::to_string(port)).begin();
    dispatch::transacted_session work{on};
    work.transaction().rollback();
    auto const occupying = on.begin_transaction();
    EXPECT_TRUE(code_of([&] { work.rollback(); }));
    EXPECT_NE(log.wait_for("cannot declare a transaction"), "");
}

// A message that goes back to the broker would count towards its delivery limit.
TEST_F(DispatcherHandles, ACommitThatAFailedSendRulesOutKeepsLocalMessages)
{
    dispatch::transacted_session work{session};
    auto const c = work.incoming().register_consumer(filled(1), {.redeliver = redelivery::local});
    work.incoming().start();
    c.receive(patience);
    ASSERT_FALSE(broker.declare("full", {.length_max = 1}));
    EXPECT_FALSE(broker.put("full", message{"1"}));
    auto const out = session.open_sender("full");
    client::send_pipeline unflushed{out, {.send = work.posting()}};
    unflushed.push(message{"result"});
    EXPECT_EQ(code_of([&] { out.send("behind it"); }), error::rejected);
    EXPECT_EQ(code_of([&] { work.commit(); }), error::transaction_rolled_back);
    EXPECT_EQ(take(c, 1), numbers{1});
    EXPECT_EQ(broker.stats().delivered, 1U);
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

TEST_F(DispatcherHandles, AHandlerOfTheSessionWaitsForTheNextTransaction)
{
    dispatch::transacted_session work{session};
    line.set_stalled(true);
    EXPECT_EQ(code_of([&] { work.rollback(1ms); }), error::timed_out);
    auto const result = std::make_shared<std::promise<std::error_code>>();
    auto posted = result->get_future();
    asio::post(session.get_executor(), [&work, result] {
        result->set_value(code_of([&] { std::ignore = work.posting(); }));
    });
    EXPECT_EQ(posted.wait_for(50ms), std::future_status::timeout);
    line.set_stalled(false);
    EXPECT_FALSE(get(posted));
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
