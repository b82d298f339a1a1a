// What happens to a call that waits: its timeout, a loss, and a change to what it had checked.
#include "support/chaos_proxy.hpp"
#include "support/eventually.hpp"
#include "support/numbered.hpp"
#include "support/recorded_log.hpp"
#include "support/stalling_line.hpp"

#include <sluice/client/client.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/detached.hpp>
#include <gmock/gmock.h>

#include <future>
#include <thread>

namespace sluice::test::dispatch_waits_test {
namespace {

using namespace std::chrono_literals;

std::error_code code_of(std::function<void()> const& call)
{
    try {
        call();
    } catch (boost::system::system_error const& e) {
        return e.code();
    }
    return {};
}

struct DispatcherWait : testing::Test {
    DispatcherWait()
    {
        EXPECT_FALSE(broker.declare("out", {.length_max = 1, .full = node::when_full::withhold}));
        for (auto const* const queue : {"in", "out"}) EXPECT_FALSE(broker.put(queue, message{"1"}));
    }
    client::connection connect(std::uint16_t to, client::connection_options const& options = {})
    {
        return container.connect("amqp://127.0.0.1:" + std::to_string(to), options);
    }

    node::node broker;
    std::uint16_t port = broker.listen("127.0.0.1", 0).value();
    chaos_proxy proxy{port};
    recorded_log log;
    client::container container{{.log = log.sink()}};
};

/// The queue "out" is full, and gives its senders no credit.
struct CommitWithoutCredit : DispatcherWait {
    void open(std::chrono::milliseconds session_timeout = client::no_timeout)
    {
        client::session_options options;
        options.timeout = session_timeout;
        session = connect(proxy.port()).begin(options);
        out = session.open_sender("out", {.timeout = client::no_timeout});
        in = session.open_receiver("in");
        consumer = work.emplace(session).incoming().register_consumer(in);
        work->incoming().start();
    }
    /// The result is the same if `event` comes before the commit has begun to wait.
    std::error_code forward_during(std::function<void()> const& event)
    {
        auto const order = consumer.receive(patience);
        EXPECT_EQ(order.message().header.prior_deliveries(), 0U);
        out.async_send("result", work->posting(), boost::asio::detached);
        auto result = std::async(std::launch::async, code_of, [this] { work->commit(); });
        EXPECT_EQ(result.wait_for(100ms), std::future_status::timeout);
        event();
        return result.get();
    }
    void make_room() { EXPECT_EQ(broker.purge("out").value(), 1U); }

    client::session session;
    client::sender out;
    client::receiver in;
    std::optional<dispatch::transacted_session> work;
    dispatch::consumer consumer;
};

TEST_F(CommitWithoutCredit, RollsBackAfterTheSessionsTimeoutAndTheNextOneWaitsAgain)
{
    open(3s);
    ASSERT_EQ(forward_during([] {}), error::transaction_rolled_back);
    EXPECT_FALSE(forward_during([&] { make_room(); }));
    EXPECT_EQ(broker.read("in")->length, 0U);
    EXPECT_EQ(broker.read("out")->length, 1U);
}

TEST_F(CommitWithoutCredit, PublishesNothingIfItsReceiverEndsMeanwhile)
{
    open();
    auto const result = forward_during([&] {
        in.close();
        make_room();
    });
    EXPECT_EQ(result, error::transaction_rolled_back);
    EXPECT_EQ(broker.read("in")->length, 1U);
    EXPECT_EQ(broker.read("out")->length, 0U);
}

TEST_F(CommitWithoutCredit, CostsItsMessageNoDeliveryIfTheSendFails)
{
    open();
    EXPECT_EQ(forward_during([&] { broker.remove("out"); }), error::transaction_rolled_back);
    EXPECT_EQ(consumer.receive(patience).message().header.prior_deliveries(), 0U);
}

TEST_F(DispatcherWait, OfPostingForTheNextTransactionEndsAtTheTimeout)
{
    stalling_line line{port, relay::origin::server};
    auto const connection = connect(line.port(), {.reconnect = client::reconnect_options{}});
    dispatch::transacted_session work{connection.begin(), {.timeout = 200ms}};
    line.set_stalled(true);
    EXPECT_EQ(code_of([&] { work.rollback(); }), error::timed_out);
    auto result = std::async(std::launch::async, code_of, [&] { std::ignore = work.posting(); });
    EXPECT_EQ(result.wait_for(20s), std::future_status::ready);
    line.set_stalled(false);
    EXPECT_EQ(result.get(), error::invalid_state);
}

TEST_F(DispatcherWait, OfAReceiveGoesOnWhileItsEndedLinkHasLeftAMessage)
{
    auto const session = connect(port).begin();
    auto const in = session.open_receiver("in", {.snd_settle_mode = sender_settle_mode::settled});
    dispatch::dispatcher d{session};
    auto const c = d.register_consumer(in);
    ASSERT_TRUE(eventually([&] { return c.waiting() == 1; }));
    broker.remove("in");
    ASSERT_TRUE(eventually([&] { return in.error() != nullptr; }));
    EXPECT_EQ(code_of([&] { c.receive(1ms); }), error::timed_out);
    d.start();
    EXPECT_EQ(number_of(c.receive(patience)), 1);
    EXPECT_EQ(code_of([&] { c.receive(patience); }), error::link_detached_by_peer);
}

TEST_F(DispatcherWait, OfACloseForAListenerChangesNothingIfItTimesOutInAnOutage)
{
    std::promise<void> is_running;
    std::promise<void> is_down;
    std::promise<void> may_return;
    std::promise<std::error_code> recovered;
    auto const connection =
        connect(proxy.port(), {.reconnect = client::reconnect_options{.keep_links = 0s}});
    auto const changes = connection.state_changes();
    dispatch::dispatcher d{connection.begin()};
    d.register_consumer(d.session().open_receiver("in"), {}, [&](client::delivery const&) {
        is_running.set_value();
        is_down.get_future().wait();
        recovered.set_value(code_of([&] { d.recover(); }));
        may_return.get_future().wait();
    });
    d.start();
    is_running.get_future().wait();
    proxy.set_shut(true);
    proxy.reset_all();
    while (changes.next(patience).value().state != client::connection_state::recovering) {}
    is_down.set_value();
    auto result = recovered.get_future();
    while (result.wait_for(0s) != std::future_status::ready)
        EXPECT_EQ(code_of([&] { d.close(50ms); }), error::timed_out);
    EXPECT_EQ(result.get(), error::closed_locally);
    EXPECT_FALSE(d.closed());
    may_return.set_value();
    d.close();
}

}  // namespace
}  // namespace sluice::test::dispatch_waits_test
