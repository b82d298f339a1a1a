// The session window beside a peer that queues frames ahead of its answers, and drains that need
// it.
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::line_window_test {
namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t frame_size = 1'000;
constexpr std::uint32_t spare = 11;  // frames for the minimum

/// The peer restarts only the link whose flow extends the window. Its ids wrap.
struct LineWindow : testing::Test {
    /// The window of each flow since the last call, with its handle if it has one.
    std::string flows()
    {
        std::string text;
        for (auto const& frame : peer.frames())
            if (auto const f = frame.text().starts_with("flow") ? frame.as<flow>() : flow{};
                f.next_incoming_id)
                text += (f.handle ? "link " + std::to_string(f.handle->value) : "session") + ": "
                        + std::to_string(f.incoming_window) + (f.drain ? " drain; " : "; ");
        return text;
    }
    void open(e::session_options options = {.line_window_bytes = std::size_t{10} * frame_size},
              bool is_streamed = false)
    {
        peer.open_session(std::move(options),
                          {.next_outgoing_id = transfer_id{0xffff'fff0}, .incoming_window = 1});
        peer.session->separate_session_flows();
        auto draining = link_named("A");
        draining.drain_needs_window = true;
        draining.streamed = is_streamed;
        first = &peer.open_receiver(std::move(draining));
        auto other = link_named("B");
        other.drain_needs_window = true;
        second = &peer.open_receiver(std::move(other));
    }
    void deliver(e::receiver const& to, unsigned messages, unsigned frames = 1,
                 std::size_t size = 1)
    {
        for (; messages > 0; --messages)
            for (unsigned i = 0; i < frames; ++i) {
                auto t = i == 0 ? engine_peer::first_frame(next_id++, false) : transfer{};
                t.handle = to.local_handle();
                t.more = i + 1 < frames;
                peer.send(t, std::string(frames > 1 ? 900 : size, 'x'));
            }
    }
    void give_credit_back()
    {
        peer.send(flow{.next_incoming_id = peer.session->next_outgoing_id(),
                       .incoming_window = 1,
                       .next_outgoing_id = peer.next_outgoing_id,
                       .outgoing_window = 1,
                       .handle = first->local_handle(),
                       .delivery_count = first->delivery_count() + first->credit(),
                       .link_credit = 0,
                       .drain = true});
    }
    bool has_drained() { return peer.events().find("drained") != std::string::npos; }

    engine_peer peer{{.max_frame_size = frame_size}};
    e::receiver* first = nullptr;
    e::receiver* second = nullptr;
    std::uint32_t next_id = 0;
};

TEST_F(LineWindow, HasAFrameForEachCreditAndCostsSmallMessagesNoFlow)
{
    open();
    first->set_credit(100);
    second->set_credit(30);
    EXPECT_EQ(flows(), "link 0: 111; link 1: 141; ");
    deliver(*first, 100);
    deliver(*second, 30);
    EXPECT_EQ(flows(), "");
}

TEST_F(LineWindow, GrowsByTwiceWhatArrivedInTheLastSecondAndThenForgetsIt)
{
    open();
    first->set_credit(50);
    std::ignore = flows();
    deliver(*first, 49, 1, 900);
    peer.session->request_flow();
    EXPECT_EQ(flows(), "session: " + std::to_string(1 + spare + 2 * 49 * 900 / frame_size) + "; ");
    peer.now += 2s;
    first->set_credit(100);
    std::ignore = flows();
    deliver(*first, 100);
    peer.now += 2s;
    first->set_credit(200);
    EXPECT_EQ(flows(), "link 0: 211; ");
}

TEST_F(LineWindow, RestartsTheOtherLinksWhenALargeMessageMayHaveStoppedThem)
{
    open();
    first->set_credit(100);
    second->set_credit(100);
    std::ignore = flows();
    deliver(*first, 1, 2);
    EXPECT_TRUE(flows().starts_with("session"));
    deliver(*first, 1, 40);
    EXPECT_EQ(flows(), "");
    second->add_credit(1);
    auto const written = flows();
    EXPECT_TRUE(written.starts_with("link 1: 175; session")) << written;
}

TEST_F(LineWindow, AcceptsWhatTheFullWindowWouldAndNoMore)
{
    open({.incoming_window = 100, .policy = e::flow_policy::strict, .line_window_bytes = 1});
    first->set_credit(20);
    std::ignore = flows();
    deliver(*first, 10, 10);
    EXPECT_TRUE(peer.session->error().empty());
    deliver(*first, 1);
    EXPECT_EQ(peer.session->error().condition, "amqp:session:window-violation");
}

TEST_F(LineWindow, DoublesTheRoomOfADrainThatOtherLinksHaveCrowdedOut)
{
    open();
    second->set_credit(10);
    std::ignore = flows();
    first->set_credit(5);
    first->drain();
    EXPECT_EQ(flows(), "link 0: 37 drain; session: 37; ");
    deliver(*second, 1, 40);
    give_credit_back();
    EXPECT_FALSE(has_drained());
    auto const spare_now = 1 + (10 * frame_size + 2 * 40 * 900) / 900;
    auto const written = flows();
    EXPECT_NE(written.find("link 0: " + std::to_string(14 + 4 * spare_now) + " drain"),
              std::string::npos)
        << written;
    give_credit_back();
    EXPECT_TRUE(has_drained());
}

TEST_F(LineWindow, ADrainGivesWayToALinkThatRenewsItsCreditOnlyAfterTheFullWindow)
{
    open({.incoming_window = 200, .line_window_bytes = 1});
    second->set_credit(1);
    first->set_credit(1);
    first->drain();
    std::uint32_t window = 0;
    for (int round = 0; round < 10 && !has_drained(); ++round) {
        std::ignore = flows();
        second->set_credit(1);
        window = peer.frames().back().as<flow>().incoming_window;
        peer.now += 2s;
        for (auto left = window; left > 0; --left) {
            auto t = left == window ? engine_peer::first_frame(next_id++, false) : transfer{};
            t.handle = second->local_handle();
            t.more = left > 1;
            peer.send(t, "");
        }
        give_credit_back();
    }
    EXPECT_EQ(window, 200U);
    EXPECT_EQ(first->credit(), 0U);
}

TEST_F(LineWindow, ADrainThatHasUsedTheWindowUpIsRepeatedAlthoughNobodyReads)
{
    open({.incoming_window = 4, .buffered_bytes_max = 1});
    first->set_credit(10);
    first->drain();
    std::ignore = flows();
    deliver(*first, 4);
    give_credit_back();
    EXPECT_FALSE(has_drained());
    EXPECT_EQ(first->credit(), 6U);
    EXPECT_TRUE(flows().ends_with("link 0: 4 drain; "));
    deliver(*first, 3);
    give_credit_back();
    EXPECT_TRUE(has_drained());
    EXPECT_EQ(peer.deliveries.size(), 7U);
}

TEST_F(LineWindow, ADrainOfSmallMessagesOnAStreamedLinkEndsAlthoughNobodyReads)
{
    open({.incoming_window = 4, .buffered_bytes_max = 1}, true);
    first->set_credit(10);
    first->drain();
    for (unsigned const messages : {4U, 3U}) {
        EXPECT_TRUE(flows().ends_with("link 0: 4 drain; "));
        deliver(*first, messages);
        give_credit_back();
    }
    EXPECT_TRUE(has_drained());
}

TEST_F(LineWindow, ADrainIsNotRepeatedIfOtherLinksHaveUsedUpAWindowThatIsSet)
{
    open({.incoming_window = 1});
    second->set_credit(10);
    first->set_credit(10);
    first->drain();
    std::ignore = flows();
    deliver(*second, 1);
    give_credit_back();
    EXPECT_TRUE(has_drained());
}

TEST_F(LineWindow, ADrainOfAnEmptySourceEndsBesideALinkThatHasClosedTheWindow)
{
    open({.incoming_window = 4, .buffered_bytes_max = 1});
    second->set_credit(10);
    for (int i = 0; i < 5; ++i) {
        std::ignore = flows();
        deliver(*second, 1);
    }
    first->set_credit(10);
    first->drain();
    EXPECT_EQ(flows(), "link 0: 1 drain; ");
    give_credit_back();
    EXPECT_TRUE(has_drained());
}

TEST_F(LineWindow, IsRenewedForTransfersThatCrossADetach)
{
    open({.incoming_window = 4});
    first->set_credit(4);
    second->set_credit(4);
    std::ignore = flows();
    first->detach();
    std::ignore = flows();
    deliver(*first, 4);
    EXPECT_EQ(flows(), "session: 4; ");
}

TEST_F(LineWindow, ReportsAGapInDeliveryIdsOnlyUntilAReceiverHasEnded)
{
    open();
    first->set_credit(10);
    std::ignore = flows();
    auto const mismatches_after_gap = [&] {
        deliver(*first, 1);
        ++next_id;
        deliver(*first, 1);
        return peer.session->counters().flow_mismatches;
    };
    EXPECT_EQ(mismatches_after_gap(), 1U);
    peer.send(detach{.handle = second->local_handle(), .closed = true});
    EXPECT_EQ(mismatches_after_gap(), 1U);
}

TEST_F(LineWindow, AcceptsWhatTheFullWindowOfItsLatestFlowWould)
{
    open({.incoming_window = 100, .policy = e::flow_policy::strict, .line_window_bytes = 1});
    first->set_credit(20);
    std::ignore = flows();
    deliver(*first, 5, 10);
    peer.now += 2s;
    deliver(*first, 1);
    peer.session->request_flow();
    EXPECT_EQ(flows(), "session: 15; ");
    deliver(*first, 10, 10);
    EXPECT_TRUE(peer.session->error().empty());
    deliver(*first, 1);
    EXPECT_EQ(peer.session->error().condition, "amqp:session:window-violation");
}

TEST_F(LineWindow, RemembersThePreviousSecond)
{
    open();
    first->set_credit(51);
    std::ignore = flows();
    deliver(*first, 49, 1, 900);
    peer.now += 1s;
    deliver(*first, 1, 1, 0);
    peer.now += 999ms;
    deliver(*first, 1, 1, 0);
    peer.session->request_flow();
    EXPECT_EQ(flows(), "session: " + std::to_string(spare + 2 * 49 * 900 / frame_size) + "; ");
}

TEST_F(LineWindow, CountsNoCreditOfALinkThatHasEnded)
{
    open();
    first->set_credit(20);
    second->set_credit(100);
    std::ignore = flows();
    deliver(*second, 1);
    EXPECT_FALSE(second->detach());
    std::ignore = flows();
    for (auto i = 0; i < 99; ++i) deliver(*second, 1);
    std::ignore = flows();
    deliver(*first, 20);
    peer.session->request_flow();
    EXPECT_EQ(flows(), "session: " + std::to_string(spare) + "; ");
}

}  // namespace
}  // namespace sluice::test::line_window_test
