// A sender takes an unsettled delivery back with the state `released`.
#include "support/engine_peer.hpp"

#include <gtest/gtest.h>

#include <string>

namespace sluice::test::withdrawn_deliveries_test {
namespace {

struct WithdrawnDelivery : testing::Test {
    e::receiver& open(e::link_options options = link_named("R", 10))
    {
        options.reports_sender_state = true;
        peer.open_session();
        return peer.open_receiver(options);
    }
    /// @returns the events that the sender's disposition raises
    std::string withdraw()
    {
        peer.forget_so_far();
        auto const state = encoded(delivery_state{released{}});
        peer.send(disposition{.role = role::sender, .state = {state}});
        return peer.events();
    }

    engine_peer peer;
};

TEST_F(WithdrawnDelivery, IsReportedWhenItIsComplete)
{
    open();
    peer.send(engine_peer::first_frame(0), "x");
    EXPECT_EQ(withdraw(), "delivery_withdrawn(R 0)");
}

TEST_F(WithdrawnDelivery, IsReportedWhileItIsStreamed)
{
    auto options = link_named("R", 10);
    options.streamed = true;
    open(options);
    peer.send(engine_peer::first_frame(0, true), "x");
    EXPECT_EQ(withdraw(), "delivery_withdrawn(R 0)");
}

TEST_F(WithdrawnDelivery, IsNotReportedBeforeTheDeliveryItself)
{
    open();
    peer.send(engine_peer::first_frame(0, true), "x");
    EXPECT_EQ(withdraw(), "");
    peer.send(transfer{}, "y");
    EXPECT_TRUE(peer.deliveries.at(0)->withdrawn());
}

TEST_F(WithdrawnDelivery, IsNotReportedOnceTheReceiverHasGivenAnOutcome)
{
    auto& link = open();
    peer.send(engine_peer::first_frame(0), "x");
    auto const outcome = encoded(delivery_state{accepted{}});
    EXPECT_FALSE(link.update(*peer.deliveries.at(0), {outcome}));
    EXPECT_EQ(withdraw(), "");
}

}  // namespace
}  // namespace sluice::test::withdrawn_deliveries_test
