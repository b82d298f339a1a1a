// Mistakes in flow control that real brokers make cost no message and no session.
#include "support/engine_peer.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace sluice::test::flow_mistakes_test {
namespace {

using testing::HasSubstr;
using testing::Not;

/// Sends `frames` frames of 200 bytes without looking at the window.
void deliver(engine_peer& peer, std::uint32_t id, int frames, bool finished = true)
{
    std::string const part(200, 'x');
    for (int i = 1; i <= frames; ++i) {
        auto const more = i < frames || !finished;
        peer.send(i == 1 ? engine_peer::first_frame(id, more) : transfer{.more = more}, part);
    }
}

TEST(WindowOverrun, LetsADeliveryFinish)
{
    engine_peer peer;
    peer.open_session({.incoming_window = 3});
    peer.open_receiver(link_named("R", 10));
    deliver(peer, 0, 9);
    ASSERT_EQ(peer.deliveries.size(), 1u);
    EXPECT_EQ(peer.deliveries[0]->body().size(), 1800u);
    EXPECT_EQ(peer.frames().back().as<flow>().incoming_window, 3u);
}

TEST(WindowOverrun, KeepsTheWindowShutUntilTheDeliveryIsRead)
{
    engine_peer peer;
    auto& session = peer.open_session({.incoming_window = 3, .buffered_bytes_max = 1});
    auto& link = peer.open_receiver(link_named("R", 10));
    deliver(peer, 0, 1);
    deliver(peer, 1, 9);
    EXPECT_EQ(session.waiting_frames(), 9u);
    link.request_flow();
    EXPECT_EQ(peer.frames().back().as<flow>().incoming_window, 0u);

    EXPECT_FALSE(link.settle(*peer.deliveries.at(0)));
    peer.events();
    EXPECT_EQ(peer.deliveries.at(1)->body().size(), 1800u);
    EXPECT_EQ(peer.frames().back().as<flow>().incoming_window, 3u);
}

TEST(WindowOverrun, BeyondTheLargestMessageCostsOnlyItsLink)
{
    engine_peer peer;
    auto& session = peer.open_session({.incoming_window = 3, .buffered_bytes_max = 1});
    auto options = link_named("R", 10);
    options.max_message_size = 1000;
    peer.open_receiver(options);
    deliver(peer, 0, 1);
    deliver(peer, 1, 100, false);
    EXPECT_THAT(peer.wire(), HasSubstr("detach(h0 closed amqp:link:message-size-exceeded)"));
    EXPECT_EQ(session.waiting_frames(), 0u);
    EXPECT_EQ(session.state(), e::session_state::mapped);
}

TEST(WindowOverrun, OfAStreamedDeliveryWithoutASizeLimitIsBoundedToo)
{
    engine_peer peer;
    auto& session = peer.open_session({.incoming_window = 1});
    auto options = link_named("R", 10);
    options.streamed = true;
    auto& link = peer.open_receiver(options);
    peer.send(engine_peer::first_frame(0, true));
    auto const part = frame_of(transfer{.more = true}, std::string(60'000, 'x'));
    for (int i = 0; i < 2'300 && !link.over(); ++i) peer.send_octets(part);
    EXPECT_THAT(link.error().description, HasSubstr("134217728 bytes beyond the session window"));
    EXPECT_EQ(session.state(), e::session_state::mapped);
}

TEST(WindowOverrun, EndsAStrictSession)
{
    engine_peer peer;
    peer.open_session({.incoming_window = 3, .policy = e::flow_policy::strict});
    peer.open_receiver(link_named("R", 10));
    deliver(peer, 0, 4);
    EXPECT_EQ(peer.wire(), "end(amqp:session:window-violation)");
}

TEST(WindowOverrun, EndsTheSessionOfAListener)
{
    engine_peer peer{{.listener = true}};
    peer.open_session({.incoming_window = 3});
    auto const source = some_source();
    peer.send(attach{.name = "R",
                     .role = role::sender,
                     .source = {source},
                     .initial_delivery_count = sequence_number{0}});
    EXPECT_FALSE(peer.link->attach(link_named("R", 10)));
    peer.forget_so_far();
    deliver(peer, 0, 4);
    EXPECT_EQ(peer.wire(), "end(amqp:session:window-violation)");
}

TEST(AbortByDetach, WritesNoAbortedFrameEvenWhenTheDetachOvertakes)
{
    engine_peer peer{{.outgoing_frame_max = 512}};
    peer.open_session();
    auto options = link_named("S");
    options.aborts_by_detach = true;
    auto& link = peer.open_sender(options);
    peer.grant(10, link);
    bytes const body(2000);
    ASSERT_TRUE(link.send(e::payload{body}));
    EXPECT_THAT(peer.wire_once(600), HasSubstr("transfer"));
    EXPECT_FALSE(link.detach(true, {}, true));
    auto const wire = peer.wire();
    EXPECT_THAT(wire, HasSubstr("detach"));
    EXPECT_THAT(wire, Not(HasSubstr("transfer")));
}

struct WithReceiver : testing::Test {
    explicit WithReceiver(bool repeats_drain = false, e::session_options const& session = {})
    {
        peer.open_session(session);
        auto options = link_named("R");
        options.repeats_drain = repeats_drain;
        link = &peer.open_receiver(options);
    }
    void set_credit(std::uint32_t credit)
    {
        link->set_credit(credit);
        peer.forget_so_far();
    }
    void drain(std::uint32_t credit)
    {
        link->set_credit(credit);
        link->drain();
        peer.forget_so_far();
    }
    /// @returns whether the drain has ended
    bool answer(std::uint32_t delivery_count)
    {
        peer.grant(0, *link, delivery_count, true);
        return drained();
    }
    bool drained() { return peer.events().find("drained") != std::string::npos; }
    std::string last_flow()
    {
        auto const frames = peer.frames();
        if (frames.empty())
            return "none";
        auto const f = frames.back().as<flow>();
        return std::to_string(f.delivery_count.value().value()) + "+"
               + std::to_string(f.link_credit.value()) + (f.drain ? " drain" : "");
    }

    engine_peer peer;
    e::receiver* link = nullptr;
};

struct EarlyDrainAnswer : WithReceiver {
    EarlyDrainAnswer() : WithReceiver{true} {}
};

TEST_F(EarlyDrainAnswer, InTheMiddleOfADeliveryIsFollowedByCreditAndAnotherDrain)
{
    drain(3);
    deliver(peer, 0, 1, false);
    EXPECT_FALSE(answer(3));
    EXPECT_EQ(last_flow(), "3+3") << "two more deliveries, and the rest of the first";
    peer.send(transfer{}, "end");
    EXPECT_FALSE(drained());
    EXPECT_EQ(last_flow(), "3+3 drain");
    EXPECT_TRUE(answer(6));
    link->set_credit(1);
    EXPECT_EQ(last_flow(), "6+1");
}

TEST_F(EarlyDrainAnswer, NeedsNoRepetitionOnceTheCreditIsUsed)
{
    drain(2);
    deliver(peer, 0, 1, false);
    EXPECT_FALSE(answer(2));
    EXPECT_EQ(last_flow(), "2+2");
    peer.send(transfer{}, "end");
    deliver(peer, 1, 1);
    EXPECT_TRUE(drained());
    link->set_credit(1);
    EXPECT_EQ(last_flow(), "3+2") << "the peer has counted the first delivery twice";
}

TEST_F(EarlyDrainAnswer, InTheMiddleOfTheLastDeliveryIsFollowedByNoOtherDrain)
{
    drain(1);
    deliver(peer, 0, 1, false);
    EXPECT_FALSE(answer(1));
    EXPECT_EQ(last_flow(), "1+1");
    peer.send(transfer{}, "end");
    EXPECT_TRUE(drained());
    EXPECT_EQ(last_flow(), "none");
}

TEST_F(EarlyDrainAnswer, EndsTheDrainIfNoMoreDeliveriesAreWanted)
{
    drain(3);
    deliver(peer, 0, 1);
    set_credit(0);
    EXPECT_TRUE(answer(3));
    EXPECT_EQ(last_flow(), "none");
}

TEST_F(EarlyDrainAnswer, BetweenDeliveriesIsRepeatedUntilNoneComes)
{
    drain(5);
    deliver(peer, 0, 1);
    EXPECT_FALSE(answer(5));
    EXPECT_EQ(last_flow(), "5+4 drain");
    EXPECT_TRUE(answer(9));
    EXPECT_EQ(last_flow(), "none");
}

TEST_F(EarlyDrainAnswer, ToADrainThatWasGivenUpStillLetsTheDeliveryFinish)
{
    drain(3);
    deliver(peer, 0, 1, false);
    link->stop_drain();
    EXPECT_FALSE(answer(3));
    EXPECT_EQ(last_flow(), "3+1");
}

TEST_F(EarlyDrainAnswer, IsNotAwaitedOnceCreditThatWasTakenBackIsUsedToo)
{
    set_credit(3);
    link->set_credit(1);
    link->drain();
    EXPECT_EQ(last_flow(), "0+3 drain");
    for (std::uint32_t id = 0; id < 3; ++id) {
        EXPECT_FALSE(drained());
        deliver(peer, id, 1);
    }
    EXPECT_TRUE(drained());
}

TEST_F(EarlyDrainAnswer, ThatIsMissingIsAskedForAgainBetweenDeliveries)
{
    drain(3);
    link->repeat_drain();
    EXPECT_EQ(last_flow(), "0+3 drain");
    deliver(peer, 0, 1, false);
    link->repeat_drain();
    EXPECT_EQ(last_flow(), "none");
}

TEST(RepeatedDrain, IsNotWrittenWhileOnlyUnreadDeliveriesKeepItFromEnding)
{
    engine_peer peer;
    auto& session = peer.open_session({.buffered_bytes_max = 1});
    auto options = link_named("R", 2);
    options.repeats_drain = true;
    options.streamed = true;
    auto& link = peer.open_receiver(options);
    link.drain();
    peer.forget_so_far();
    deliver(peer, 0, 1);
    deliver(peer, 1, 1);
    ASSERT_EQ(session.waiting_frames(), 1u);
    EXPECT_THAT(peer.events(), Not(HasSubstr("drained")));
    link.repeat_drain();
    EXPECT_EQ(peer.wire(), "");
}

using DrainOfLoweredCredit = WithReceiver;

TEST_F(DrainOfLoweredCredit, IsRepeatedOnlyWhenItsOwnCreditIsUsed)
{
    set_credit(4);
    drain(1);
    link->repeat_drain();
    EXPECT_EQ(last_flow(), "none");
    deliver(peer, 0, 1);
    EXPECT_FALSE(drained());
    link->repeat_drain();
    EXPECT_EQ(last_flow(), "1+3 drain");
    EXPECT_TRUE(answer(4));
}

TEST_F(DrainOfLoweredCredit, IsRepeatedAfterAnAnswerBeyondItsLimit)
{
    set_credit(4);
    drain(1);
    deliver(peer, 0, 1);
    deliver(peer, 1, 1);
    EXPECT_FALSE(answer(2));
    EXPECT_EQ(last_flow(), "2+2 drain");
    EXPECT_TRUE(answer(4));
}

using CreditOverrun = WithReceiver;

TEST_F(CreditOverrun, IsStoppedByAFlowWithTheCurrentCount)
{
    link->expect_overruns();
    set_credit(2);
    set_credit(0);
    deliver(peer, 0, 1, false);
    EXPECT_EQ(last_flow(), "1+0") << "this also lets the peer finish the delivery";
}

TEST_F(CreditOverrun, IsTakenUpToALimitAfterEachGrant)
{
    link->expect_overruns();
    std::uint32_t id = 0;
    for (int grant = 0; grant < 2; ++grant) {
        set_credit(1);
        for (std::uint32_t i = 0; i <= e::receiver::overruns_max; ++i) {
            deliver(peer, id++, 1);
            peer.forget_so_far();
        }
    }
    EXPECT_EQ(link->held(), id);
    deliver(peer, id, 1);
    EXPECT_THAT(peer.wire(), HasSubstr("transfer-limit-exceeded"));
}

struct StrictCreditOverrun : WithReceiver {
    StrictCreditOverrun() : WithReceiver{false, {.policy = e::flow_policy::strict}} {}
};

TEST_F(StrictCreditOverrun, EndsTheLink)
{
    link->expect_overruns();
    deliver(peer, 0, 1);
    EXPECT_THAT(peer.wire(), HasSubstr("transfer-limit-exceeded"));
}

TEST(SeparateSessionFlows, AloneExtendTheWindow)
{
    engine_peer peer;
    auto& session = peer.open_session({.incoming_window = 4});
    auto& link = peer.open_receiver(link_named("R", 10));
    session.separate_session_flows();
    deliver(peer, 0, 1);
    link.request_flow();
    EXPECT_EQ(peer.frames().back().as<flow>().incoming_window, 3u);

    link.request_flow();
    session.request_flow();
    auto const frames = peer.frames();
    ASSERT_EQ(frames.size(), 2u);
    EXPECT_EQ(frames[0].as<flow>().incoming_window, 3u);
    EXPECT_FALSE(frames[1].as<flow>().handle);
    EXPECT_EQ(frames[1].as<flow>().incoming_window, 4u);
}

}  // namespace
}  // namespace sluice::test::flow_mistakes_test
