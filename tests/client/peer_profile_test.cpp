// The table of switches.
#include "client/state/peer_switches.hpp"

#include <sluice/engine/workarounds.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

namespace sluice::client::detail::peer_profile_test {
namespace {

peer_profile of_product(std::string product, std::string version = {})
{
    remote_open open;
    open.product = std::move(product);
    open.version = std::move(version);
    return profile_of(open);
}

TEST(PeerProfile, HasOneRowForEachMember)
{
    EXPECT_EQ(std::size(switches::table) * sizeof(bool), sizeof(peer_profile));
    for (auto const& row : switches::table)
        EXPECT_EQ(std::ranges::count(switches::table, row.member, &switches::row::member), 1)
            << row.name;
}

TEST(PeerProfile, HasNoSwitchOnForAnUnknownPeer)
{
    auto const unknown = of_product("another", "3.10.8");
    for (auto const& row : switches::table) EXPECT_FALSE(unknown.*row.member) << row.name;
}

TEST(PeerProfile, TakesTheEnginesSwitchesForEachBroker)
{
    EXPECT_TRUE(of_product("qpid", "9.2.0").fails_on_mixed_settlement);
    EXPECT_FALSE(of_product("qpid", "9.2.0").overruns_credit);
    EXPECT_TRUE(of_product("RabbitMQ", "3.10.8").overruns_credit);
    EXPECT_FALSE(of_product("RabbitMQ", "4.2.5").overruns_credit);
}

}  // namespace
}  // namespace sluice::client::detail::peer_profile_test
