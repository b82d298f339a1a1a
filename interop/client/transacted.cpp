// Dispatchers and transactions through lost connections, exceptions and failed commits. Runs under
// interop/with-broker.
#include "support/chaos_proxy.hpp"
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recorded_log.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/rabbitmq/link_options.hpp>

#include <boost/asio/detached.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <functional>
#include <future>
#include <iostream>
#include <memory>
#include <mutex>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>

namespace sluice::test::transacted {
namespace {

using namespace std::chrono_literals;

// NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
std::uint16_t broker_port()
{
    auto const* const text = std::getenv("BROKER_PORT");
    if (!text)
        throw std::runtime_error{"run this under interop/with-broker"};
    return static_cast<std::uint16_t>(std::stoi(text));
}
bool kill_and_restart_broker()
{
    return std::system(R"("$BROKER_SCRIPT" kill --dir "$BROKER_DIR" && )"
                       R"("$BROKER_SCRIPT" restart --dir "$BROKER_DIR" --port "$BROKER_PORT")")
           == 0;
}
// NOLINTEND(concurrency-mt-unsafe)

std::string url_at(std::uint16_t port)
{
    return "amqp://guest:guest@127.0.0.1:" + std::to_string(port);
}

numbers sorted(numbers all)
{
    std::ranges::sort(all);
    return all;
}

client::receiver without_credit(client::session const& on, std::string const& address)
{
    client::receiver_options manual;
    manual.credit_window = 0;
    return on.open_receiver(address, manual);
}

constexpr dispatch::consumer_options by_peer{.redeliver = dispatch::redelivery::by_peer};

/// A listener that forwards each message in a transaction. `hook` runs before and after the send.
struct forwarder {
    using hook_function = std::function<void(int number, bool has_sent)>;

    forwarder(
        client::session const& on, std::string const& from, std::string const& to,
        hook_function hook = [](int, bool) {}, dispatch::dispatcher_options options = {},
        int batch = 1)
        : out{on.open_sender(to)}, work{on, std::move(options)}
    {
        work.incoming().register_consumer(
            without_credit(on, from), {},
            [this, hook = std::move(hook), batch](client::delivery const& d) {
                hook(number_of(d), false);
                out.send(d.message(), work.posting()).or_throw();
                hook(number_of(d), true);
                if (number_of(d) % batch == 0)
                    work.commit();
            });
        work.incoming().start();
    }

    client::sender out;
    dispatch::transacted_session work;
};

forwarder::hook_function throwing_once(int at, bool after_send)
{
    return [at, after_send, thrown = std::make_shared<bool>()](int number, bool has_sent) {
        if (number == at && has_sent == after_send && !std::exchange(*thrown, true))
            throw std::runtime_error{"once"};
    };
}

struct Transacted : testing::Test {
    client::connection connect(std::uint16_t port, std::string const& id)
    {
        return container.connect(
            url_at(port),
            {.reconnect = client::reconnect_options{.initial_delay = 100ms, .max_delay = 200ms},
             .container_id = in + id});
    }
    void fill(std::string const& queue, int last, bool durable = false) const
    {
        client::send_pipeline const to{direct.open_sender(queue)};
        for (auto const n : from_to(1, last)) {
            message m{std::to_string(n)};
            m.header.durable = durable;
            to.push(m);
        }
        to.flush().or_throw();
    }
    /// Takes `count` messages, and any that follow at once.
    numbers content(std::string const& queue, std::size_t count) const
    {
        auto const from = direct.open_receiver(queue);
        numbers found;
        auto const take_one = [&] {
            auto const d = from.receive(found.size() < count ? patience : 100ms);
            found.push_back(number_of(d));
            d.accept();
        };
        while (!code_of(take_one)) {}
        from.close();
        return found;
    }
    void await(client::connection_state state) const
    {
        while (changes.next(patience).value().state != state) {}
    }
    void disconnect()
    {
        proxy.set_shut(true);
        proxy.reset_all();
        await(client::connection_state::recovering);
    }
    void reconnect()
    {
        proxy.set_shut(false);
        await(client::connection_state::open);
    }
    void expect_order_beside_a_producer(int rollbacks) const
    {
        auto const to = direct.open_sender(in);
        dispatch::transacted_session work{session};
        auto const from = work.incoming().register_consumer(without_credit(session, in), by_peer);
        work.incoming().start();
        std::jthread const producer{[&](std::stop_token const& stop) {
            for (int n = 1; !stop.stop_requested(); ++n) {
                to.send(std::to_string(n), {.settled = true});
                std::this_thread::sleep_for(2ms);
            }
        }};
        for (int round = 0, next = 1; round < rollbacks; ++round) {
            ASSERT_EQ(number_of(from.receive(patience)), next) << "before rollback " << round;
            work.rollback();
            // It keeps up with the producer, so that each drain meets new messages.
            for (auto d = from.receive(patience); d; d = from.receive_now())
                ASSERT_EQ(number_of(d), next++) << "after rollback " << round;
            work.commit();
        }
    }

    std::string const in =
        "test.transacted"
        + std::to_string(std::chrono::steady_clock::now().time_since_epoch().count());
    std::string const out = in + ".out";
    recorded_log log;
    chaos_proxy proxy{broker_port()};
    client::container container{client::container_options{.log = log.sink()}};
    client::connection direct = connect(broker_port(), "direct");
    client::connection fragile = connect(proxy.port(), "fragile");
    client::session session = fragile.begin();
    client::notifications<client::state_change> changes = fragile.state_changes();
};

TEST_F(Transacted, AListenerGoesOnAfterAReconnectWhileItWasIdle)
{
    forwarder const listening{session, in, out};
    disconnect();
    reconnect();
    fill(in, 15);
    EXPECT_EQ(content(out, 15), from_to(1, 15));
}

TEST_F(Transacted, ARequestThatMissesItsDeadlineInAnOutageFailsOnlyItsCall)
{
    fill(in, 6);
    dispatch::transacted_session work{session, {.drain_timeout = 20s}};
    auto const from = work.incoming().register_consumer(without_credit(session, in));
    work.incoming().start();
    for (auto const commits : {true, false}) {
        EXPECT_EQ(take(from, 2), from_to(1, 2));
        disconnect();
        EXPECT_EQ(code_of([&] { commits ? work.commit(2s) : work.rollback(2s); }),
                  commits ? error::transaction_rolled_back : error::timed_out);
        reconnect();
    }
    EXPECT_EQ(take(from, 6), from_to(1, 6));
    work.commit();
    work.incoming().close();
    EXPECT_EQ(content(in, 0), numbers{});
}

TEST_F(Transacted, ACommitFailsIfAnyOfItsSendsWasLostWithTheConnection)
{
    auto const to = session.open_sender(out);
    dispatch::transacted_session work{session};
    auto const lost = work.posting();
    to.send("1", lost).or_throw();
    disconnect();
    reconnect();
    to.send("2", work.posting()).or_throw();
    EXPECT_EQ(code_of([&] { work.commit(); }), error::transaction_rolled_back);
    EXPECT_EQ(code_of([&] { to.send("3", lost); }), error::transaction_rolled_back);
    to.send("4", work.posting()).or_throw();
    work.commit();
    EXPECT_EQ(content(out, 1), numbers{4});
}

TEST_F(Transacted, ACommitThatWasNeverSentIsRolledBack)
{
    auto const doomed = container.connect(url_at(proxy.port())).begin();
    dispatch::transacted_session work{doomed};
    proxy.reset_all();
    ASSERT_TRUE(eventually([&] { return doomed.error() != nullptr; }));
    EXPECT_EQ(code_of([&] { work.commit(); }), error::transaction_rolled_back);
}

TEST_F(Transacted, AFailedCommitKeepsTheOrderWhileItsMessageHasAHandle)
{
    auto const to = session.open_sender(out);
    dispatch::transacted_session work{session};
    auto const from = work.incoming().register_consumer(without_credit(session, in));
    work.incoming().start();
    to.send("1", work.posting()).or_throw();
    disconnect();
    reconnect();
    fill(in, 20);
    auto const first = from.receive(patience);
    EXPECT_EQ(code_of([&] { work.commit(); }), error::transaction_rolled_back);
    EXPECT_EQ(take(from, 20), from_to(1, 20));
}

TEST_F(Transacted, KeptMessagesDoNotOvertakeThoseThatTheProgramSettledInTheTransaction)
{
    fill(in, 150);
    dispatch::transacted_session work{session};
    auto const from = work.incoming().register_consumer(
        without_credit(session, in), {.prefetch = 200, .redeliver = dispatch::redelivery::local});
    work.incoming().start();
    for (auto const count : {1, 3, 140}) {  // The dispatcher holds only 64 settled messages.
        for (auto const n : from_to(1, count)) {
            auto const d = from.receive(patience);
            ASSERT_EQ(number_of(d), n);
            n == 2 ? work.transaction().reject(d) : work.transaction().accept(d);
        }
        work.rollback();
    }
    EXPECT_EQ(take(from, 150), from_to(1, 150));
}

TEST_F(Transacted, EachRollbackKeepsTheOrderWhicheverMessagesItSettled)
{
    fill(in, 10);
    dispatch::transacted_session work{session};
    auto const from = work.incoming().register_consumer(without_credit(session, in),
                                                        {.redeliver = dispatch::redelivery::local});
    work.incoming().start();
    for (auto const settled : {0b010, 0b001, 0b010, 0b101, 0b000, 0b100, 0b110}) {
        for (auto const n : from_to(1, 3)) {
            auto const d = from.receive(patience);
            ASSERT_EQ(number_of(d), n);
            if ((settled >> (n - 1) & 1) != 0)
                work.transaction().accept(d);
        }
        work.rollback();
    }
    EXPECT_EQ(take(from, 10), from_to(1, 10));
}

TEST_F(Transacted, AnExceptionBeforeOrAfterTheSendForwardsItsMessageOnce)
{
    for (auto const after_send : {true, false}) {
        fill(in, 5);
        forwarder listening{fragile.begin(), in, out, throwing_once(2, after_send)};
        EXPECT_EQ(content(out, 5), from_to(1, 5)) << after_send;
        listening.work.incoming().close();
        listening.work.incoming().session().end();
        EXPECT_EQ(content(in, 0), numbers{}) << after_send;
    }
}

TEST_F(Transacted, AnExceptionAfterASendInABatchRollsItBack)
{
    for (auto const asked : {true, false}) {
        fill(in, 6);
        forwarder listening{
            fragile.begin(), in, out, throwing_once(2, true), {.rollback_on_exception = asked}, 3};
        EXPECT_EQ(content(out, 6), from_to(1, 6)) << asked;
        listening.work.incoming().close();
        listening.work.incoming().session().end();
    }
}

TEST_F(Transacted, AListenerThatFailsMoreOftenThanAnyDeliveryLimitLosesNoMessage)
{
    fill(in, 5);
    auto const fail_at_first = [tries = std::make_shared<int>()](int, bool has_sent) {
        if (has_sent && ++*tries <= 25)
            throw std::runtime_error{"not yet"};
    };
    forwarder const listening{session, in, out, fail_at_first, {.failure_backoff_max = 10ms}};
    EXPECT_EQ(content(out, 5), from_to(1, 5));
}

TEST_F(Transacted, AnAcceptedMessageComesAgainAfterARollback)
{
    fill(in, 3);
    dispatch::transacted_session work{session};
    auto const receiver = session.open_receiver(in);
    auto const from = work.incoming().register_consumer(receiver);
    work.incoming().start();
    for (auto const commits : {false, true}) {
        auto const d = from.receive(patience);
        ASSERT_EQ(number_of(d), 1);
        d.accept();
        commits ? work.commit() : work.rollback();
    }
    work.incoming().close();
    receiver.close();
    EXPECT_EQ(sorted(content(in, 2)), from_to(2, 3));
}

TEST_F(Transacted, ARollbackKeepsTheOrderBesideAProducer) { expect_order_beside_a_producer(20); }

TEST_F(Transacted, DeliveryGoesOnIfAnotherConsumerTakesWhatWasRolledBack)
{
    fill(in, 10);
    dispatch::transacted_session work{session};
    auto const from = work.incoming().register_consumer(without_credit(session, in), by_peer);
    work.incoming().start();
    EXPECT_EQ(take(from, 10), from_to(1, 10));
    std::atomic<int> taken = 0;
    auto const other = direct.open_receiver(in);
    other.on_message([&](client::delivery const& d) {
        d.accept();
        ++taken;
    });
    work.rollback();
    EXPECT_TRUE(eventually([&] { return (taken += from.receive_now() ? 1 : 0) == 10; }));
    other.close();
    direct.open_sender(in).send("11").or_throw();
    EXPECT_EQ(take(from, 1), numbers{11});
}

TEST_F(Transacted, EveryOutcomeTakesEffectWithTheCommitAndNoneWithARollback)
{
    fill(in, 3);
    auto const from = session.open_receiver(in);
    for (auto const commits : {false, true}) {
        auto const tx = session.begin_transaction();
        for (int i = 0; i < 3; ++i) {
            auto const d = from.receive(patience);
            number_of(d) == 1   ? tx.release(d)
            : number_of(d) == 2 ? tx.modify(d, {.delivery_failed = true})
                                : tx.reject(d);
        }
        commits ? tx.commit() : tx.rollback();
    }
    auto const keeps_rejected = fragile.remote().product.starts_with("Apache Qpid Broker-J");
    auto const expected = from_to(1, 2);
    numbers again;
    while (again.size() < expected.size()) {
        auto const d = from.receive(patience);
        again.push_back(number_of(d));
        d.accept();
    }
    EXPECT_EQ(sorted(again), expected);
    fragile.close();
    EXPECT_EQ(content(in, keeps_rejected ? 1 : 0), keeps_rejected ? numbers{3} : numbers{});
}

TEST_F(Transacted, AnOutcomeThatIsNoAcceptReturnsItsMessageIfTheReceiverEndsFirst)
{
    fill(in, 3);
    for (auto const closes_connection : {false, true}) {
        auto const from = session.open_receiver(in);
        auto const tx = session.begin_transaction();
        tx.release(from.receive(patience));
        tx.modify(from.receive(patience), {.delivery_failed = true});
        tx.reject(from.receive(patience));
        closes_connection ? fragile.close() : from.close();
        tx.rollback();
    }
    EXPECT_EQ(sorted(content(in, 3)), from_to(1, 3));
}

/// The commit waits a millisecond for the other session's disposition, which the close can meet.
TEST_F(Transacted, ACloseDuringACommitLeavesNoMessageLocked)
{
    auto const is_broker_j = fragile.remote().product.starts_with("Apache Qpid Broker-J");
    auto const rounds = is_broker_j ? 60 : 4;
    fill(in, 1);
    for (int round = 0; round < rounds; ++round) {
        client::container own{client::container_options{.log = log.sink()}};
        auto const connection = own.connect(url_at(broker_port()));
        auto const from = connection.begin().open_receiver(in);
        auto const tx = connection.begin().begin_transaction();
        client::delivery d;
        ASSERT_EQ(code_of([&] { d = from.receive(patience); }), std::error_code{}) << round;
        // Only Broker-J delivers a rejected message again.
        is_broker_j&& round % 3 == 0 ? tx.reject(d) : tx.release(d);
        tx.async_commit(boost::asio::detached);
        std::this_thread::sleep_for(round % 5 * 200us);
        if (round % 2 == 0)  // Otherwise the container's destructor closes it.
            connection.close();
    }
    EXPECT_EQ(content(in, 1), numbers{1});
}

TEST_F(Transacted, ACloseBehindADischargeKeepsItsTimeoutOnAStalledLine)
{
    std::atomic<bool> stalls{false};
    auto const on_chunk = [&](relay::origin, std::span<std::byte const> data) {
        return stalls ? relay::step{.pause = 10ms} : relay::step{.forward_bytes = data.size()};
    };
    relay const line{
        {.port = broker_port(), .on_connection = [&] { return relay::hooks{on_chunk}; }}};
    fill(in, 1);
    for (auto const commits : {true, false}) {
        auto const connection =
            container.connect(url_at(line.port()),
                              {.timeout = 3s, .container_id = in + (commits ? "commits" : "ends")});
        auto const from = connection.begin().open_receiver(in);
        auto const work = connection.begin({.timeout = client::no_timeout});
        auto const tx = work.begin_transaction();
        tx.release(from.receive(patience));
        stalls = true;
        commits ? tx.async_commit(boost::asio::detached) : work.async_end(boost::asio::detached);
        std::this_thread::sleep_for(500us);
        auto closed =
            std::async(std::launch::async, [&] { return code_of([&] { connection.close(); }); });
        EXPECT_EQ(closed.wait_for(patience), std::future_status::ready);
        stalls = false;
        EXPECT_EQ(closed.get(), error::timed_out);
    }
    EXPECT_EQ(content(in, 1), numbers{1});
}

TEST_F(Transacted, ARejectionDoesNotStopACommitAfterItsReceiverHasClosed)
{
    auto const product = fragile.remote().product;
    fill(in, 5);
    auto const from = session.open_receiver(in);
    auto const tx = session.begin_transaction();
    tx.reject(from.receive(patience));
    for (int i = 0; i < 4; ++i) tx.accept(from.receive(patience));
    from.close();
    if (product == "ActiveMQ") {  // Classic forgets the accepts of a link that has detached.
        EXPECT_EQ(code_of([&] { tx.commit(); }), error::transaction_rolled_back);
        return;
    }
    tx.commit();
    if (product.find("artemis") != product.npos) {
        EXPECT_NE(log.wait_for("delivered again").find(in), std::string::npos);
    }
    auto const comes_again = product != "sluice";
    EXPECT_EQ(content(in, comes_again ? 1 : 0), comes_again ? numbers{1} : numbers{});
}

TEST_F(Transacted, ACommitLeavesTheMessageOfAnotherTransactionAlone)
{
    fill(in, 1);
    fill(out, 1);
    auto const first = session.open_receiver(in);
    auto const second = session.open_receiver(out);
    auto const done = session.begin_transaction();
    auto const undone = session.begin_transaction();
    done.accept(first.receive(patience));
    undone.accept(second.receive(patience));
    done.commit();
    undone.rollback();
    fragile.close();
    EXPECT_EQ(content(in, 0), numbers{});
    EXPECT_EQ(content(out, 1), numbers{1});
}

TEST_F(Transacted, ConcurrentTransactionsOfOneSessionForwardEachMessageOnce)
{
    fill(in, 60);
    auto const from = session.open_receiver(in);
    auto const to = session.open_sender(out);
    auto const forward = [&] {
        for (int i = 0; i < 20; ++i) {
            auto const tx = session.begin_transaction();
            auto const d = from.receive(patience);
            tx.accept(d);
            to.send(d.message(), tx.posting()).or_throw();
            i % 4 == 0 ? tx.rollback() : tx.commit();
        }
    };
    std::vector<std::future<void>> workers(4);
    for (auto& worker : workers) worker = std::async(std::launch::async, forward);
    for (auto& worker : workers) worker.get();
    fragile.close();
    EXPECT_EQ(sorted(content(out, 60)), from_to(1, 60));
    EXPECT_EQ(content(in, 0), numbers{});
}

TEST_F(Transacted, ATransactionMayExceedThePrefetchAndOutliveItsReceiversHandle)
{
    for (auto const adaptive : {false, true}) {
        fill(in, 30);
        client::receiver_options options;
        options.credit_window = options.prefetch_max = 4;
        options.adaptive_prefetch = adaptive;
        auto from = session.open_receiver(in, options);
        auto const tx = session.begin_transaction();
        for (int i = 0; i < 30; ++i) tx.accept(from.receive(patience));
        from = {};
        tx.commit();
        EXPECT_EQ(content(in, 0), numbers{});
    }
}

TEST_F(Transacted, WorkOfAnotherConnectionIsRefused)
{
    fill(in, 1);
    auto const d = direct.open_receiver(in).receive(patience);
    auto const tx = session.begin_transaction();
    EXPECT_EQ(code_of([&] { tx.accept(d); }), error::invalid_argument);
    EXPECT_FALSE(d.answered());
    EXPECT_EQ(code_of([&] { direct.open_sender(out).send("1", tx.posting()); }),
              error::invalid_argument);
}

/// What a rollback returns to the broker comes again in its order. Any audit finding is fatal.
struct RollbackOrder : Transacted {
    static dispatch::consumer_options prefetching(std::uint32_t prefetch)
    {
        return {.prefetch = prefetch, .redeliver = dispatch::redelivery::by_peer};
    }
    static void send(client::sender const& to, int first, int last)
    {
        for (auto const n : from_to(first, last)) to.send(std::to_string(n)).or_throw();
    }
    /// Empties the queue through another session of the same connection.
    void expect_content(std::string const& queue, numbers const& expected) const
    {
        auto const other = strict.begin();
        auto const from = other.open_receiver(queue);
        for (auto const n : expected) {
            auto const d = from.receive(patience);
            ASSERT_EQ(number_of(d), n) << queue;
            d.accept();
        }
        EXPECT_EQ(code_of([&] { std::ignore = from.receive(300ms); }), error::timed_out) << queue;
        other.end();
    }

    client::connection strict =
        container.connect(url_at(broker_port()), {.audit = client::audit_mode::fatal});
    client::session audited = strict.begin();
};

TEST_F(RollbackOrder, HoldsOverAllConsumersOfAQueue)
{
    send(audited.open_sender(in), 1, 60);
    dispatch::dispatcher d{audited, {.mode = dispatch::acknowledge::by_user}};
    auto const first = d.register_consumer(without_credit(audited, in), prefetching(10));
    auto const second = d.register_consumer(without_credit(audited, in), prefetching(7));
    d.start();
    take(first, 4);
    take(second, 3);
    d.unregister_consumer(second);
    d.rollback();
    d.close();
    first.receiver().close();
    second.receiver().close();
    expect_content(in, from_to(1, 60));
}

/// The listener has 3 in hand, 4 and 5 wait, and five more are sent after the stop.
TEST_F(RollbackOrder, HoldsIfAnotherThreadRollsBackWhileAMessageIsInHand)
{
    auto const to = audited.open_sender(in);
    send(to, 1, 5);
    std::promise<void> in_hand;
    std::promise<void> go_on;
    std::promise<void> committed;
    std::mutex mutex;
    numbers seen;
    auto const seen_so_far = [&] {
        std::scoped_lock const lock{mutex};
        return seen;
    };
    dispatch::transacted_session work{audited};
    auto const listener = [&](client::delivery const& d) {
        std::unique_lock lock{mutex};
        seen.push_back(number_of(d));
        auto const count = seen.size();
        lock.unlock();
        if (count == 3) {
            in_hand.set_value();
            go_on.get_future().wait();
        } else if (count == 13) {
            work.commit();
            committed.set_value();
        }
    };
    work.incoming().register_consumer(without_credit(audited, in), prefetching(10), listener);
    work.incoming().start();
    ASSERT_EQ(in_hand.get_future().wait_for(patience), std::future_status::ready);
    work.incoming().stop();
    send(to, 6, 10);
    auto rollback = std::async(std::launch::async, [&] { work.rollback(); });
    go_on.set_value();
    rollback.get();
    EXPECT_EQ(seen_so_far(), from_to(1, 3));
    work.incoming().start();
    EXPECT_EQ(committed.get_future().wait_for(patience), std::future_status::ready);
    EXPECT_EQ(seen_so_far(), (numbers{1, 2, 3, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10}));
    work.incoming().close();
}

TEST_F(RollbackOrder, HoldsForTwoInterleavedTransactionsOfOneSession)
{
    auto const to = audited.open_sender(out);
    send(audited.open_sender(in), 1, 4);
    auto const from = audited.open_receiver(in);
    auto const done = audited.begin_transaction();
    auto const undone = audited.begin_transaction();
    for (auto const n : from_to(1, 4)) {
        auto const& tx = n % 2 == 1 ? done : undone;
        to.send(std::to_string(n), tx.posting()).or_throw();
        auto const d = from.receive(patience);
        ASSERT_EQ(number_of(d), n);
        tx.accept(d);
    }
    undone.rollback();
    done.commit();
    from.close();
    expect_content(out, {1, 3});
    expect_content(in, {2, 4});
}

TEST_F(RollbackOrder, HoldsForAThousandReceivesAndSendsInOneTransaction)
{
    constexpr int count = 1'000;
    send(audited.open_sender(in), 1, 2 * count);
    auto const to = audited.open_sender(out);
    dispatch::transacted_session work{audited};
    auto const from =
        work.incoming().register_consumer(without_credit(audited, in), prefetching(100));
    work.incoming().start();
    for (auto const commits : {false, true}) {
        for (auto const n : from_to(1, count)) {
            ASSERT_EQ(number_of(from.receive(patience)), n) << commits;
            to.send(std::to_string(n), work.posting()).or_throw();
        }
        commits ? work.commit() : work.rollback();
    }
    EXPECT_EQ(take(from, 10), from_to(count + 1, count + 10));
    work.rollback();
    work.incoming().close();
    from.receiver().close();
    expect_content(out, from_to(1, count));
    expect_content(in, from_to(count + 1, 2 * count));
}

TEST(RabbitMq3Transactions, AreRefusedWithAReason)
{
    client::container container;
    auto const connection =
        container.connect(url_at(broker_port()), {.audit = client::audit_mode::fatal});
    auto const session = connection.begin();
    EXPECT_THAT(
        [&] { dispatch::transacted_session const work{session}; },
        testing::ThrowsMessage<boost::system::system_error>(testing::SizeIs(testing::Gt(20U))));
}

using DispatcherPrefetch = Transacted;

TEST_F(DispatcherPrefetch, IsDeliveredOnceAfterAReconnect)
{
    fill(in, 30);
    dispatch::dispatcher d{session};
    auto const from = d.register_consumer(without_credit(session, in), {.prefetch = 10});
    d.start();
    ASSERT_TRUE(eventually([&] { return from.waiting() == 10; }));
    disconnect();
    reconnect();
    EXPECT_EQ(sorted(take(from, 30)), from_to(1, 30));
}

// RabbitMQ 4 drops a direct reply for which the receiver has no credit.
TEST_F(DispatcherPrefetch, IsWholeAtOnceForDirectReplies)
{
    auto options = rabbitmq::direct_reply_to().receiver;
    options.source.dynamic = true;
    dispatch::dispatcher d{session};
    auto const replies = session.open_receiver("", options);
    auto const from = d.register_consumer(replies);
    d.start();
    auto const to = session.open_sender("");
    for (int n = 1; n <= 20; ++n) {
        message reply{std::to_string(n)};
        reply.properties.to = replies.address();
        to.send(reply);
    }
    EXPECT_EQ(take(from, 20), from_to(1, 20));
}

TEST_F(Transacted, ClosingTheConnectionCountsNoUnseenMessageOfADispatcher)
{
    fill(in, 5);
    auto const own = container.connect(url_at(broker_port()));
    dispatch::dispatcher d{own.begin()};
    auto const from = d.register_consumer(without_credit(d.session(), in));
    ASSERT_TRUE(eventually([&] { return from.waiting() == 5; }));
    own.close();
    EXPECT_EQ(direct.open_receiver(in).receive(patience).view().header.prior_deliveries(), 0U);
}

using TransactedSoak = Transacted;

TEST_F(TransactedSoak, AThousandRollbacksKeepTheOrderBesideAProducer)
{
    expect_order_beside_a_producer(1'000);
}

TEST_F(TransactedSoak, TwoListenersForwardEachMessageOnceThroughCutsExceptionsAndKills)
{
    constexpr int total = 10'000;
    fill(in, total, true);
    chaos_proxy line{broker_port(), {.octets_min = 5'000, .octets_max = 150'000}};
    std::atomic<int> sends = 0, exceptions = 0;
    std::vector<std::atomic<bool>> was_sent(total + 1);
    auto const hook = [&](int number, bool has_sent) {
        thread_local std::mt19937 random{1};
        if (random() % 200 == 0) {
            ++exceptions;
            throw std::runtime_error{"at random"};
        }
        if (has_sent && !was_sent.at(static_cast<std::size_t>(number)).exchange(true))
            ++sends;
    };
    forwarder first{connect(line.port(), "first").begin(), in, out, hook};
    forwarder second{connect(line.port(), "second").begin(), in, out, hook};
    for (auto const due : {total / 3, 2 * total / 3}) {
        ASSERT_TRUE(eventually([&] { return sends >= due; }, 5min)) << sends;
        ASSERT_TRUE(kill_and_restart_broker());
    }
    EXPECT_TRUE(eventually([&] { return sends == total; }, 5min)) << sends;
    line.set_faults(false);
    auto const found = sorted(content(out, total));
    EXPECT_TRUE(found == from_to(1, total)) << found.size() << " messages";
    first.work.incoming().close();
    second.work.incoming().close();
    EXPECT_EQ(content(in, 0), numbers{});
    EXPECT_GT(line.counts().broken(), 10U);
    std::cout << line.counts().broken() << " cuts, " << exceptions << " exceptions\n";
}

}  // namespace
}  // namespace sluice::test::transacted
