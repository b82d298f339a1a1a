// A delivery that its sender settles before the application has given an outcome.
#include "support/client_rig.hpp"

#include <gtest/gtest.h>

namespace sluice::test::taken_back_test {
namespace {

using namespace std::chrono_literals;

struct SettledByItsSender : testing::Test, client_rig {
    /// Returns once the client has read the settlement.
    void settle(std::uint32_t id, bytes_view state)
    {
        peer.send(disposition{
            .role = role::sender, .first = delivery_number{id}, .settled = true, .state = {state}});
        synchronise();
    }
    client::delivery hold(std::uint32_t id)
    {
        peer.deliver(id, data_message("held"));
        return from.receive(20s);
    }
    void synchronise() { senders.push_back(sender()); }

    client::receiver from = receiver();
    std::vector<client::sender> senders;
};

TEST_F(SettledByItsSender, IsStaleIfItWillComeAgain)
{
    std::uint32_t id = 0;
    for (auto const& state : {delivery_state{released{}}, delivery_state{modified{}}}) {
        auto const d = hold(id);
        settle(id++, encoded(state));
        EXPECT_TRUE(d.stale());
        EXPECT_EQ(d.try_accept(), error::stale_delivery);
    }
    hold(id).accept();
    EXPECT_EQ(peer.skip_to<disposition>()->first, delivery_number{id});
}

TEST_F(SettledByItsSender, MakesSettleReportTheOtherOutcome)
{
    auto const d = hold(0);
    settle(0, encoded(delivery_state{released{}}));
    EXPECT_EQ(get(in_background([&] { d.settle(); })).code, error::already_settled);
}

TEST_F(SettledByItsSender, IsNotHandedOutIfItWillComeAgain)
{
    peer.deliver(0, data_message("taken back"));
    synchronise();
    settle(0, encoded(delivery_state{released{}}));
    synchronise();  // The turn that read the settlement is over.
    EXPECT_FALSE(from.try_receive());
}

TEST_F(SettledByItsSender, CanBeAcceptedOtherwise)
{
    std::uint32_t id = 0;
    for (auto const state : {bytes_view{encoded_accepted}, bytes_view{}}) {
        auto const d = hold(id);
        settle(id++, state);
        EXPECT_FALSE(d.stale());
        EXPECT_FALSE(d.try_accept());
    }
}

}  // namespace
}  // namespace sluice::test::taken_back_test
