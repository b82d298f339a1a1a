// Each case fails without one of the client's switches for RabbitMQ.
#include "client/driver/delivery_core.hpp"
#include "support/delay_relay.hpp"
#include "switch_rig.hpp"

#include <sluice/client/requester.hpp>

#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <atomic>
#include <future>
#include <stdexcept>
#include <string_view>
#include <thread>
#include <vector>

namespace sluice::test::topics::switch_cases::rabbitmq_switches {
namespace {

using RabbitMq3Switch = switch_rig;
using RabbitMq4Switch = switch_rig;

TEST_F(RabbitMq3Switch, TheSessionOutlastsACloseInTheMiddleOfAStream)
{
    auto const to = connection.open_sender(name);
    auto const session = container.connect(url, {.max_frame_size = 4096}).begin();
    client::receiver_options streamed = without_prefetch();
    streamed.streamed = true;
    auto const from = session.open_receiver(name, streamed);
    bytes part(65'536);
    auto const begin_next = [&] {
        to.send(message{bytes(3'500'000)}).or_throw();
        from.add_credit(1);
        auto d = from.receive(30s);
        d.read_some(part);
        return d;
    };
    for (int i = 0; i < 8; ++i) {  // Another peer's window would narrow meanwhile.
        auto const d = begin_next();
        while (failure_of([&] { d.read_some(part); }) == "no error") {}
        d.accept();
    }
    auto const unread = begin_next();
    from.close();
    EXPECT_TRUE(session.open_sender(name + ".other").send("x").accepted());
    session.end();  // Only now does the broker return the message.
    connection.open_receiver(name).receive(30s).accept();
}

TEST_F(RabbitMq3Switch, AFailingMessageDoesNotRunIntoTheConsumerTimeout)
{
    // A channel reads the timeout when it opens, so the broker's other users keep the defaults.
    auto const set_times = [&](char const* timeout, char const* tick) {
        return evaluate(std::string{"application:set_env(rabbit, consumer_timeout, "} + timeout
                        + "), application:set_env(rabbit, channel_tick_interval, " + tick + ")");
    };
    auto const to = connection.open_sender(name);
    ASSERT_TRUE(set_times("6000", "500"));
    auto const from = connection.begin().open_receiver(name);
    EXPECT_TRUE(evaluate("application:set_env(rabbit, consumer_timeout, 1800000)"));
    // The message seems to have arrived 20 minutes ago, and fails until it is delivered again.
    from.on_message([](client::delivery const& d) {
        if (!d.message().header.is_first_acquirer())
            return d.accept();
        if (d.attempts() == 0)
            client::detail::delivery_core::of(d).arrived -= 20min;
        throw std::runtime_error{"not possible"};
    });
    to.send("poison").or_throw();
    std::this_thread::sleep_for(8s);
    EXPECT_TRUE(set_times("1800000", "60000"));
    EXPECT_EQ(from.error(), nullptr);
    EXPECT_EQ(from.counters().accepted, 1U);
}

TEST_F(RabbitMq3Switch, AStreamIsFinishedAfterItsLastBytesWereWritten)
{
    auto const session = connection.begin();
    auto const stream = session.open_sender(name).stream();
    stream.write_data(bytes(1000, std::byte{'x'}));
    ASSERT_TRUE(eventually([&] { return session.counters().transfers_written > 0; }));
    EXPECT_TRUE(stream.finish().accepted());
    EXPECT_EQ(take(connection.open_receiver(name)), std::string(1000, 'x'));
}

TEST_F(RabbitMq3Switch, LargeAndSmallMessagesShareASession)
{
    auto const large = connection.open_sender(name);
    auto const small = connection.open_sender(name);
    auto const from = connection.begin().open_receiver(name);
    message const payload{std::string(200'000, 'x')};
    client::send_options const limited{.total_timeout = 30s};
    for (int round = 0; round < 30; ++round) {
        std::vector<std::future<client::outcome>> sends;
        for (int i = 0; i < 12; ++i)
            sends.push_back(i % 4 == 0
                                ? large.async_send(payload, limited, boost::asio::use_future)
                                : small.async_send(message{"x"}, limited, boost::asio::use_future));
        for (auto& send : sends) ASSERT_TRUE(send.get().accepted());
        for (std::size_t i = 0; i < sends.size(); ++i) from.receive(30s).accept();
    }
    small.send("last").or_throw();
    EXPECT_EQ(take(from), "last");
}

TEST_F(RabbitMq3Switch, AReceiverOutlastsMessagesBeyondItsCredit)
{
    fill(name, 1'000);
    auto const from = connection.open_receiver(name, without_prefetch());
    // A flow that passes messages on their way from the queue brings as many more.
    for (int first = 0; first < 1'000; first += 100) {
        from.set_credit(100);
        for (int i = 0; i < 10; ++i) {
            from.request_flow();
            std::this_thread::sleep_for(200us);
        }
        ASSERT_NO_FATAL_FAILURE(expect_numbers(from, first, first + 100));
    }
}

TEST_F(RabbitMq3Switch, AdaptivePrefetchGetsNothingBeyondItsCredit)
{
    // Without the switch, only some rounds have an overrun.
    for (int round = 0; round < 10 && !HasFailure(); ++round) {
        fill(name, 3'000);
        delay_relay const distant{broker_port(), 20ms};
        auto const overruns = std::make_shared<std::atomic<int>>(0);
        client::connection_options audited{.audit = client::audit_mode::on};
        audited.on_finding = [overruns](audit::finding const& f) {
            *overruns += f.rule_name() == "link-credit" ? 1 : 0;
        };
        client::receiver_options adaptive;
        adaptive.adaptive_prefetch = true;
        auto const own = container.connect(url_at(distant.port()), audited);
        auto const receiver = own.open_receiver(name, adaptive);
        // After a stall, the prefetch shrinks and credit is withdrawn. The broker can overrun the
        // next grant in spite of the switch, so only the overruns until then count.
        std::uint32_t largest = 0;
        int until_shrunk = 0;
        auto has_shrunk = false;
        for (int n = 0; n < 3'000 && !HasFailure(); ++n) {
            expect_numbers(receiver, n, n + 1);
            auto const seen = overruns->load();
            auto const prefetch = receiver.counters().prefetch;
            largest = std::max(largest, prefetch);
            has_shrunk = has_shrunk || 4 * prefetch < largest;
            until_shrunk = has_shrunk ? until_shrunk : seen;
        }
        EXPECT_EQ(until_shrunk, 0);
        own.close();
    }
}

TEST_F(RabbitMq3Switch, AConsumerDoesNotUseUpAHiddenDeliveryLimit)
{
    ASSERT_TRUE(evaluate(R"(rabbit_amqqueue:declare(Q, true, false, [{<<"x-queue-type">>, )"
                         R"(longstr, <<"quorum">>}, {<<"x-delivery-limit">>, long, 6}], none, )"
                         R"(<<"guest">>))"));
    auto const address = "/amq/queue/" + name;
    fill(address, 1);
    auto const recovers_at = std::chrono::steady_clock::now() + 800ms;
    auto const release_at_first = [=](client::delivery const& d) {
        if (std::chrono::steady_clock::now() < recovers_at)
            d.release();
    };
    auto const consuming = connection.consume(address, release_at_first, {.backoff_max = 5ms});
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 1; }, 20s));
    consuming.stop();
}

TEST_F(RabbitMq3Switch, ASessionReturnsAtOnceAlthoughASendWasInFlight)
{
    std::atomic<bool> cuts{false};
    std::atomic<bool> refused{false};
    auto const on_chunk = [&](relay::origin from, std::span<std::byte const> data) {
        std::string_view const text{reinterpret_cast<char const*>(data.data()), data.size()};
        if (text.find("Link recovery not supported") != text.npos)
            refused = true;
        if (from == relay::origin::client && text.find("in flight") != text.npos
            && cuts.exchange(false))
            return relay::step{.forward_bytes = data.size(), .then = relay::fault::reset};
        return relay::step{.forward_bytes = data.size()};
    };
    relay const cutting{{.port = broker_port(),
                         .on_connection = [&] { return relay::hooks{.on_chunk = on_chunk}; }}};
    auto const own = reconnecting(cutting);
    auto const to = own.open_sender(name);
    cuts = true;
    EXPECT_TRUE(to.send("in flight").accepted());
    EXPECT_EQ(own.reconnects(), 1U);
    EXPECT_FALSE(refused);
    own.close();
}

TEST_F(RabbitMq4Switch, ARequesterReachesTheManagementNode)
{
    message request{nullptr};
    request.properties.subject = "GET";
    request.properties.to = "/queues/" + name;
    auto const node = client::requester::open(connection.begin(), "/management");
    EXPECT_EQ(node.request(request).properties.subject, "404");
}

TEST_F(RabbitMq4Switch, AConsumerCountsItsTriesOfAMessageWithoutAnIdAcrossAReconnect)
{
    rabbitmq::management::open(connection).declare_queue({.name = name});
    auto const address = rabbitmq::queue_address(name);
    fill(address, 1);
    auto const consuming = reconnecting(line).consume(
        address, [](client::delivery const&) { throw std::runtime_error{"bad"}; },
        {.retry_for = 0ms, .backoff_max = 500ms, .attempts_max = 5, .keep_failed = true});
    ASSERT_TRUE(eventually([&] { return consuming.status().failed_tries >= 2; }));
    line.reset_all();
    ASSERT_TRUE(eventually([&] { return consuming.status().rejected >= 1; }));
    consuming.stop();
    EXPECT_EQ(consuming.status().failed_tries, 5U);
}

/// Without an offset in the source, only the messages show that it is a stream.
TEST_F(RabbitMq4Switch, AConsumerPassesNoFailedEventOfAStream)
{
    rabbitmq::management::open(connection)
        .declare_queue({.name = name, .type = rabbitmq::queue_type::stream});
    auto const address = rabbitmq::queue_address(name);
    std::vector<std::string> handled;
    auto const handle = [&, failures = 0](client::delivery const& d) mutable {
        auto const text = d.message().body_text().value();
        if (text == "1" && ++failures <= 10)
            throw std::runtime_error{"not yet"};
        handled.push_back(text);
    };
    auto const consuming =
        connection.consume(address, handle, {.retry_for = 0ms, .backoff_max = 10ms});
    fill(address, 4);
    EXPECT_TRUE(eventually([&] { return consuming.status().accepted == 4; }, 20s));
    consuming.stop();
    EXPECT_THAT(handled, testing::ElementsAre("0", "1", "2", "3"));
}

/// A suspended queue process answers as little as one on a node that is down.
TEST_F(RabbitMq4Switch, AQueueThatDoesNotAnswerHoldsUpNoOtherReceiver)
{
    auto const admin = rabbitmq::management::open(connection);
    auto const own = reconnecting(line);
    auto const open = [&](std::string const& queue) {
        admin.declare_queue({.name = queue});
        return own.open_receiver(rabbitmq::queue_address(queue));
    };
    auto const silent = open(name);
    auto const other = open(name + ".other");
    std::string const process = "(amqqueue:get_pid(element(2, rabbit_amqqueue:lookup(Q))))";
    ASSERT_TRUE(evaluate("sys:suspend" + process));
    line.reset_all();
    EXPECT_TRUE(eventually([&] { return own.reconnects() > 0; }));
    fill(rabbitmq::queue_address(name + ".other"), 1);
    EXPECT_NO_THROW(take(other));
    EXPECT_TRUE(evaluate("sys:resume" + process));
}

/// Not a switch: the broker deletes such a queue, and a reconnect must not bring it back.
TEST_F(RabbitMq4Switch, AnAutoDeleteQueueStaysDeletedAfterAReconnect)
{
    auto const own = reconnecting(line);
    auto const admin = rabbitmq::management::open(own);
    admin.declare_queue({.name = name, .auto_delete = true});
    admin.bind({.source = "amq.fanout", .to_queue = name});
    own.open_receiver(rabbitmq::queue_address(name)).close();
    auto const is_gone = [&] {
        return failure_of([&] { admin.get_queue(name); }).find("404") != std::string::npos;
    };
    ASSERT_TRUE(eventually(is_gone));
    line.reset_all();
    ASSERT_TRUE(eventually([&] { return own.reconnects() > 0; }));
    own.open_sender(rabbitmq::exchange_address("amq.fanout")).close();  // after the restoration
    EXPECT_TRUE(is_gone());
}

}  // namespace
}  // namespace sluice::test::topics::switch_cases::rabbitmq_switches
