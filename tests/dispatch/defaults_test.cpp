// What a dispatcher promises when no option is set.
#include "support/chaos_proxy.hpp"
#include "support/eventually.hpp"
#include "support/numbered.hpp"

#include <sluice/client/client.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <gtest/gtest.h>

#include <future>

namespace sluice::test::defaults_test {
namespace {

using namespace std::chrono_literals;

struct DispatcherDefaults : testing::Test {
    client::receiver filled(int last)
    {
        for (int n = 1; n <= last; ++n) EXPECT_FALSE(broker.put("in", message{std::to_string(n)}));
        return session.open_receiver("in");
    }
    /// The messages that no receiver has.
    numbers content(std::string const& queue)
    {
        connection.begin().end();  // The broker has all that was written before.
        numbers found;
        auto const messages = broker.peek(queue).value();
        for (auto const& m : messages) found.push_back(std::stoi(m.body_text().value()));
        return found;
    }
    void begin_outage()
    {
        proxy.set_shut(true);
        proxy.reset_all();
        while (changes.next(patience).value().state != client::connection_state::recovering) {}
    }
    void end_outage()
    {
        proxy.set_shut(false);
        while (changes.next(patience).value().state != client::connection_state::open) {}
    }

    node::node broker;
    chaos_proxy proxy{broker.listen("127.0.0.1", 0).value()};
    client::container container{{.log = [](client::log_level, std::string_view) {}}};
    client::connection connection = container.connect(
        "amqp://127.0.0.1:" + std::to_string(proxy.port()),
        {.reconnect = client::reconnect_options{.initial_delay = 2ms, .max_delay = 20ms}});
    client::notifications<client::state_change> changes = connection.state_changes();
    client::session session = connection.begin();
    client::sender out = session.open_sender("out");
};

TEST_F(DispatcherDefaults, AMessageWhoseListenerThrowsComesAgainFirst)
{
    numbers seen;
    std::promise<void> done;
    dispatch::dispatcher d{session};
    d.register_consumer(filled(5), {}, [&](client::delivery const& m) {
        seen.push_back(number_of(m));
        if (seen.size() == 2)
            throw std::runtime_error{"failed"};
        if (seen.size() == 6)
            done.set_value();
    });
    d.start();
    ASSERT_EQ(done.get_future().wait_for(patience), std::future_status::ready);
    EXPECT_EQ(seen, (numbers{1, 2, 2, 3, 4, 5}));
}

TEST_F(DispatcherDefaults, AnExceptionInABatchCommitsNoResultTwice)
{
    numbers seen;
    std::promise<void> done;
    dispatch::transacted_session work{session};
    work.incoming().register_consumer(filled(5), {}, [&](client::delivery const& m) {
        out.send(std::to_string(number_of(m)), work.posting()).or_throw();
        seen.push_back(number_of(m));
        if (seen.size() == 2)
            throw std::runtime_error{"failed"};
        if (number_of(m) < 5)
            return;
        work.commit();
        done.set_value();
    });
    work.incoming().start();
    ASSERT_EQ(done.get_future().wait_for(patience), std::future_status::ready);
    work.incoming().close();
    EXPECT_EQ(seen, (numbers{1, 2, 1, 2, 3, 4, 5}));
    EXPECT_EQ(content("out"), from_to(1, 5));
}

TEST_F(DispatcherDefaults, NeitherARollbackNorACloseCountsADeliveryAttempt)
{
    dispatch::transacted_session work{session};
    auto const c = work.incoming().register_consumer(filled(3));
    work.incoming().start();
    for (auto i = 0; i < 10; ++i) {
        ASSERT_EQ(take(c, 2), from_to(1, 2));
        work.rollback();
    }
    EXPECT_EQ(take(c, 1), numbers{1});
    work.incoming().close();
    ASSERT_EQ(content("in"), from_to(1, 3));
    auto const left = broker.peek("in").value();
    for (auto const& m : left) EXPECT_EQ(m.header.delivery_count.value_or(0), 0U);
}

TEST_F(DispatcherDefaults, EveryFormOfAcceptTakesEffectOnlyWithTheCommit)
{
    dispatch::transacted_session work{session};
    auto const c = work.incoming().register_consumer(filled(5));
    work.incoming().start();
    auto const accept_five = [&] {
        std::vector<client::delivery> all;
        for (auto n = 1; n <= 5; ++n) ASSERT_EQ(number_of(all.emplace_back(c.receive(2s))), n);
        all[0].accept();
        EXPECT_FALSE(all[1].try_accept());
        EXPECT_FALSE(client::accept_all({&all[2], 1}));
        all[3].answer(client::delivery::accepted_state());
        // It would wait for a settlement that only the commit brings.
        EXPECT_EQ(code_of([&] { all[4].settle(); }), error::invalid_state);
    };
    accept_five();
    work.rollback();
    accept_five();
    work.commit();
    EXPECT_EQ(broker.read("in")->length, 0U);
}

TEST_F(DispatcherDefaults, ACommitFailsIfAListenersExceptionHasDiscardedItsSends)
{
    std::atomic<int> calls = 0;
    dispatch::transacted_session work{session};
    out.send("7", work.posting()).or_throw();
    work.incoming().register_consumer(filled(1), {}, [&](client::delivery const&) {
        if (++calls == 1)
            throw std::runtime_error{"failed"};
    });
    work.incoming().start();
    ASSERT_TRUE(eventually([&] { return calls == 2; }, patience));
    EXPECT_EQ(code_of([&] { work.commit(); }), error::transaction_rolled_back);
    out.send("7", work.posting()).or_throw();
    work.commit();
    EXPECT_EQ(content("out"), numbers{7});
}

TEST_F(DispatcherDefaults, UnregisteringKeepsThePlaceOfAMessageThatWasSettledInTheTransaction)
{
    dispatch::transacted_session work{session};
    auto& d = work.incoming();
    auto const c = d.register_consumer(filled(8));
    d.start();
    for (auto const first : {1, 5}) {
        ASSERT_TRUE(eventually([&] { return std::cmp_equal(c.waiting(), 9 - first); }, patience));
        auto const settled = c.receive(patience);
        EXPECT_EQ(take(c, 2), from_to(first + 1, first + 2));
        if (first == 5)
            d.unregister_consumer(c);
        work.transaction().accept(settled);
        EXPECT_EQ(d.held() - c.waiting(), 2U);
        if (first == 1)
            d.unregister_consumer(c);
        connection.begin().end();
        d.register_consumer(c);
        work.rollback();
        ASSERT_EQ(take(c, 4), from_to(first, first + 3));
        work.commit();
    }
}

TEST_F(DispatcherDefaults, RegisteringAgainInAnOutageKeepsTheOrderOfALaterRollback)
{
    auto const forgetful = container.connect(
        "amqp://127.0.0.1:" + std::to_string(proxy.port()),
        {.reconnect =
             client::reconnect_options{.initial_delay = 2ms, .max_delay = 20ms, .keep_links = 0s},
         .container_id = "forgetful"});
    changes = forgetful.state_changes();
    session = forgetful.begin();
    dispatch::transacted_session work{session};
    auto& d = work.incoming();
    auto const c = d.register_consumer(filled(6));
    d.start();
    EXPECT_EQ(take(c, 6), from_to(1, 6));
    begin_outage();
    d.register_consumer(d.unregister_consumer(c));
    end_outage();
    EXPECT_EQ(take(c, 1), numbers{1});
    work.transaction().accept(c.receive(patience));
    work.rollback();
    EXPECT_EQ(take(c, 6), from_to(1, 6));
}

}  // namespace
}  // namespace sluice::test::defaults_test
