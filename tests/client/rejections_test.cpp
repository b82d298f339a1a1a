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
    void reject_first_delivery()
    {
        deliver(0);
        from.receive(10s).reject();
        await_rejection();
    }
    void await_rejection()
    {
        EXPECT_EQ(engine::kind_of(peer.skip_to<disposition>()->state), outcome_kind::rejected);
    }
    /// How long the peer waits until the client rejects a redelivery by itself.
    std::chrono::steady_clock::duration time_to_reject(std::uint32_t earlier_deliveries)
    {
        auto const began = std::chrono::steady_clock::now();
        deliver(earlier_deliveries);
        await_rejection();
        return std::chrono::steady_clock::now() - began;
    }

    client::receiver from;
    std::uint32_t sent = 0;
};

TEST(Rejections, ThoseThatBrokerJRedeliversAreRepeatedWithoutTheApplication)
{
    rejecting_rig rig{product("qpid"), 200};
    rig.reject_first_delivery();
    std::chrono::steady_clock::duration total{};
    for (std::uint32_t count = 1; count < 100; ++count) total += rig.time_to_reject(count);
    EXPECT_LT(total, 20s);  // With pauses, they would take minutes.
    EXPECT_FALSE(rig.from.try_receive());
    EXPECT_EQ(rig.from.counters().messages, 1U);
    EXPECT_EQ(rig.from.counters().rejected, 1U);

    rig.deliver(0);  // It is moved back from the dead-letter queue.
    EXPECT_EQ(rig.from.receive(10s).attempts(), 0U);
}

TEST(Rejections, ThoseThatBrokerJKeepsReturningComeEverMoreSlowly)
{
    rejecting_rig rig{product("qpid"), 100};
    rig.reject_first_delivery();
    for (std::uint32_t count = 128; count < 133; ++count) rig.time_to_reject(count);
    EXPECT_GE(rig.time_to_reject(133), 300ms);
}

TEST(Rejections, NoneIsRepeatedOnAnotherBroker)
{
    rejecting_rig rig{product("other"), 100};
    rig.reject_first_delivery();
    rig.deliver(1);
    EXPECT_EQ(rig.from.receive(10s).attempts(), 1U);
}

TEST(Rejections, ADelayedOneMakesRoomForAnotherMessage)
{
    rejecting_rig rig{product("qpid"), 1};
    rig.reject_first_delivery();
    rig.peer.skip_to<flow>();
    rig.deliver(128);
    EXPECT_EQ(rig.peer.skip_to<flow>()->link_credit, 1U);
    rig.await_rejection();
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
