// What a sender says about its deliveries and its settle mode, and what its receiver makes of it.
// [2.6.12, 2.7.3]
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::sender_states_test {
namespace {

e::receiver& reporting_receiver(engine_peer& peer, e::session_options session = {})
{
    peer.open_session(std::move(session));
    auto options = link_named("R", 10);
    options.streamed = true;
    options.reports_sender_state = true;
    return peer.open_receiver(std::move(options));
}

TEST(SenderStates, WithdrawADeliveryOnlyIfTheyReleaseOneThatItsUserStillHas)
{
    engine_peer peer;
    auto& r = reporting_receiver(peer);
    auto const takes_back = encoded(released{});
    peer.send(engine_peer::first_frame(0), "a");
    peer.send(engine_peer::first_frame(1, true), "b");
    ASSERT_FALSE(r.settle(*peer.deliveries.at(1)));
    peer.forget_so_far();
    peer.send(disposition{.state = {encoded_accepted}});
    peer.send(disposition{.first = delivery_number{1}, .state = {takes_back}});
    EXPECT_EQ(peer.events(), "");
    peer.send(disposition{.state = {takes_back}});
    EXPECT_EQ(peer.events(), "delivery_withdrawn(R 0)");
}

TEST(SenderStates, OfADeliveryThatWaitsDoNotUndoItsSettlement)
{
    engine_peer peer;
    auto& r = reporting_receiver(peer, {.buffered_bytes_max = 1});
    peer.send(engine_peer::first_frame(0), "a");
    peer.send(engine_peer::first_frame(1), "b");
    peer.send(disposition{.first = delivery_number{1}, .settled = true});
    peer.send(disposition{.first = delivery_number{1}});
    peer.forget_so_far();
    ASSERT_FALSE(r.settle(*peer.deliveries.at(0)));
    EXPECT_EQ(peer.events(), "delivery(R 1 settled 'b') delivery_settled(R 1)");
}

TEST(SenderStates, IncludeASettleModeThatItsReceiverCannotChange)
{
    using enum sender_settle_mode;
    for (auto const own : {unsettled, mixed}) {
        engine_peer peer;
        auto options = link_named("S");
        options.snd_settle_mode = own;
        auto* const l = *peer.open_session().attach_sender(std::move(options));
        peer.forget_so_far();
        auto const target = some_target();
        peer.send(attach{
            .name = "S", .role = role::receiver, .snd_settle_mode = settled, .target = {target}});
        peer.grant(1, *l);
        ASSERT_TRUE(l->send({}));
        EXPECT_EQ(peer.wire(), "transfer(h0 id=0)");
    }
}

TEST(SenderStates, InAFlowThatMiscountsReplaceANarrowWindowWithTheWholeOne)
{
    engine_peer peer;
    peer.open_session({.incoming_window = 1000, .line_window_bytes = 1});
    ++peer.next_outgoing_id;
    peer.window(10);
    EXPECT_EQ(peer.wire(), "flow(nii=1 iw=999 noi=0)");
}

TEST(SenderStates, InAnAttachDoNotAnswerOurSenderOfTheSameName)
{
    engine_peer peer;
    auto* const ours = *peer.open_session().attach_sender(link_named("L"));
    peer.forget_so_far();
    auto const source = some_source();
    peer.send(
        attach{.name = "L", .source = {source}, .initial_delivery_count = sequence_number{0}});
    EXPECT_EQ(peer.events(), "link_requested(L)");
    EXPECT_EQ(ours->state(), e::link_state::attach_sent);
}

TEST(SenderStates, ThatInterruptedADrainDoNotHoldUpTheNextDrain)
{
    e::detail::link_credit credit;
    credit.on_attached(sequence_number{0});
    credit.set(5);
    credit.drain({.answers_early = true});
    credit.write();
    credit.on_delivery();
    credit.on_flow({sequence_number{5}, 0u, true}, {.answers_early = true, .mid_delivery = true});
    EXPECT_FALSE(credit.write().drain);
    credit.stop_drain();
    credit.drain({.answers_early = true});
    EXPECT_TRUE(credit.write().drain);
}

}  // namespace
}  // namespace sluice::test::sender_states_test
