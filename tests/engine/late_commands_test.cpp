// Commands for something that has ended, or has had its answer, fail and write nothing.
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::late_commands_test {
namespace {

amqp_error because(std::string condition) { return {.condition = std::move(condition)}; }

attach their_sender()
{
    return {.name = "L", .role = role::sender, .initial_delivery_count = sequence_number{0}};
}

e::receiver& receiver_in_mode_second(engine_peer& peer)
{
    peer.open_session();
    auto options = link_named("R", 10);
    options.rcv_settle_mode = receiver_settle_mode::second;
    options.streamed = true;
    return peer.open_receiver(std::move(options),
                              {.rcv_settle_mode = receiver_settle_mode::second});
}

TEST(LateCommands, OfAConnectionFailOnceItsTransportIsGone)
{
    engine_peer peer;
    peer.engine.transport_closed();
    EXPECT_EQ(peer.engine.open(), error::invalid_state);
    EXPECT_EQ(peer.engine.close(), error::invalid_state);
    EXPECT_EQ(peer.engine.begin().error(), error::connection_not_open);
    EXPECT_EQ(peer.wire(), "");
}

TEST(LateCommands, ThatEndSomethingAgainKeepTheFirstError)
{
    engine_peer peer;
    auto& s = peer.open_session();
    auto& l = peer.open_sender();
    ASSERT_FALSE(l.detach(true, because("first")));
    EXPECT_FALSE(l.detach(true, because("second")));
    EXPECT_EQ(peer.wire(), "detach(h0 closed first)");
    ASSERT_FALSE(s.end(because("first")));
    EXPECT_FALSE(s.end(because("second")));
    EXPECT_EQ(peer.wire(), "end(first)");
    ASSERT_FALSE(peer.engine.close(because("first")));
    EXPECT_FALSE(peer.engine.close(because("second")));
    EXPECT_EQ(peer.wire(), "close(first)");
}

TEST(LateCommands, AttachNoLinkToASessionThatIsEnding)
{
    engine_peer peer;
    auto& s = peer.open_session();
    ASSERT_FALSE(s.end());
    EXPECT_EQ(s.attach_sender(link_named("S")).error(), error::session_not_open);
    EXPECT_EQ(peer.wire(), "end()");
}

TEST(LateCommands, AnswerThePeersAttachOnlyOnce)
{
    engine_peer peer{{.listener = true}};
    peer.open_session();
    peer.send(their_sender());
    ASSERT_FALSE(peer.link->attach(link_named("L")));
    EXPECT_EQ(peer.link->refuse(because("late")), error::invalid_state);
    peer.send(detach{.closed = true});
    EXPECT_EQ(peer.link->detach(false, because("late")), error::invalid_state);
    EXPECT_EQ(peer.wire(), "attach(L h0 receiver) detach(h0 closed)");
}

TEST(LateCommands, RefuseThePeersCloseUntilItsAnswerIsWritten)
{
    engine_peer peer{{.listener = true}};
    peer.open_session();
    peer.send(their_sender());
    ASSERT_FALSE(peer.link->attach(link_named("L")));
    peer.forget_so_far();
    peer.send(detach{.closed = true});
    EXPECT_FALSE(peer.link->refuse(because("busy")));
    EXPECT_EQ(peer.link->refuse(because("late")), error::invalid_state);
    EXPECT_NE(peer.wire().find("busy"), std::string::npos);
    EXPECT_EQ(peer.link->refuse(because("late")), error::invalid_state);
}

TEST(LateCommands, CannotSettleASendThatHasEndedWithItsLink)
{
    engine_peer peer;
    peer.open_session();
    auto& l = peer.open_sender();
    peer.grant(1, l);
    auto* const d = *l.send({});
    peer.forget_so_far();
    peer.send(detach{});
    EXPECT_EQ(l.settle(*d), error::already_settled);
    EXPECT_EQ(peer.wire(), "detach(h0)");
}

TEST(LateCommands, CannotUpdateADeliveryThatIsSettledOrHasLostItsLink)
{
    engine_peer peer;
    auto& r = receiver_in_mode_second(peer);
    auto presettled = engine_peer::first_frame(0);
    presettled.settled = true;
    peer.send(presettled, "a");
    peer.send(engine_peer::first_frame(1), "b");
    peer.send(engine_peer::first_frame(2, true), "c");
    peer.send(detach{});
    peer.forget_so_far();
    ASSERT_EQ(peer.deliveries.size(), 3u);
    for (auto* const d : peer.deliveries) {
        EXPECT_FALSE(e::receiver::outlasts_settle(*d));
        EXPECT_EQ(r.update(*d, {encoded_accepted}), error::already_settled);
    }
    EXPECT_EQ(peer.wire(), "");
}

TEST(LateCommands, CannotStateASecondOutcomeInModeSecond)
{
    engine_peer peer;
    auto& r = receiver_in_mode_second(peer);
    peer.send(engine_peer::first_frame(0), "a");
    ASSERT_FALSE(r.settle(*peer.deliveries[0]));
    auto const other = encoded(released{});
    EXPECT_EQ(r.settle(*peer.deliveries[0], {other}), error::already_settled);
    EXPECT_EQ(peer.wire(), "disposition(receiver 0 accepted)");
}

// Without an outcome, its sender has nothing to confirm. [2.6.12]
TEST(LateCommands, AreNotAwaitedForADeliveryThatIsSettledWithoutAnOutcome)
{
    engine_peer peer;
    auto& r = receiver_in_mode_second(peer);
    peer.send(engine_peer::first_frame(0), "a");
    EXPECT_FALSE(e::receiver::outlasts_settle(*peer.deliveries[0], {}));
    ASSERT_FALSE(r.settle(*peer.deliveries[0], {}));
    EXPECT_EQ(peer.wire(), "disposition(receiver 0 settled)");
    EXPECT_EQ(r.held(), 0u);
}

}  // namespace
}  // namespace sluice::test::late_commands_test
