// The pause, the count and the signals of a message that fails in a dispatcher.
#include "support/chaos_proxy.hpp"
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/client.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <gmock/gmock.h>

#include <future>
#include <thread>

namespace sluice::test::dispatch_failing_message_test {
namespace {

using namespace std::chrono_literals;
using dispatch::acknowledge;
using dispatch::redelivery;
using testing::AllOf;
using testing::HasSubstr;
using clock = std::chrono::steady_clock;

struct FailingOrder : testing::Test {
    client::receiver filled(int last, std::string const& queue = "orders")
    {
        for (int n = 1; n <= last; ++n) {
            message m{std::to_string(n)};
            m.properties.message_id = "order-" + std::to_string(n);
            EXPECT_FALSE(broker.put(queue, m));
        }
        return session.open_receiver(queue);
    }
    void begin_outage()
    {
        proxy.set_shut(true);
        proxy.reset_all();
        while (changes.next(patience).value().state != client::connection_state::recovering) {}
    }
    bool is_done() { return done.get_future().wait_for(patience) == std::future_status::ready; }

    node::node broker;
    chaos_proxy proxy{broker.listen("127.0.0.1", 0).value()};
    recorded_log log;
    client::container container{{.log = log.sink()}};
    client::connection connection =
        container.connect("amqp://127.0.0.1:" + std::to_string(proxy.port()),
                          {.reconnect = client::reconnect_options{
                               .initial_delay = 2ms, .max_delay = 20ms, .keep_links = 0s}});
    client::notifications<client::state_change> changes = connection.state_changes();
    client::session session = connection.begin();
    std::promise<void> done;
};

// In the tests of pauses, load only makes the time longer.
constexpr auto six_pauses = 10ms + 20ms + 40ms + 80ms + 160ms + 320ms;

TEST_F(FailingOrder, PausesLongerEachTimeAlthoughItsBatchSucceedsBeforeIt)
{
    for (auto const how : {redelivery::local, redelivery::by_peer})
        for (auto const is_transacted : {true, false}) {
            done = {};
            std::optional<dispatch::transacted_session> work;
            std::optional<dispatch::dispatcher> plain;
            auto& d = is_transacted ? work.emplace(session).incoming()
                                    : plain.emplace(session, dispatch::dispatcher_options{
                                                                 .mode = acknowledge::by_user});
            auto const queue = std::to_string(is_transacted + 2 * static_cast<int>(how));
            d.register_consumer(filled(3, queue), {.redeliver = how},
                                [this, tries = 0](client::delivery const& m) mutable {
                                    if (number_of(m) == 3 && ++tries <= 6)
                                        throw std::runtime_error{"poison"};
                                    if (number_of(m) == 3)
                                        done.set_value();
                                });
            auto const start = clock::now();
            d.start();
            ASSERT_TRUE(is_done());
            EXPECT_GE((clock::now() - start) / 1ms, six_pauses.count()) << queue;
        }
}

TEST_F(FailingOrder, PausesAlsoIfItsListenerHasAcceptedItInTheTransaction)
{
    dispatch::transacted_session work{session};
    work.incoming().register_consumer(filled(1), {},
                                      [&, tries = 0](client::delivery const& m) mutable {
                                          work.transaction().accept(m);
                                          if (++tries <= 6)
                                              throw std::runtime_error{"poison"};
                                          done.set_value();
                                      });
    auto const start = clock::now();
    work.incoming().start();
    ASSERT_TRUE(is_done());
    EXPECT_GE((clock::now() - start) / 1ms, six_pauses.count());
}

TEST_F(FailingOrder, LetsAnotherListenerCommitABatchThatOutlastsTheLongestPause)
{
    dispatch::transacted_session work{session, {.failure_backoff_max = 300ms}};
    work.incoming().register_consumer(
        filled(1), {}, [](client::delivery const&) { throw std::runtime_error{"poison"}; });
    work.incoming().register_consumer(filled(100, "healthy"), {}, [&](client::delivery const& m) {
        std::this_thread::sleep_for(4ms);
        if (number_of(m) < 100)
            return;
        work.commit();
        done.set_value();
    });
    work.incoming().start();
    EXPECT_TRUE(is_done());
}

TEST_F(FailingOrder, CountsItsTriesAndThoseOfItsBatchDoNot)
{
    for (auto const throws : {true, false}) {
        done = {};
        std::vector<std::uint32_t> attempts;
        dispatch::transacted_session work{session};
        auto const listener = [&](client::delivery const& m) {
            attempts.push_back(m.attempts());
            if (m.attempts() >= 3)
                return m.reject();
            if (number_of(m) == 2)
                return throws ? throw std::runtime_error{"poison"} : work.rollback();
            if (number_of(m) == 3) {
                work.commit();
                done.set_value();
            }
        };
        work.incoming().register_consumer(filled(3, std::to_string(throws)), {}, listener);
        work.incoming().start();
        ASSERT_TRUE(is_done());
        EXPECT_EQ(attempts, (std::vector<std::uint32_t>{0, 0, 0, 1, 0, 2, 0, 3, 0}));
    }
}

TEST_F(FailingOrder, CountsEachTryOnceIfItReturnsToTheBroker)
{
    for (auto const counts : {true, false}) {
        dispatch::dispatcher d{session, {.mode = acknowledge::by_user}};
        auto const c =
            d.register_consumer(filled(1, std::to_string(counts)),
                                {.modified_offered = counts, .redeliver = redelivery::by_peer});
        d.start();
        for (auto const due : {0U, 1U, 2U}) {
            EXPECT_EQ(c.receive(patience).attempts(), due) << counts;
            d.recover();
        }
    }
}

TEST_F(FailingOrder, ThatWasReceivedLastCountsARollbackAlsoAcrossAReconnect)
{
    dispatch::dispatcher d{session, {.mode = acknowledge::by_user}};
    auto const from = filled(4);
    auto const c = d.register_consumer(from);
    d.start();
    for (auto const due : {0U, 1U, 2U}) {
        EXPECT_EQ(c.receive(patience).attempts(), 0U);
        EXPECT_EQ(c.receive(patience).attempts(), due);
        d.recover();
        d.recover();
    }
    EXPECT_THAT(log.wait_for("try 2"), AllOf(HasSubstr("'orders'"), HasSubstr("order-2")));
    EXPECT_TRUE(eventually([&] { return from.counters().stalled; }, patience));
    begin_outage();
    proxy.set_shut(false);
    EXPECT_LE(c.receive(patience).attempts(), 1U);
    EXPECT_EQ(c.receive(patience).attempts(), 3U);
    d.acknowledge();
    EXPECT_FALSE(from.counters().stalled);
}

TEST_F(FailingOrder, IsNamedInTheLogAndStallsItsReceiverUntilItIsRejected)
{
    for (std::string const how : {"threw: no price", "rolled back"}) {
        std::atomic<bool> gives_up = false;
        auto const queue = how.substr(0, 5);
        dispatch::transacted_session work{session, {.on_exception = [](auto) {}}};
        auto const from = filled(3, queue);
        work.incoming().register_consumer(from, {}, [&](client::delivery const& m) {
            if (number_of(m) != 2)
                return work.commit();
            if (gives_up)
                return m.reject();
            how == "rolled back" ? work.rollback() : throw std::runtime_error{"no price"};
        });
        EXPECT_FALSE(from.counters().stalled);
        work.incoming().start();
        EXPECT_THAT(log.wait_for("'" + queue + "', message order-2, try 2"),
                    AllOf(HasSubstr(how), HasSubstr("reject()")));
        EXPECT_TRUE(eventually([&] { return from.counters().stalled; }, patience));
        gives_up = true;
        EXPECT_THAT(log.wait_for("'" + queue + "', message order-2: "), HasSubstr("rejected"));
        EXPECT_TRUE(eventually([&] { return from.counters().accepted == 2; }, patience));
        EXPECT_FALSE(from.counters().stalled);
        EXPECT_EQ(from.counters().otherwise, 0U);
    }
}

TEST_F(FailingOrder, ThatHoldsNothingUpDoesNotStallItsReceiver)
{
    dispatch::dispatcher d{session};
    auto const from = filled(1);
    d.register_consumer(from, {}, [](client::delivery const&) { throw 1; });
    d.start();
    EXPECT_THAT(log.wait_for("try 4"), HasSubstr("unknown type"));
    EXPECT_FALSE(from.counters().stalled);
    EXPECT_FALSE(broker.put("orders", message{"2"}));
    EXPECT_TRUE(eventually([&] { return from.counters().stalled; }, patience));
    d.close();
    EXPECT_FALSE(from.counters().stalled);
}

TEST_F(FailingOrder, StallsItsReceiverOnlyUntilItSucceedsOrItsConsumerIsUnregistered)
{
    for (auto const succeeds : {true, false}) {
        std::atomic<bool> is_down = true;
        dispatch::transacted_session work{session, {.failure_backoff_max = 20ms}};
        auto const from = filled(3, std::to_string(succeeds));
        auto const c = work.incoming().register_consumer(from, {}, [&](client::delivery const& m) {
            if (is_down)
                throw std::runtime_error{"failed"};
            if (number_of(m) == 2) {
                EXPECT_FALSE(from.counters().stalled);
                done.set_value();
            }
        });
        work.incoming().start();
        ASSERT_TRUE(eventually([&] { return from.counters().stalled; }, patience));
        if (succeeds) {
            is_down = false;
            EXPECT_TRUE(is_done());
        } else {
            work.incoming().unregister_consumer(c);
            EXPECT_FALSE(from.counters().stalled);
        }
    }
}

TEST_F(FailingOrder, CountsATryIfItsListenerCatchesTheErrorOfItsCommit)
{
    EXPECT_FALSE(broker.declare("full", {.length_max = 1}));
    EXPECT_FALSE(broker.put("full", message{"0"}));
    auto const full = session.open_sender("full");
    dispatch::transacted_session work{session};
    work.incoming().register_consumer(filled(1), {},
                                      [&, tries = 0U](client::delivery const& m) mutable {
                                          EXPECT_EQ(m.attempts(), tries);
                                          if (++tries > 2)
                                              return done.set_value();
                                          EXPECT_ANY_THROW(full.send("result", work.posting()));
                                          EXPECT_ANY_THROW(work.commit());
                                      });
    work.incoming().start();
    EXPECT_TRUE(is_done());
}

TEST_F(FailingOrder, PausesBrieflyAgainAfterASuccess)
{
    // If the pause doubled with each of these failures, they would take days.
    dispatch::dispatcher d{session, {.failure_backoff_max = 1h}};
    auto const from = filled(30);
    d.register_consumer(from, {}, [](client::delivery const& m) {
        if (m.attempts() == 0)
            throw std::runtime_error{"failed"};
    });
    d.start();
    EXPECT_TRUE(eventually([&] { return from.counters().accepted == 30; }, patience));
}

TEST_F(FailingOrder, AThousandOfThemLeaveTheLogReadable)
{
    dispatch::dispatcher d{session, {.failure_backoff_max = 0ms}};
    auto const from = filled(1'000);
    d.register_consumer(from, {}, [](client::delivery const& m) {
        m.attempts() > 0 ? m.reject() : throw std::runtime_error{"poison"};
    });
    d.start();
    ASSERT_TRUE(eventually([&] { return from.counters().rejected == 1'000; }, patience));
    EXPECT_LT(log.lines().size(), 100U);
}

TEST_F(FailingOrder, EachOutcomeInATransactionCountsAsItsKind)
{
    auto const from = filled(4);
    auto const tx = session.begin_transaction();
    tx.accept(from.receive(patience));
    tx.reject(from.receive(patience));
    tx.release(from.receive(patience));
    tx.modify(from.receive(patience), {});
    tx.commit();
    auto const c = from.counters();
    EXPECT_THAT((std::array{c.accepted, c.rejected, c.released, c.modified}), testing::Each(1U));
    EXPECT_EQ(c.otherwise, 0U);
}

using DispatcherInAnOutage = FailingOrder;

TEST_F(DispatcherInAnOutage, NamesItWhenAReceiveTimesOut)
{
    dispatch::dispatcher d{session};
    auto const c = d.register_consumer(filled(0));
    d.start();
    begin_outage();
    EXPECT_THAT([&] { c.receive(1ms); }, testing::ThrowsMessage<std::exception>(AllOf(
                                             HasSubstr("'orders'"), HasSubstr("reconnecting"))));
}

TEST_F(DispatcherInAnOutage, StartsNoListenerForAWaitingOrFailedMessage)
{
    for (auto const throws : {false, true}) {
        done = {};
        std::atomic<int> calls = 0;
        std::promise<void> is_down;
        dispatch::dispatcher d{session};
        auto const c = d.register_consumer(filled(5, std::to_string(throws)), {},
                                           [&](client::delivery const& m) {
                                               if (number_of(m) == 5)
                                                   done.set_value();
                                               if (++calls > 1)
                                                   return;
                                               is_down.get_future().wait_for(patience);
                                               if (throws)
                                                   throw std::runtime_error{"failed"};
                                           });
        d.start();
        ASSERT_TRUE(eventually([&] { return c.waiting() == 4 && calls == 1; }, patience));
        begin_outage();
        is_down.set_value();
        std::this_thread::sleep_for(100ms);
        EXPECT_EQ(calls, 1);
        proxy.set_shut(false);
        EXPECT_TRUE(is_done());
        while (changes.next(patience).value().state != client::connection_state::open) {}
    }
}

}  // namespace
}  // namespace sluice::test::dispatch_failing_message_test
