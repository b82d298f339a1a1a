// What a receiver's rejections do to its prefetch, and to the messages that it keeps.
#include "support/recovery_rig.hpp"

#include <gtest/gtest.h>

namespace sluice::test::rejections_test {
namespace {

using namespace std::chrono_literals;
using client::outcome_kind;

bytes product(std::string_view name)
{
    return encoded(value{value_map{{symbol{"product"}, name}, {symbol{"version"}, "10.1.0"}}});
}

struct rejecting_rig : client_rig {
    rejecting_rig(bytes const& properties, std::uint32_t prefetch)
        : client_rig{from_zero(), strict(), {.container_id = "peer", .properties = {properties}}},
          from{receiver(with_credit(prefetch))}
    {
        peer.skip_to<flow>();
    }
    void deliver(std::uint32_t earlier_deliveries)
    {
        bytes payload;
        message_writer{payload}.header({.delivery_count = earlier_deliveries}).data("job");
        auto const tag = octets(std::to_string(sent));
        peer.send(transfer{.delivery_id = delivery_number{sent++},
                           .delivery_tag = tag,
                           .message_format = 0},
                  0, payload);
    }
    /// How long the peer waits for the rejection of a message with that delivery count.
    std::chrono::steady_clock::duration time_to_reject(std::uint32_t earlier_deliveries)
    {
        deliver(earlier_deliveries);
        auto const d = from.receive(10s);
        auto const began = std::chrono::steady_clock::now();
        d.reject();
        EXPECT_EQ(engine::kind_of(peer.skip_to<disposition>()->state), outcome_kind::rejected);
        return std::chrono::steady_clock::now() - began;
    }

    client::receiver from;
    std::uint32_t sent = 0;
};

TEST(Rejections, ThoseThatBrokerJKeepsReturningComeEverMoreSlowly)
{
    rejecting_rig rig{product("qpid"), 100};
    for (int i = 0; i < 5; ++i) rig.time_to_reject(128);
    EXPECT_GE(rig.time_to_reject(128), 300ms);
}

TEST(Rejections, NoneIsDelayedBelowBrokerJsAdvisedLimitOrOnAnotherBroker)
{
    for (auto const& [name, count] : {std::pair{"qpid", 100U}, std::pair{"other", 1'000U}}) {
        rejecting_rig rig{product(name), 100};
        std::chrono::steady_clock::duration total{};
        for (int i = 0; i < 14; ++i) total += rig.time_to_reject(count);
        EXPECT_LT(total, 20s) << name;  // With pauses, they would take half a minute.
    }
}

TEST(Rejections, ADelayedOneMakesRoomForAnotherMessage)
{
    rejecting_rig rig{product("qpid"), 1};
    rig.deliver(128);
    rig.from.receive(10s).reject();
    EXPECT_EQ(rig.peer.skip_to<flow>()->link_credit, 1U);
    EXPECT_EQ(engine::kind_of(rig.peer.skip_to<disposition>()->state), outcome_kind::rejected);
}

TEST(Rejections, AKeptMessageThatIsGivenUpIsNotTriedAgain)
{
    rejecting_rig rig{product("other"), 10};
    rig.deliver(0);
    try {
        auto const d = rig.from.receive(10s);
        throw std::runtime_error{"the database is away"};
    } catch (std::runtime_error const&) {
    }
    auto const again = rig.from.receive(10s);
    EXPECT_EQ(again.attempts(), 1U);
    again.reject();
    EXPECT_EQ(engine::kind_of(rig.peer.skip_to<disposition>()->state), outcome_kind::rejected);
    EXPECT_THROW(rig.from.receive(100ms), boost::system::system_error);
}

}  // namespace
}  // namespace sluice::test::rejections_test
