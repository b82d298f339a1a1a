// The client with scripted peers that behave as particular brokers do.
#include "support/client_rig.hpp"
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"

#include <sluice/codec/value.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <thread>

namespace sluice::test::broker_mistakes_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

/// A connection without `reconnect` to a peer that names this product.
struct product_rig {
    explicit product_rig(std::string_view product, client::session_options options = {},
                         std::string_view version = "4.3.0")
    {
        auto const properties =
            encoded(value{value_map{{symbol{"product"}, product}, {symbol{"version"}, version}}});
        auto connecting = in_background([&] {
            return container.connect(peer.url(),
                                     {.outgoing_frame_max = 512, .audit = client::audit_mode::off});
        });
        peer.open_connection({.container_id = "peer", .properties = {properties}});
        connection = get(connecting).value.value();
        options.next_outgoing_id = transfer_id{0};
        options.next_delivery_id = delivery_number{0};
        auto beginning = in_background([&] { return connection.begin(options); });
        peer.begin_session();
        session = get(beginning).value.value();
    }
    product_rig(product_rig const&) = delete;
    product_rig& operator=(product_rig const&) = delete;
    ~product_rig() { peer.shut(); }

    client::sender sender(std::uint32_t window = 2048, client::milliseconds timeout = {})
    {
        client::sender_options options;
        options.timeout = timeout;
        auto opening = in_background([&] { return session.open_sender("q", options); });
        peer.attach_link();
        peer.grant(10, 0, window);
        return get(opening).value.value();
    }
    client::receiver receiver(client::receiver_options options = {})
    {
        ask_for_queue(options.source, connection);
        auto opening = in_background([&] { return session.open_receiver("q", options); });
        peer.attach_link();
        return get(opening).value.value();
    }
    /// Expects a detach with no transfer before it, and answers it and the next attach.
    void renew_link(std::uint32_t transfers_so_far)
    {
        auto next = peer.next();
        while (next.descriptor() == descriptor_of<flow>) next = peer.next();
        ASSERT_EQ(next.descriptor(), descriptor_of<detach>);
        peer.send(detach{.closed = true});
        peer.grant(10, transfers_so_far, 2048, 0, peer.attach_link()->handle);
    }
    /// Returns once the client has handled all that the peer has sent.
    void synchronise(std::uint32_t transfers_sent = 0, raw_value properties = {})
    {
        peer.send(flow{.incoming_window = 2048,
                       .next_outgoing_id = transfer_id{transfers_sent},
                       .outgoing_window = 2048,
                       .handle = handle{0},
                       .delivery_count = sequence_number{transfers_sent},
                       .echo = true,
                       .properties = properties});
        peer.skip_to<flow>();
    }

    recorded_log log;
    scripted_peer peer;
    client::container container{client::container_options{.log = log.sink()}};
    client::connection connection;
    client::session session;
};

TEST(OldBrokerJ, GetsAPayloadInTheLastTransferOfAStream)
{
    product_rig rig{"qpid", {}, "8.0.6"};
    auto const stream = rig.sender().stream();
    stream.write_data(octets("all of it"));
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->more);
    auto finishing = in_background([&] { return stream.finish(); });
    auto last = rig.peer.skip_to<transfer>();
    while (last->more) last = rig.peer.skip_to<transfer>();
    EXPECT_FALSE(last.payload.empty());
    rig.peer.settle(0, 0);
    EXPECT_FALSE(get(finishing).code);
}

struct StoppingReceiver : testing::Test {
    void expect_stop()
    {
        auto asked = rig.peer.expect<flow>();
        while (!asked->echo) asked = rig.peer.expect<flow>();
        EXPECT_EQ(asked->link_credit, 0u);
    }

    product_rig rig{"Apache Qpid Broker-J Core", {}, "10.1.0"};
    client::receiver from = rig.receiver();
};

TEST_F(StoppingReceiver, DetachesEvenIfThePeerIgnoresTheEcho)
{
    auto closing = in_background([&] { from.close(); });
    expect_stop();
    EXPECT_TRUE(rig.peer.expect<detach>()->closed);
    rig.peer.send(detach{.closed = true});
    EXPECT_FALSE(get(closing).code);
    EXPECT_THAT(rig.log.wait_for("has not confirmed"), HasSubstr("'q'"));
}

TEST_F(StoppingReceiver, EndsAnUnansweredDrainWhenItAsksForTheEcho)
{
    rig.peer.expect<flow>();
    from.async_drain([](auto&&...) {});
    while (!rig.peer.expect<flow>()->drain) {}
    from.async_close([](auto&&...) {});
    auto asked = rig.peer.expect<flow>();
    while (!asked->echo) asked = rig.peer.expect<flow>();
    EXPECT_FALSE(asked->drain);
    EXPECT_EQ(asked->link_credit, 0u);
    rig.peer.reset();
}

TEST_F(StoppingReceiver, DelaysNoOpenOfAnotherAddress)
{
    auto closing = in_background([&] { from.close(); });
    expect_stop();
    auto opening = in_background([&] { return rig.session.open_receiver("other"); });
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<attach>);
    rig.peer.reset();
}

TEST_F(StoppingReceiver, OnceDroppedLetsALaterOpenPass)
{
    from = {};
    auto opening = in_background([&] { return rig.session.open_sender("other"); });
    expect_stop();
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<attach>);
    rig.peer.reset();
}

TEST_F(StoppingReceiver, AndItsSuccessorDelayNoSendToAnotherAddress)
{
    auto opening = in_background([&] { return rig.session.open_sender("other"); });
    rig.peer.grant(10, 0, 2048, 0, rig.peer.attach_link()->handle);
    auto const to = get(opening).value.value();
    rig.synchronise();
    from = {};
    rig.session.async_open_receiver("q", [](auto&&...) {});
    to.async_send("later", [](auto&&...) {});
    expect_stop();
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<transfer>);
    rig.peer.send(flow{.next_incoming_id = transfer_id{1},
                       .incoming_window = 2048,
                       .outgoing_window = 2048,
                       .handle = handle{0},
                       .delivery_count = sequence_number{0},
                       .link_credit = 0});
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<detach>);
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<attach>);
}

TEST_F(StoppingReceiver, ReleasesAMessageThatTheEchoInterrupts)
{
    rig.peer.expect<flow>();  // The credit for the message, which a quick close would withhold.
    auto closing = in_background([&] { from.close(); });
    expect_stop();
    auto const tag = octets("t");
    rig.peer.send(transfer{
        .delivery_id = delivery_number{0}, .delivery_tag = tag, .message_format = 0, .more = true});
    rig.peer.send(flow{.incoming_window = 2048,
                       .next_outgoing_id = transfer_id{1},
                       .outgoing_window = 2048,
                       .handle = handle{0},
                       .delivery_count = sequence_number{1},
                       .link_credit = 0,
                       .echo = true});
    rig.peer.skip_to<flow>();
    rig.peer.send(transfer{});
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<disposition>);
    rig.peer.skip_to<detach>();
    rig.peer.reset();
}

TEST_F(StoppingReceiver, EndsWithItsConnectionAndSoDoesItsSuccessor)
{
    auto closing = in_background([&] { from.close(); });
    expect_stop();
    auto opening = in_background([&] { return rig.session.open_receiver("q"); });
    rig.peer.reset();
    EXPECT_FALSE(get(closing).code);
    EXPECT_TRUE(get(opening).code);
}

TEST_F(StoppingReceiver, LetsItsSessionEndWhenThePeerDetaches)
{
    auto ending = in_background([&] { rig.session.end(); });
    expect_stop();
    rig.peer.send(detach{.closed = true});
    rig.peer.skip_to<sluice::end>();
    rig.peer.send(sluice::end{});
    EXPECT_FALSE(get(ending).code);
}

struct PeerThatMishandlesAborted : testing::TestWithParam<char const*> {
    product_rig rig{GetParam()};
};
INSTANTIATE_TEST_SUITE_P(Brokers, PeerThatMishandlesAborted,
                         testing::Values("RabbitMQ", "ActiveMQ"));

TEST_P(PeerThatMishandlesAborted, GetsADetachAfterEarlierOutcomesAndThenTheLaterSends)
{
    auto const to = rig.sender();
    auto earlier = in_background([&] { return to.send("earlier"); });
    rig.peer.skip_to<transfer>();
    auto const stream = to.stream();
    stream.write_data(octets("part"));
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->more);
    auto later = in_background([&] { return to.send("later"); });
    stream.abort();
    EXPECT_EQ(get(in_background([&] { return stream.finish(); })).code,
              make_error_code(error::operation_aborted));
    rig.peer.skip_to<flow>();

    rig.peer.settle(0, 0);
    rig.renew_link(2);
    auto const resent = rig.peer.skip_to<transfer>();
    EXPECT_THAT(text_of(resent.payload), HasSubstr("later"));
    rig.peer.settle(resent->delivery_id->value(), resent->delivery_id->value());
    for (auto* const send : {&earlier, &later}) {
        auto const outcome = get(*send).value.value();
        EXPECT_TRUE(outcome.accepted());
        EXPECT_FALSE(outcome.possible_duplicate());
    }
    EXPECT_FALSE(to.error());
}

TEST_P(PeerThatMishandlesAborted, GetsADetachForASendThatTimesOutBetweenItsFrames)
{
    auto const to = rig.sender(1);
    rig.synchronise();
    rig.peer.grant(10, 0, 1);
    flow const one_frame{.incoming_window = 1, .outgoing_window = 2048, .echo = true};
    rig.peer.send(one_frame);
    rig.peer.skip_to<flow>();
    // On a stalled machine, a send can time out before its first frame. The echo then comes first.
    for (auto timeout = 50ms;; timeout *= 2) {
        auto large =
            in_background([&] { return to.send(std::string(2000, 'x'), {.timeout = timeout}); });
        ASSERT_EQ(get(large).code, make_error_code(error::timed_out));
        rig.peer.send(one_frame);
        if (rig.peer.next().descriptor() == descriptor_of<transfer>)
            break;
        ASSERT_LT(timeout, 10s);
    }
    rig.peer.grant(10, 1);
    rig.renew_link(1);

    auto next = in_background([&] { return to.send("next"); });
    EXPECT_EQ(rig.peer.skip_to<transfer>()->delivery_id, delivery_number{1});
    rig.peer.settle(1, 1);
    EXPECT_TRUE(get(next).value.value().accepted());
}

TEST_P(PeerThatMishandlesAborted, EndsTheSenderIfItLeavesTheDetachUnanswered)
{
    auto const to = rig.sender(2048, 1500ms);
    auto const notices = to.detached();
    {
        auto const dropped = to.stream();
        dropped.write_data(octets("part"));
        rig.peer.skip_to<transfer>();
    }
    rig.peer.skip_to<detach>();
    EXPECT_EQ(get(in_background([&] { return to.send("held"); })).code,
              make_error_code(error::timed_out));
    EXPECT_FALSE(notices.next(10s).value().comes_back);
}

TEST(PeerThatAnswersADrainEarly, IsAskedAgainAfterTheMessageThatItInterrupted)
{
    for (auto const* const product : {"ActiveMQ", "apache-activemq-artemis"}) {
        product_rig rig{product};
        client::receiver_options manual;
        manual.credit_window = 0;
        auto const from = rig.receiver(manual);
        auto const answer_drain = [&](std::uint32_t transfers_sent) {
            auto asked = rig.peer.skip_to<flow>();
            while (!asked->drain) asked = rig.peer.skip_to<flow>();
            if (transfers_sent == 1)
                rig.peer.deliver(0, octets("first "), false, {}, true);
            rig.peer.send(flow{.incoming_window = 2048,
                               .next_outgoing_id = transfer_id{transfers_sent},
                               .outgoing_window = 2048,
                               .handle = handle{0},
                               .delivery_count = *asked->delivery_count + *asked->link_credit,
                               .link_credit = 0u,
                               .drain = true});
        };
        from.add_credit(3);
        auto draining = in_background([&] { from.drain(); });
        answer_drain(1);
        while (rig.peer.skip_to<flow>()->drain) {}  // until the credit for the rest of the message
        rig.peer.send(transfer{}, 0, octets("second"));
        answer_drain(2);
        EXPECT_TRUE(get(draining).value);
        EXPECT_EQ(text_of(from.receive(10s).body()), "first second");
    }
}

TEST(PeerThatIgnoresADrain, IsAskedAgain)
{
    product_rig rig{"apache-activemq-artemis"};
    auto const from = rig.receiver();
    auto draining = in_background([&] { from.drain(); });
    for (int drains = 0; drains < 2;) drains += rig.peer.skip_to<flow>()->drain ? 1 : 0;
    rig.peer.send(flow{.incoming_window = 2048,
                       .outgoing_window = 2048,
                       .handle = handle{0},
                       .delivery_count = sequence_number{100},
                       .link_credit = 0u,
                       .drain = true});
    EXPECT_TRUE(get(draining).value);
}

/// It would reserve as many messages again, and keep them from other receivers after the drain.
TEST(PeerThatTakesARepeatedDrainForARenewal, IsAskedOnceEvenIfItAnswersLate)
{
    product_rig rig{"ActiveMQ"};
    auto const from = rig.receiver();
    auto draining = in_background([&] { from.drain(); });
    while (!rig.peer.skip_to<flow>()->drain) {}
    std::this_thread::sleep_for(800ms);
    rig.peer.send(flow{.incoming_window = 2048,
                       .outgoing_window = 2048,
                       .handle = handle{0},
                       .delivery_count = sequence_number{100},
                       .link_credit = 0u,
                       .drain = true});
    EXPECT_TRUE(get(draining).value);
    from.add_credit(7);
    auto const next = rig.peer.skip_to<flow>();
    EXPECT_FALSE(next->drain);
    EXPECT_EQ(next->link_credit, 7u);
}

TEST(PeerThatAnswersADrainAfterItsSessionEnded, KeepsItsConnection)
{
    for (auto const* const product : {"ActiveMQ", "apache-activemq-artemis"}) {
        product_rig rig{product};
        auto const from = rig.receiver();
        rig.peer.skip_to<flow>();
        flow const late{.delivery_count = sequence_number{100}, .link_credit = 0u, .drain = true};
        rig.peer.send(late, 65535);
        rig.peer.deliver(0, octets("next"));
        EXPECT_EQ(text_of(from.receive(10s).body()), "next") << product;
    }
}

TEST(PeerThatMishandlesLoweredCredit, HasItsMessageWithoutCreditDelivered)
{
    product_rig rig{"ActiveMQ"};
    client::receiver_options manual;
    manual.credit_window = 0;
    auto const from = rig.receiver(manual);
    rig.peer.deliver(0, octets("extra"));
    EXPECT_EQ(text_of(from.receive(10s).body()), "extra");
    EXPECT_EQ(rig.peer.skip_to<flow>()->delivery_count, sequence_number{1});
}

TEST(PeerThatDropsFramesAtAnEnd, GetsTheEndOnlyAfterItHasAnsweredEachDetach)
{
    product_rig rig{"RabbitMQ", {}, "3.10.8"};
    auto const from = rig.receiver();
    rig.peer.skip_to<flow>();
    auto ending = in_background([&] { rig.session.end(); });
    ASSERT_EQ(rig.peer.next().descriptor(), descriptor_of<detach>);
    rig.peer.send(flow{.incoming_window = 2048, .outgoing_window = 2048, .echo = true});
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<flow>);
    rig.peer.send(detach{});
    rig.peer.skip_to<end>();
    rig.peer.send(end{});
    EXPECT_TRUE(get(ending).value);
}

TEST(PeerThatDropsFramesAtAnEnd, NeedNotAnswerTheEndOnceNoLinkIsLeft)
{
    product_rig rig{"RabbitMQ", {}, "3.10.8"};
    auto const from = rig.receiver();
    auto ending = in_background([&] { rig.session.end(); });
    rig.peer.skip_to<detach>();
    rig.peer.send(detach{});
    rig.peer.skip_to<end>();
    EXPECT_TRUE(get(ending).value);
    EXPECT_EQ(rig.session.error()->code, error::closed_locally);
}

TEST(PeerThatDropsFramesAtAnEnd, NeedNotAnswerTheEndOfASessionWithASender)
{
    product_rig rig{"RabbitMQ", {}, "3.10.8"};
    auto const to = rig.sender();
    auto ending = in_background([&] { rig.session.end(); });
    rig.peer.skip_to<detach>();
    rig.peer.send(detach{.closed = true});
    rig.peer.skip_to<end>();
    EXPECT_TRUE(get(ending).value);
    EXPECT_EQ(to.error()->code, error::closed_locally);
}

TEST(PeerThatDropsFramesAtAnEnd, GetsTheCloseOnlyAfterItHasAnsweredEachDetach)
{
    for (std::string_view const pending : {"nothing", "detach", "end"}) {
        SCOPED_TRACE(pending);
        product_rig rig{"RabbitMQ", {}, "3.10.8"};
        auto const to = rig.sender();
        if (pending == "detach")
            to.async_close([](client::error_code) {});
        if (pending == "end")
            rig.session.async_end([](client::error_code) {});
        auto closing = rig.connection.async_close(asio::use_future);
        rig.peer.skip_to<detach>();
        rig.peer.send(flow{.incoming_window = 2048, .outgoing_window = 2048, .echo = true});
        ASSERT_EQ(rig.peer.next().descriptor(), descriptor_of<flow>);
        rig.peer.send(detach{.closed = true});
        rig.peer.skip_to<close>();
        rig.peer.send(close{});
        EXPECT_NO_THROW(get(closing));
    }
}

TEST(PeerThatRefusesEmptyTransfers, GetsAPayloadInTheLastTransferOfAStream)
{
    product_rig rig{"RabbitMQ", {}, "3.10.8"};
    auto const to = rig.sender();
    auto const stream = to.stream();
    stream.write_data(octets("part"));
    EXPECT_TRUE(rig.peer.skip_to<transfer>()->more);
    stream.async_finish([](client::error_code, client::outcome const&) {});
    auto const last = rig.peer.skip_to<transfer>();
    EXPECT_FALSE(last->more);
    EXPECT_EQ(text_of(last.payload), "t");
}

TEST(PeerThatDropsFramesAtAnEnd, FailsTheEndIfItDoesNotAnswerADetach)
{
    product_rig rig{"RabbitMQ", {.timeout = client::milliseconds{2'000}}, "3.10.8"};
    auto const from = rig.receiver();
    EXPECT_EQ(get(in_background([&] { rig.session.end(); })).code, error::timed_out);
}

TEST(PeerThatOverrunsTheWindow, HasItsMessageDelivered)
{
    product_rig rig{"qpid", {.incoming_window = 1}};
    auto const from = rig.receiver();
    rig.peer.skip_to<flow>();
    bytes frames = scripted_peer::encoded(
        transfer{.delivery_id = delivery_number{0}, .delivery_tag = bytes_view{}, .more = true}, 0,
        octets("a"));
    for (auto const more : {true, false})
        std::ranges::copy(scripted_peer::encoded(transfer{.more = more}, 0, octets("b")),
                          std::back_inserter(frames));
    rig.peer.send_octets(frames);
    EXPECT_EQ(text_of(from.receive(10s).body()), "abb");
}

TEST(PeerThatFailsOnMixedSettlement, GetsAFlowAtEachChange)
{
    product_rig rig{"Apache Qpid Broker-J Core"};
    auto const to = rig.sender();
    for (auto const settled : {false, true, true, false})
        to.async_send("x", {.settled = settled}, [](error_code, client::outcome const&) {});
    std::string wire;
    for (int i = 0; i < 6; ++i)
        wire += rig.peer.next().descriptor() == descriptor_of<flow> ? 'f' : 't';
    EXPECT_EQ(wire, "tfttft");
}

TEST(PeerThatResendsWithoutCredit, GetsNoReleaseForWhatArrivesDuringAStop)
{
    product_rig rig{"ActiveMQ"};
    auto const from = rig.receiver();
    auto const deliver = [&](std::uint32_t id) {
        auto const tag = std::to_string(id);
        rig.peer.send_octets(scripted_peer::encoded(
            transfer{.delivery_id = delivery_number{id}, .delivery_tag = octets(tag)}, 0,
            octets("a")));
    };
    rig.peer.skip_to<flow>();
    deliver(0);
    auto const running = from.receive(30s);
    auto stopping = in_background([&] { from.stop(); });
    while (rig.peer.skip_to<flow>()->link_credit != 0u) {}
    deliver(1);
    EXPECT_EQ(rig.peer.next().descriptor(), descriptor_of<flow>);  // the answer to an overrun
    running.accept();
    EXPECT_EQ(rig.peer.skip_to<disposition>()->first, delivery_number{0});
    rig.peer.skip_to<detach>();
    rig.peer.send(detach{.closed = true});
    EXPECT_FALSE(get(stopping).code);
}

TEST(PeerThatMayDropDurableMessages, GetsThemPresettledOnceItHasAcceptedOne)
{
    product_rig rig{"qpid"};
    auto const to = rig.sender();
    auto const goes_settled = [&](bool durable) {
        message m{"x"};
        m.header.durable = durable;
        EXPECT_EQ(to.send(m, {.settled = true}).kind(), client::outcome_kind::none);
        return rig.peer.skip_to<transfer>()->settled == true;
    };
    EXPECT_FALSE(goes_settled(true));
    EXPECT_TRUE(goes_settled(false));
    auto const state = encoded(delivery_state{accepted{}});
    rig.peer.send(disposition{.role = role::receiver, .settled = true, .state = {state}});
    rig.peer.grant(100, 2);
    ASSERT_TRUE(eventually([&] { return to.credit() > 10; }));
    EXPECT_TRUE(goes_settled(true));
    EXPECT_EQ(to.counters().presettled, 3u);
    EXPECT_EQ(to.counters().accepted, 0u);
}

TEST(PeerThatKeepsLinks, SeesTheReceiversCloseBeforeTheirSessionOrConnection)
{
    for (auto const whole_connection : {false, true}) {
        client_rig rig{{}, {.reconnect = client::reconnect_options{}}};
        auto const from = rig.receiver();
        rig.peer.skip_to<flow>();
        auto closing =
            in_background([&] { whole_connection ? rig.connection.close() : rig.session.end(); });
        EXPECT_TRUE(rig.peer.expect<detach>()->closed);
        rig.peer.expect<end>();
        rig.peer.send(detach{.closed = true});
        rig.peer.send(end{});
        if (whole_connection) {
            rig.peer.expect<close>();
            rig.peer.send(close{});
        }
        EXPECT_TRUE(get(closing).value);
        EXPECT_EQ(from.error()->code, make_error_code(error::closed_locally));
    }
}

TEST(PeerThatKeepsLinks, SeesTheCloseOfAReceiverWhoseCreditWasTakenBack)
{
    client_rig rig{{}, {.reconnect = client::reconnect_options{}}};
    auto const from = rig.receiver();
    rig.peer.skip_to<flow>();
    from.set_credit(0);
    rig.peer.skip_to<flow>();
    auto closing = in_background([&] { rig.session.end(); });
    EXPECT_TRUE(rig.peer.expect<detach>()->closed) << "a delivery may be on its way";
    rig.peer.expect<end>();
    rig.peer.send(detach{.closed = true});
    rig.peer.send(end{});
    EXPECT_TRUE(get(closing).value);
}

TEST(LinkState, CanBeReadAndEachChangeIsReportedOnce)
{
    product_rig rig{"RabbitMQ"};
    auto const from = rig.receiver();
    rig.peer.skip_to<flow>();
    auto const changes = from.link_state_changes();
    EXPECT_TRUE(from.link_state().empty());
    auto const state = [](bool active) { return value_map{{symbol{"rabbitmq:active"}, active}}; };
    for (auto const active : {false, false, true})
        rig.synchronise(0, {encoded(value{state(active)})});
    rig.synchronise();

    EXPECT_EQ(changes.next(10s).value().properties, state(false));
    EXPECT_EQ(changes.next(10s).value().properties, state(true));
    EXPECT_EQ(from.link_state(), state(true));
    rig.peer.send(detach{.closed = true});
    EXPECT_FALSE(changes.next(10s));
    EXPECT_TRUE(changes.closed());
}

/// RabbitMQ 4.3 after a quorum queue's consumer timeout: `released`, not settled.
TEST(WithdrawnDeliveries, AreSettledAndNotHandedOutAndThoseInUseBecomeStale)
{
    // One delivery is in use, and one each waits in the inbox, behind it and in the session.
    product_rig rig{"RabbitMQ", {.buffered_bytes_max = 1}};
    client::receiver_options options;
    options.credit_window = 100;
    options.inbox_max = 1;
    auto const from = rig.receiver(options);
    rig.peer.skip_to<flow>();
    for (std::uint32_t id = 0; id < 4; ++id) rig.peer.deliver(id, data_message("old"));
    auto const in_use = from.receive(10s);
    rig.synchronise(4);

    auto const taken_back = encoded(delivery_state{released{}});
    rig.peer.send(disposition{.role = role::sender,
                              .first = delivery_number{0},
                              .last = delivery_number{3},
                              .state = {taken_back}});
    for (std::uint32_t settled = 0; settled < 4;) {
        auto const answer = rig.peer.skip_to<disposition>();
        EXPECT_TRUE(answer->settled);
        settled += answer->last.value_or(answer->first).value() - answer->first.value() + 1;
    }
    EXPECT_TRUE(in_use.stale());
    EXPECT_EQ(in_use.try_accept(), make_error_code(error::stale_delivery));
    EXPECT_THAT(rig.log.wait_for("took back"), HasSubstr("1 of them in use"));
    rig.peer.deliver(4, data_message("new"));
    EXPECT_EQ(from.receive(10s).id(), delivery_number{4});
}

/// The queue serves the link again only after that.
TEST(WithdrawnDeliveries, AreFollowedByAFlowAlthoughTheLinkHasCredit)
{
    product_rig rig{"RabbitMQ"};
    auto const from = rig.receiver({.credit_window = 100});
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, data_message("old"));
    auto const in_use = from.receive(10s);
    auto const taken_back = encoded(delivery_state{released{}});
    rig.peer.send(disposition{.role = role::sender, .state = {taken_back}});
    rig.peer.expect<disposition>();
    EXPECT_GE(rig.peer.expect<flow>()->link_credit, 99U);
}

TEST(WithdrawnDeliveries, CostNoManualCredit)
{
    product_rig rig{"RabbitMQ"};
    client::receiver_options manual;
    manual.credit_window = 0;
    auto const from = rig.receiver(manual);
    from.add_credit(1);
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, data_message("old"));
    rig.synchronise(1);
    auto const taken_back = encoded(delivery_state{released{}});
    rig.peer.send(disposition{.role = role::sender, .state = {taken_back}});
    EXPECT_EQ(rig.peer.skip_to<flow>()->link_credit, 1u);
    EXPECT_FALSE(from.try_receive());
}

TEST(StreamsFromRabbitMq3, KeepTheWholeWindowSoThatNoTransferWaitsBehindADetach)
{
    product_rig rig{"RabbitMQ", {}, "3.10.8"};
    client::receiver_options streamed;
    streamed.streamed = true;
    streamed.stream_buffer_max = 16U << 20;
    auto const receiver = rig.receiver(streamed);
    rig.peer.skip_to<flow>();
    std::uint32_t const window = 2048;  // the default
    bytes const part(4096);
    for (std::uint32_t i = 0; i < window; ++i) rig.peer.deliver(0, part, false, {}, true);
    EXPECT_EQ(rig.peer.skip_to<flow>()->incoming_window, window);
}

}  // namespace
}  // namespace sluice::test::broker_mistakes_test
