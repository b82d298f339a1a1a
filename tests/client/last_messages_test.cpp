// What came whole before a link's end is the user's, wherever it waited: a presettled message never
// comes again.
#include "support/recovery_rig.hpp"

#include <gtest/gtest.h>

namespace sluice::test::last_messages_test {
namespace {

enum class ending { detach, end, close, reset, recovery };

void bring_about(ending how, client_rig& rig, client::receiver const& receiver)
{
    auto const detached = receiver.detached();
    if (how == ending::detach)
        rig.peer.send(detach{.handle = handle{0}, .closed = true});
    else if (how == ending::end)
        rig.peer.send(end{});
    else if (how == ending::close)
        rig.peer.send(close{});
    else
        rig.peer.reset();
    if (how == ending::recovery)
        rig.peer.open_connection();
    else
        std::ignore = detached.next();
}

std::string read_whole(client::delivery const& d)
{
    std::string out;
    auto const read = get(in_background([&] {
        for (std::byte some[3];;) out += text_of({some, d.read_some(some)});
    }));
    EXPECT_EQ(read.code, boost::asio::error::eof) << read.what;
    return out;
}

/// Two in the inbox, two in the link's buffer, and the others as frames in the session.
void expect_all(ending how, bool streamed)
{
    SCOPED_TRACE(static_cast<int>(how));
    constexpr std::uint32_t count = 8;
    auto const text = [](std::uint32_t i) { return "message " + std::to_string(i); };
    auto small = from_zero();
    small.buffered_bytes_max = 20;
    client_rig rig{small, how == ending::recovery ? recovering() : strict()};
    client::receiver_options o;
    o.inbox_max = 2;
    o.streamed = streamed;
    auto const receiver = rig.receiver(o);
    rig.peer.skip_to<flow>();
    for (std::uint32_t i = 0; i < count; ++i) rig.peer.deliver(i, octets(text(i)), true);
    auto const other = rig.sender();  // by now all are read
    bring_about(how, rig, receiver);
    for (std::uint32_t i = 0; i < count; ++i) {
        auto const d = receiver.receive(milliseconds{5'000});
        EXPECT_EQ(streamed ? read_whole(d) : text_of(d.body()), text(i));
    }
}

constexpr std::array endings{ending::detach, ending::end, ending::close, ending::reset,
                             ending::recovery};

TEST(LastMessages, AreReceivedHoweverTheLinkEnds)
{
    for (auto const how : endings) expect_all(how, false);
}

TEST(LastMessages, AreReadAsStreamsHoweverTheLinkEnds)
{
    for (auto const how : endings) expect_all(how, true);
}

TEST(LastMessages, AreNotOvertakenByTheEndThatComesWithThem)
{
    for (int round = 0; round < 200; ++round) {
        client_rig rig;
        auto const receiver = rig.receiver();
        rig.peer.skip_to<flow>();
        auto last = in_background([&] { return receiver.receive(); });
        rig.peer.deliver(0, octets("last"), true);
        rig.peer.send(close{});
        ASSERT_TRUE(get(last).value) << round;
    }
}

TEST(LastMessages, ThatNobodyTakesHoldTheNextWindowBack)
{
    recovery_rig rig;
    auto const receiver = rig.receiver(with_credit(2));
    rig.peer.skip_to<flow>();
    for (std::uint32_t i = 0; i < 2; ++i) rig.peer.deliver(i, octets("x"), true);
    rig.peer.send(close{});
    rig.peer.read_to_end();
    rig.peer.shut();
    rig.come_back();
    rig.attach_forgetful();
    EXPECT_EQ(rig.peer.skip_to<flow>()->link_credit, 0u);
    receiver.receive();
    EXPECT_EQ(rig.peer.skip_to<flow>()->link_credit, 2u);
}

TEST(LastMessages, ThatTheirSenderSettledLaterOutliveALoss)
{
    recovery_rig rig;
    auto const receiver = rig.receiver();
    rig.peer.deliver(0, octets("x"));
    auto const one = rig.sender();  // by now it is in the inbox
    rig.peer.send(disposition{.role = role::sender, .first = delivery_number{0}, .settled = true});
    auto const two = rig.sender();
    bring_about(ending::recovery, rig, receiver);
    EXPECT_EQ(text_of(receiver.receive(milliseconds{5'000}).body()), "x");
}

}  // namespace
}  // namespace sluice::test::last_messages_test
