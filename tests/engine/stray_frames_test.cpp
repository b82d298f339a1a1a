// Frames that no delivery takes: they crossed an ending, are damaged, or name nothing.
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

#include <set>

namespace sluice::test::stray_frames_test {
namespace {

e::connection_options reporting() { return {.writes_between = true, .report_strays = true}; }

/// Sends a frame of about 9,000 bytes in two reads, and calls `between` after the first.
void send_in_pieces(
    engine_peer& peer, bytes const& frame, std::function<void()> const& between = [] {})
{
    peer.send_octets(bytes_view{frame}.first(2000));
    between();
    peer.send_octets(bytes_view{frame}.subspan(2000));
}

bytes large_transfer(std::uint16_t channel = 0)
{
    return frame_of(engine_peer::first_frame(0), std::string(9000, 'x'), channel);
}

// The owner has to fail the transaction, because its message is lost.
TEST(StrayFrames, OfATransactionAreReportedIfTheyCrossADetach)
{
    auto const id = octets_of("txn");
    auto const state = encoded(transactional_state{.txn_id = id});
    auto t = engine_peer::first_frame(0);
    t.state = {state};
    for (auto const is_written : {false, true}) {
        engine_peer peer{reporting()};
        peer.open_session();
        ASSERT_FALSE(peer.open_receiver(link_named("R", 10)).detach());
        if (is_written)
            peer.forget_so_far();
        peer.send(t, "x");
        auto const stray = peer.engine.take_stray();
        ASSERT_TRUE(stray);
        EXPECT_EQ(stray->role, role::sender);
        EXPECT_EQ(stray->state, state);
        EXPECT_EQ(peer.events(), "");
    }
    engine_peer peer{reporting()};
    peer.open_session();
    peer.open_receiver(link_named("R", 10));
    peer.send(t, "x");
    EXPECT_FALSE(peer.engine.take_stray());
}

TEST(StrayFrames, IncludeADispositionThatCoversMoreThanWasSent)
{
    engine_peer peer{reporting()};
    peer.open_session();
    auto& l = peer.open_sender();
    peer.grant(2, l);
    for (auto i = 0; i < 2; ++i) ASSERT_TRUE(l.send({}));
    peer.forget_so_far();
    disposition d{.role = role::receiver, .settled = true, .state = {encoded_accepted}};
    peer.send(d);
    EXPECT_FALSE(peer.engine.take_stray());
    d.first = delivery_number{1};
    d.last = delivery_number{2};
    peer.send(d);
    auto const stray = peer.engine.take_stray();
    ASSERT_TRUE(stray);
    EXPECT_EQ(stray->first, d.first);
    EXPECT_EQ(stray->last, d.last);
    EXPECT_TRUE(stray->settled);
    EXPECT_EQ(peer.events(), "outcome(S 0 accepted settled) outcome(S 1 accepted settled)");
}

TEST(StrayFrames, ThatAreLargeAndNameNoSessionCloseTheConnection)
{
    engine_peer peer;
    peer.open_session();
    send_in_pieces(peer, large_transfer(3));
    EXPECT_EQ(peer.wire(), "close(amqp:illegal-state)");
}

TEST(StrayFrames, ThatAreLargeAndNameNoLinkEndTheSession)
{
    engine_peer peer;
    peer.open_session();
    send_in_pieces(peer, large_transfer());
    EXPECT_EQ(peer.wire(), "end(amqp:session:unattached-handle)");
}

TEST(StrayFrames, ThatAreLargeAndDamagedCloseTheConnection)
{
    engine_peer peer;
    peer.open_session();
    peer.open_receiver(link_named("R", 10));
    auto frame = large_transfer();
    frame[frame_header_size + 3] = std::byte{0xa1};  // a string in place of the list of fields
    send_in_pieces(peer, frame);
    EXPECT_EQ(peer.wire(), "close(amqp:decode-error)");
}

TEST(StrayFrames, ThatAreLargeAreDroppedIfTheirSessionEndsWhileTheyArrive)
{
    engine_peer peer;
    auto& s = peer.open_session();
    peer.open_receiver(link_named("R", 10));
    send_in_pieces(peer, large_transfer(), [&] {
        ASSERT_FALSE(s.end({.condition = "no"}));
        EXPECT_EQ(peer.wire(), "end(no)");
    });
    peer.send(end{});
    EXPECT_EQ(peer.events(), "session_ended(no)");
}

TEST(StrayFrames, ThatAreLargeAreDroppedIfTheConnectionFailsWhileTheyArrive)
{
    engine_peer peer{{.idle_timeout_ms = 100}};
    peer.open_session();
    peer.open_receiver(link_named("R", 10));
    send_in_pieces(peer, large_transfer(),
                   [&] { peer.engine.tick(peer.now += e::time_point{100}); });
    send_in_pieces(peer, large_transfer());
    EXPECT_TRUE(peer.deliveries.empty());
    EXPECT_EQ(peer.wire(), "close(amqp:resource-limit-exceeded)");
}

TEST(StrayFrames, ThatExceedTheFrameSizeAreRefusedEvenIfTheyArriveWhole)
{
    engine_peer peer{{.max_frame_size = 1000}};
    peer.open_session();
    peer.open_receiver(link_named("R", 10));
    peer.send_octets(large_transfer());
    EXPECT_EQ(peer.wire(), "close(amqp:connection:framing-error)");
}

TEST(StrayFrames, OnALinkThatIsDetachingStillHaveToKeepToTheWindow)
{
    engine_peer peer;
    peer.open_session({.incoming_window = 1});
    ASSERT_FALSE(peer.open_receiver(link_named("R", 10)).detach());
    peer.send(engine_peer::first_frame(0), "x");
    peer.send(engine_peer::first_frame(1), "x");
    EXPECT_EQ(peer.wire(), "end(amqp:session:window-violation)");
}

TEST(StrayFrames, WithATagOfMoreThan32BytesCloseTheConnection)
{
    engine_peer peer;
    peer.open_session();
    peer.open_receiver(link_named("R", 10));
    peer.send_hex("00000033 02000000 005314 c02603 43 43 a021" + std::string(66, '7'));
    EXPECT_EQ(peer.wire(), "close(amqp:decode-error)");
}

TEST(StrayFrames, ThatAreADamagedEndCloseTheConnection)
{
    engine_peer peer;
    peer.open_session();
    peer.send_hex("0000000f 02000000 005317 c00201 41");
    EXPECT_EQ(peer.wire(), "close(amqp:decode-error)");
}

TEST(StrayFrames, ThatAbortADeliveryOfALinkThatIsThenForgottenLeakNothing)
{
    engine_peer peer;
    auto& s = peer.open_session();
    std::set<void const*> deliveries;
    for (auto id = 0u; id < 20; ++id) {
        auto& r = peer.open_receiver(link_named("R", 10));
        peer.send(engine_peer::first_frame(id, true), "x");
        r.for_each_delivery([&](auto& d) { deliveries.insert(&d); });
        peer.engine.receive(frame_of(transfer{.aborted = true}), peer.now);
        peer.engine.receive(frame_of(detach{}), peer.now);
        s.forget(r);
        EXPECT_EQ(peer.events(), "");
        peer.forget_so_far();
    }
    // Under AddressSanitizer the pool reuses nothing, and the sanitizer reports a leak.
    EXPECT_TRUE(deliveries.size() == 1 || e::detail::pool_uses_plain_heap) << deliveries.size();
}

TEST(OutcomeKind, OfADeclareOrAnExtensionIsRecognised)
{
    EXPECT_EQ(e::kind_of({encoded(declared{})}), e::outcome_kind::declared);
    EXPECT_EQ(e::kind_of({octets_of_hex("005399 45")}), e::outcome_kind::unknown);
}

}  // namespace
}  // namespace sluice::test::stray_frames_test
