// receiver::reserve(): room in the session's window and buffer for one link's prefetch.
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

#include <string>

namespace sluice::test::receiver_reservation_test {
namespace {

/// The session has a window of 4 frames and a buffer of one message.
struct Reservation : testing::Test {
    static constexpr std::size_t message_size = 100;

    std::uint32_t window()
    {
        session.request_flow();
        return peer.frames().back().as<flow>().incoming_window;
    }
    /// Sends messages until one has to wait for room in the buffer.
    std::size_t messages_buffered()
    {
        for (std::uint32_t id = 0; id < 100 && session.waiting_frames() == 0; ++id) {
            peer.send(engine_peer::first_frame(id), std::string(message_size, 'x'));
            peer.forget_so_far();
        }
        return peer.deliveries.size();
    }

    engine_peer peer;
    e::session& session =
        peer.open_session({.incoming_window = 4, .buffered_bytes_max = message_size});
    e::receiver& link = peer.open_receiver(link_named("R", 1000));
};

TEST_F(Reservation, EnlargesTheWindowAndTheBuffer)
{
    link.reserve(10, message_size);
    EXPECT_EQ(window(), 14u);
    EXPECT_EQ(messages_buffered(), 11u);
}

TEST_F(Reservation, ReplacesTheEarlierOneOfItsLink)
{
    link.reserve(10, message_size);
    link.reserve(3, message_size);
    EXPECT_EQ(window(), 7u);
    EXPECT_EQ(messages_buffered(), 4u);
}

TEST_F(Reservation, AddsToThoseOfOtherLinks)
{
    link.reserve(3, message_size);
    peer.open_receiver(link_named("other")).reserve(10, message_size);
    EXPECT_EQ(window(), 17u);
    EXPECT_EQ(messages_buffered(), 14u);
}

TEST_F(Reservation, StopsAtTheLargestWindowAndGivesBackOnlyWhatItGot)
{
    auto& other = peer.open_receiver(link_named("other"));
    other.reserve(3, message_size);
    link.reserve(UINT32_MAX, SIZE_MAX);
    link.reserve(0, 0);
    EXPECT_EQ(window(), 7u);
    EXPECT_EQ(messages_buffered(), 4u);
    link.reserve(UINT32_MAX, message_size);
    EXPECT_LE(window(), 0x7fff'ffffu);
    EXPECT_GT(window(), 0x7fff'0000u);
}

TEST_F(Reservation, EndsWithItsLink)
{
    auto& other = peer.open_receiver(link_named("other"));
    other.reserve(10, message_size);
    peer.send(detach{.handle = other.local_handle(), .closed = true});
    EXPECT_EQ(window(), 4u);
    EXPECT_EQ(messages_buffered(), 1u);
}

TEST(ReservationBeforeThePeersBegin, DoesNotKeepTheWindowFromBeingRenewed)
{
    engine_peer peer;
    peer.open();
    auto& session = **peer.engine.begin({.incoming_window = 2});
    auto& link = **session.attach_receiver(link_named("R", 1000));
    peer.forget_so_far();
    link.reserve(100, 100);
    peer.send(begin{.remote_channel = 0, .incoming_window = 10, .outgoing_window = 10});
    peer.send(attach{.name = "R",
                     .role = role::sender,
                     .source = {link.options().source},
                     .initial_delivery_count = sequence_number{0}});
    for (std::uint32_t id = 0; id < 2; ++id) peer.send(engine_peer::first_frame(id), "x");

    auto const written = peer.frames();
    ASSERT_FALSE(written.empty()) << "the peer has used up the window that it knows";
    EXPECT_GT(written.back().as<flow>().incoming_window, 0U);
}

}  // namespace
}  // namespace sluice::test::receiver_reservation_test
