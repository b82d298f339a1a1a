// A transaction that moves a message is whole, however its receiver ends.
#include "broker.hpp"
#include "support/stalling_line.hpp"

#include <sluice/client/source_filters.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/use_future.hpp>

#include <functional>
#include <future>

namespace sluice::test::broker_model::commits {
namespace {

using boost::asio::use_future;

client::receiver_options settling(receiver_settle_mode mode)
{
    client::receiver_options options;
    options.rcv_settle_mode = mode;
    return options;
}

/// Has received the only message of `in`, and has begun a transaction on another session.
struct mover {
    explicit mover(receiver_settle_mode mode = receiver_settle_mode::first, bool reconnects = false,
                   client::container_options options = quiet(),
                   client::connection_options const& settings = {})
        : container{std::move(options)},
          connection{container.connect(url_at(line.port()),
                                       reconnects ? real_rabbitmq::recovering() : settings)},
          from{session.open_receiver(in, settling(mode))}
    {
        direct.open_sender(in).send("job").or_throw();
        job = from.receive(20s);
    }
    void send() const { to.send("result", tx.posting()).or_throw(); }
    /// Accepts with transaction::state(), and gives up the delivery's handle.
    void accept_encoded(bool with_settle = false)
    {
        auto const d = std::exchange(job, {});
        auto const state = tx.state(client::delivery::accepted_state());
        with_settle ? d.async_settle(state, [](client::error_code) {}) : d.answer(state);
    }
    /// Takes what is in the queue. A marker shows where that ends.
    int count(client::typed_address const& queue) const
    {
        direct.open_sender(queue).send("marker").or_throw();
        auto const reader = direct.open_receiver(queue);
        int found = 0;
        while (real_rabbitmq::accept_text(reader) != "marker") ++found;
        return found;
    }
    /// Checks the queues against the commit's result. @returns false if it was rolled back
    bool commit() const
    {
        auto moved = 1;
        try {
            tx.commit();
        } catch (boost::system::system_error const& e) {
            EXPECT_EQ(e.code(), error::transaction_rolled_back) << e.what();
            moved = 0;
        }
        connection.close();
        EXPECT_EQ(count(out), moved);
        EXPECT_EQ(count(in), 1 - moved);
        return moved == 1;
    }
    /// The broker detaches a link whose name is attached again. [2.6.1]
    void steal_link() const
    {
        client::container thief{quiet()};
        client::receiver_options options;
        options.name = from.name();
        options.credit_window = 0;
        auto const twin = thief.connect(url_at(broker_port()), {.container_id = container.id()});
        twin.open_receiver(in, options).close();
    }

    client::typed_address const in = client::queue_address(unique_name());
    client::typed_address const out = client::queue_address(unique_name());
    stalling_line line{broker_port(), relay::origin::server};
    client::container container;
    client::connection direct =
        container.connect(url_at(broker_port()), {.container_id = unique_name()});
    client::connection connection;
    client::session session = connection.begin();
    client::receiver from;
    client::sender to = session.open_sender(out);
    client::transaction tx = connection.default_session().begin_transaction();
    client::delivery job;
};

TEST(AnyBrokerCommits, AreWholeIfAReceiverInModeSecondEndsFirst)
{
    broker const peer;
    if (!peer.has_transactions()) {
        client::container container{quiet()};
        auto const session = container.connect(url_at(broker_port())).begin();
        EXPECT_THROW(static_cast<void>(session.begin_transaction()), boost::system::system_error);
        return;
    }
    mover const m{receiver_settle_mode::second};
    m.tx.accept(m.job);
    m.send();
    m.from.close();
    EXPECT_EQ(m.commit(), !peer.is("broker-j") && !peer.is("activemq"));
}

/// @param survives_detach whether the broker keeps an accept in that mode when its link ends
void end_after_encoded_accepts(receiver_settle_mode mode, bool survives_detach)
{
    for (auto const with_settle : {false, true})
        for (std::string const end : {"close", "stop", "drop", "close without waiting"}) {
            SCOPED_TRACE(end + (with_settle ? " after async_settle()" : " after answer()"));
            mover m{mode};
            m.accept_encoded(with_settle);
            m.send();
            if (end == "close")
                m.from.close();
            else if (end == "stop")  // It times out if async_settle() waits for the commit.
                m.from.async_stop(500ms, use_future).wait();
            else if (end == "drop")
                m.from = {};
            else
                m.from.async_close([](client::error_code) {});
            if (end == "drop")  // A detach would be written meanwhile.
                m.connection.begin().end();
            auto const must_commit = survives_detach || end == "drop";
            EXPECT_TRUE(m.commit() || !must_commit);
        }
}

TEST(BrokerJCommits, AreWholeIfTheReceiverEndsAfterAnEncodedAccept)
{
    end_after_encoded_accepts(receiver_settle_mode::first, true);
    end_after_encoded_accepts(receiver_settle_mode::second, false);
}

TEST(ClassicCommits, AreWholeIfTheReceiverEndsAfterAnEncodedAccept)
{
    end_after_encoded_accepts(receiver_settle_mode::first, false);
}

TEST(BrokerJCommits, DetachADroppedReceiverOnceItsEncodedAcceptIsCommitted)
{
    mover m;
    auto const detached = m.from.detached();
    m.accept_encoded();
    m.from = {};
    m.send();
    EXPECT_TRUE(m.commit());
    EXPECT_TRUE(detached.next(20s));
}

TEST(BrokerJCommits, RollBackAfterTheEndOfTheReceiversSessionOnlyInModeSecond)
{
    for (auto const mode : {receiver_settle_mode::first, receiver_settle_mode::second}) {
        mover m{mode};
        m.to = m.connection.open_sender(m.out);
        m.tx.accept(m.job);
        m.send();
        m.session.end();
        EXPECT_EQ(m.commit(), mode == receiver_settle_mode::first);
    }
}

TEST(BrokerJCommits, RollBackAfterTheEndOfADurableSubscribersSessionInModeSecond)
{
    mover m{
        receiver_settle_mode::first,
        false,
        quiet(),
        {.desired_capabilities = {"sole-connection-for-container"}, .container_id = unique_name()}};
    auto const topic = "amq.topic/" + unique_name();
    auto const subscribe = [&](client::session const& on) {
        return on.open_receiver(
            client::topic_address(topic),
            client::subscribe({.name = m.from.name() + "-durable", .durable = true},
                              settling(receiver_settle_mode::second)));
    };
    auto const subscriber = subscribe(m.session);
    // Broker-J's store deadlocks if a queue is deleted while a transaction holds a stored message.
    m.direct.open_sender(client::topic_address(topic), {.durable = false}).send("news");
    m.to = m.connection.open_sender(m.out);
    m.tx.accept(subscriber.receive(20s));
    m.send();
    m.session.end();
    subscribe(m.connection.begin()).unsubscribe();
    EXPECT_FALSE(m.commit());
}

TEST(BrokerJCommits, SucceedWhileAReceiverInModeSecondIsStopping)
{
    mover m{receiver_settle_mode::second};
    m.send();
    m.line.set_stalled(true);  // The stop's echo comes after the commit is written.
    auto stopped = m.from.async_stop(20s, use_future);
    m.tx.accept(m.job);
    auto committed = m.tx.async_commit(use_future);
    EXPECT_EQ(real_rabbitmq::accept_text(m.direct.open_receiver(m.out)), "result");
    m.line.set_stalled(false);
    committed.get();
    stopped.get();
    EXPECT_EQ(m.count(m.in), 0);
}

TEST(BrokerJCommits, RollBackIfTheStopOfAReceiverInModeSecondTimesOut)
{
    mover m{receiver_settle_mode::second};
    m.tx.accept(m.job);
    m.send();
    m.line.set_stalled(true);  // The stop gets no echo, and detaches without it.
    EXPECT_THROW(m.from.stop(200ms), boost::system::system_error);
    m.line.set_stalled(false);
    EXPECT_FALSE(m.commit());
}

TEST(BrokerJCommits, RollBackIfTheCloseOfAReceiverInModeSecondIsCancelled)
{
    mover m{receiver_settle_mode::second};
    m.tx.accept(m.job);
    m.send();
    m.line.set_stalled(true);
    auto const written = m.connection.counters().frames_written;
    boost::asio::cancellation_signal cancel;
    auto closed =
        m.from.async_close(boost::asio::bind_cancellation_slot(cancel.slot(), use_future));
    EXPECT_TRUE(eventually([&] { return m.connection.counters().frames_written > written; }));
    cancel.emit(boost::asio::cancellation_type::terminal);
    EXPECT_THROW(closed.get(), boost::system::system_error);
    m.line.set_stalled(false);
    EXPECT_FALSE(m.commit());
}

TEST(BrokerJCommits, SucceedIfAReceiverInModeSecondIsOnlyDropped)
{
    mover m{receiver_settle_mode::second};
    m.tx.accept(std::exchange(m.job, {}));
    m.from = {};
    m.send();
    EXPECT_TRUE(m.commit());
}

TEST(BrokerJCommits, RollBackIfAnAcceptHasCrossedTheBrokersDetach)
{
    mover m;
    m.send();
    m.line.set_stalled(true);
    m.steal_link();
    auto const written = m.connection.counters().frames_written;
    m.tx.accept(m.job);
    EXPECT_TRUE(eventually([&] { return m.connection.counters().frames_written > written; }));
    m.line.set_stalled(false);
    ASSERT_TRUE(eventually([&] { return m.from.error() != nullptr; }));
    EXPECT_FALSE(m.commit());
}

TEST(BrokerJCommits, SucceedAfterTheBrokersDetachIfTheBrokerKeepsTheAccept)
{
    for (auto const mode : {receiver_settle_mode::first, receiver_settle_mode::second}) {
        mover const m{mode};
        m.tx.accept(m.job);
        m.send();
        m.steal_link();
        ASSERT_TRUE(eventually([&] { return m.from.error() != nullptr; }));
        EXPECT_EQ(m.commit(), mode == receiver_settle_mode::first);
    }
}

TEST(BrokerJCommits, ARollbackLetsADroppedReceiverInModeSecondEnd)
{
    mover m{receiver_settle_mode::second, true};
    auto const detached = m.from.detached();
    m.tx.accept(std::exchange(m.job, {}));
    m.tx.rollback();
    m.from = {};
    auto const next = m.session.open_receiver(m.in);
    ASSERT_TRUE(detached.next(10s));
    EXPECT_EQ(real_rabbitmq::accept_text(next), "job");
}

TEST(ClassicCommits, RollBackIfAnotherTransactionHasSentOnTheReceiversSession)
{
    mover const m;
    m.send();
    auto const other = m.connection.begin().begin_transaction();
    m.to.send("other", other.posting());
    m.tx.accept(m.job);
    EXPECT_FALSE(m.commit());
}

void end_during_commit(std::function<std::future<void>(mover const&)> const& end)
{
    mover m;
    m.send();
    m.tx.accept(m.job);
    m.line.set_stalled(true);
    auto committed = m.tx.async_commit(use_future);
    EXPECT_EQ(real_rabbitmq::accept_text(m.direct.open_receiver(m.out)), "result");
    auto ended = end(m);
    m.connection.async_sleep(100ms, use_future).wait();
    m.line.set_stalled(false);
    EXPECT_NO_THROW(committed.get());
    ended.get();
    m.connection.close();
    EXPECT_EQ(m.count(m.in), 0);
}

TEST(ClassicCommits, AreWholeIfTheReceiverClosesBeforeTheAnswer)
{
    end_during_commit([](mover const& m) { return m.from.async_close(use_future); });
}

TEST(ClassicCommits, AreWholeIfTheReceiverStopsBeforeTheAnswer)
{
    end_during_commit([](mover const& m) { return m.from.async_stop(20s, use_future); });
}

TEST(ClassicCommits, AreWholeIfTheReceiversSessionEndsBeforeTheAnswer)
{
    end_during_commit([](mover const& m) { return m.session.async_end(use_future); });
}

}  // namespace
}  // namespace sluice::test::broker_model::commits
