// What a receiver still hands out after the application has closed it.
#include "support/node_rig.hpp"

#include <gtest/gtest.h>

namespace sluice::test::receive_after_close_test {
namespace {

using namespace std::chrono_literals;

struct ReceiveAfterAClose : testing::Test, node_rig {
    ReceiveAfterAClose() { std::ignore = broker.declare("q", {}); }

    void expect_only_in_the_queue(client::receiver const& from, std::uint64_t count) const
    {
        EXPECT_FALSE(from.try_receive());
        EXPECT_EQ(get(in_background([&] { from.receive(); })).code, error::closed_locally);
        EXPECT_EQ(length("q"), count);
    }
};

TEST_F(ReceiveAfterAClose, GetsNoPrefetchedMessage)
{
    auto const from = prefetched("q", 3);
    from.close();
    expect_only_in_the_queue(from, 3);
}

TEST_F(ReceiveAfterAClose, GetsNoMessageThatWaitedForItsRetry)
{
    auto const from = prefetched("q", 1);
    try {
        auto const d = from.receive();
        throw std::runtime_error{"not now"};
    } catch (std::runtime_error const&) {
        std::this_thread::sleep_for(100ms);  // It is back in the inbox after 10 ms.
    }
    from.close();
    expect_only_in_the_queue(from, 1);
}

TEST_F(ReceiveAfterAClose, GetsNoneAfterACloseWithAnError)
{
    auto const from = prefetched("q", 3);
    from.close({.condition = condition::internal_error, .description = "broken"});
    expect_only_in_the_queue(from, 3);
}

TEST_F(ReceiveAfterAClose, GetsNoneAfterTheEndOfTheSession)
{
    auto const from = prefetched("q", 3);
    session.end();
    expect_only_in_the_queue(from, 3);
}

TEST_F(ReceiveAfterAClose, GetsNoneAfterTheCloseOfTheConnection)
{
    auto const from = prefetched("q", 3);
    connection.close();
    expect_only_in_the_queue(from, 3);
}

TEST_F(ReceiveAfterAClose, StillGetsPresettledMessagesWhichNobodyRedelivers)
{
    fill("q", 2);
    auto const from = session.open_receiver("q", {.snd_settle_mode = sender_settle_mode::settled});
    ASSERT_TRUE(eventually([&] { return from.counters().messages == 2; }));
    from.close();
    EXPECT_EQ(from.receive().message().body_text(), "0");
    EXPECT_EQ(from.receive().message().body_text(), "1");
    expect_only_in_the_queue(from, 0);
}

}  // namespace
}  // namespace sluice::test::receive_after_close_test
