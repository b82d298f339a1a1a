// A listener whose handles, channels or frame size do not suffice for an answer. [2.5.1, 2.6.3]
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::used_up_numbers_test {
namespace {

attach their_sender(std::string_view name, std::uint32_t h)
{
    return {.name = name,
            .handle = {h},
            .role = role::sender,
            .initial_delivery_count = sequence_number{0}};
}

begin with_one_handle()
{
    auto b = engine_peer::usual_begin();
    b.handle_max = handle{0};
    return b;
}

TEST(UsedUpNumbers, LeaveALinkUnansweredAndSaySo)
{
    engine_peer peer{{.listener = true}};
    peer.open_session({}, with_one_handle());
    peer.send(their_sender("A", 0));
    ASSERT_FALSE(peer.link->attach(link_named("A")));
    peer.send(their_sender("B", 1));
    EXPECT_EQ(peer.link->attach(link_named("B")), error::handle_max_exceeded);
    EXPECT_EQ(peer.link->refuse({.condition = "no"}), error::handle_max_exceeded);
    EXPECT_EQ(peer.wire(), "attach(A h0 receiver)");
}

TEST(UsedUpNumbers, LeaveASessionUnansweredAndSaySo)
{
    engine_peer peer{{.listener = true}};
    peer.open({.container_id = "peer", .channel_max = 0});
    peer.open_session();
    peer.send(engine_peer::usual_begin(), {}, 1);
    EXPECT_EQ(peer.session->begin({}), error::channel_max_exceeded);
    EXPECT_EQ(peer.session->end(), error::channel_max_exceeded);
    EXPECT_EQ(peer.wire(), "");
}

TEST(UsedUpNumbers, AnswerSessionsThatHaveEndedOneByOneUpToALimit)
{
    engine_peer peer{{.listener = true, .channel_max = 0}};
    peer.open();
    for (auto i = 0; i < 70; ++i) {
        peer.send(engine_peer::usual_begin());
        peer.send(end{});
    }
    std::string expected;
    for (auto i = 0; i < 1 + 64; ++i) expected += " begin(rc=0 noi=0 iw=2048) end()";
    EXPECT_EQ(" " + peer.wire(), expected);
}

TEST(UsedUpNumbers, PauseTheInputUntilAnEndHasFreedItsChannel)
{
    engine_peer peer{
        {.listener = true, .outgoing_frame_max = 512, .channel_max = 1, .writes_between = true}};
    peer.open_session();
    peer.send(engine_peer::usual_begin(), {}, 1);
    // The largest begin that fits leaves no room for the end in the same write.
    std::string capability(512, 'x');
    while (peer.session->begin({.offered_capabilities = {capability}}) == error::too_large)
        capability.pop_back();
    peer.send(end{}, {}, 1);
    auto const next = frame_of(engine_peer::usual_begin(), {}, 1);
    EXPECT_EQ(peer.engine.receive(next, peer.now), 0u);
    EXPECT_EQ(peer.wire_once(512), "#1 begin(rc=1 noi=0 iw=2048)");
    EXPECT_EQ(peer.engine.receive(next, peer.now), 0u);
    EXPECT_EQ(peer.wire_once(512), "#1 end()");
    EXPECT_EQ(peer.engine.receive(next, peer.now), next.size());
}

TEST(UsedUpNumbers, DoNotKeepALinkWithALargeTerminusFromBeingRefused)
{
    engine_peer peer{{.listener = true, .outgoing_frame_max = 512}};
    peer.open_session();
    auto const address = encoded(std::string_view{std::string(600, 'x')});
    auto const from = encoded(source{.address = {address}});
    auto request = their_sender("L", 0);
    request.source = {from};
    request.snd_settle_mode = sender_settle_mode::settled;
    request.rcv_settle_mode = receiver_settle_mode::second;
    peer.send(request);
    ASSERT_FALSE(peer.link->refuse({.condition = "no"}));
    peer.send(engine_peer::first_frame(0), "x");  // It changes neither the answer nor its error.
    auto const frames = peer.frames();
    ASSERT_EQ(frames.size(), 2u);
    EXPECT_TRUE(frames[0].as<attach>().source.empty());
    EXPECT_EQ(frames[0].as<attach>().rcv_settle_mode, receiver_settle_mode::second);
    EXPECT_EQ(frames[1].text(), "detach(h0 closed no)");
}

TEST(UsedUpNumbers, AnswerEachSessionThatHasEndedInTheOrderOfItsBegin)
{
    engine_peer peer{{.listener = true}};
    peer.open({.container_id = "peer", .channel_max = 0});
    for (auto const channel : std::initializer_list<std::uint16_t>{5, 3, 4}) {
        peer.send(engine_peer::usual_begin(), {}, channel);
        peer.send(end{}, {}, channel);
    }
    EXPECT_EQ(peer.wire(), "begin(rc=5 noi=0 iw=2048) end() begin(rc=3 noi=0 iw=2048) end() "
                           "begin(rc=4 noi=0 iw=2048) end()");
}

TEST(UsedUpNumbers, PauseTheInputWhenABeginTakesTheLastChannel)
{
    engine_peer peer{{.listener = true, .channel_max = 1, .writes_between = true}};
    peer.open_session();
    peer.send(end{});
    peer.send(engine_peer::usual_begin());
    auto const next = frame_of(engine_peer::usual_begin(), {}, 1);
    EXPECT_EQ(peer.engine.receive(next, peer.now), 0u);
    EXPECT_EQ(peer.wire(), "end()");
    EXPECT_EQ(peer.engine.receive(next, peer.now), next.size());
}

TEST(UsedUpNumbers, PauseTheInputWhenAnAttachTakesTheLastHandle)
{
    engine_peer peer{{.listener = true, .writes_between = true}};
    peer.open_session({.handle_max = 1});
    peer.open_receiver();
    peer.send(detach{});
    peer.send(their_sender("A", 0));
    auto const next = frame_of(their_sender("B", 1));
    EXPECT_EQ(peer.engine.receive(next, peer.now), 0u);
    EXPECT_EQ(peer.wire(), "detach(h0)");
    EXPECT_EQ(peer.engine.receive(next, peer.now), next.size());
}

}  // namespace
}  // namespace sluice::test::used_up_numbers_test
