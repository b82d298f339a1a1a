#include "support/node_rig.hpp"

#include <sluice/client/any_duration.hpp>
#include <sluice/test/fake_peer.hpp>

#include <gmock/gmock.h>

#include <atomic>
#include <limits>
#include <thread>

namespace sluice::test::any_duration_test {
namespace {

using namespace std::chrono_literals;
using client::any_duration;
using real_seconds = std::chrono::duration<double>;

std::int64_t count_of(any_duration time) { return time.count(); }

TEST(AnyDuration, KeepsWholeMilliseconds)
{
    EXPECT_EQ(count_of({}), 0);
    EXPECT_EQ(count_of(0.0s), 0);
    EXPECT_EQ(count_of(-7ms), -7);
    EXPECT_EQ(count_of(3'000'000ns), 3);
    EXPECT_EQ(count_of(real_seconds{0.1}), 100);
    EXPECT_EQ(count_of(1.5s), 1'500);
    EXPECT_EQ(count_of(std::chrono::duration<std::uint8_t, std::ratio<60>>{255}), 15'300'000);
    EXPECT_EQ(count_of(std::atomic{25ms}), 25);
}

TEST(AnyDuration, RoundsAFractionAwayFromZero)
{
    EXPECT_EQ(count_of(1ns), 1);
    EXPECT_EQ(count_of(-1ns), -1);
    EXPECT_EQ(count_of(3'000'001ns), 4);
    EXPECT_EQ(count_of(real_seconds{1e-300}), 1);
    EXPECT_EQ(count_of(std::chrono::duration<int, std::ratio<1, 3>>{1}), 334);
    EXPECT_EQ(count_of(24h * 30'000 + 1ns), 2'592'000'000'001);
    using ntp_time = std::chrono::duration<std::int64_t, std::ratio<1, (1LL << 32)>>;
    EXPECT_EQ(count_of(ntp_time{1LL << 62}), (1LL << 30) * 1'000);
}

TEST(AnyDuration, AHugeValueDoesNotOverflow)
{
    constexpr auto infinity = std::numeric_limits<double>::infinity();
    auto const unlimited = client::no_timeout.count();
    EXPECT_EQ(count_of(client::no_timeout), unlimited);
    EXPECT_EQ(count_of(std::chrono::hours::max()), unlimited);
    EXPECT_EQ(count_of(std::chrono::nanoseconds::max()), unlimited);
    EXPECT_EQ(count_of(std::chrono::duration<std::uint64_t>::max()), unlimited);
    EXPECT_EQ(count_of(std::chrono::duration<float>::max()), unlimited);
    EXPECT_EQ(count_of(real_seconds{infinity}), unlimited);
    EXPECT_EQ(count_of(std::chrono::hours::min()), -net::never.count());
    EXPECT_EQ(count_of(real_seconds{-infinity}), -net::never.count());
}

TEST(AnyDuration, RefusesWhatIsNotANumber)
{
    auto const refused = get(in_background(
        [] { return count_of(real_seconds{std::numeric_limits<double>::quiet_NaN()}); }));
    EXPECT_EQ(refused.code, error::invalid_argument);
    EXPECT_THAT(refused.what, testing::HasSubstr("not a number"));
}

TEST(AnyDuration, AShortOrPassedTimeoutEndsACall)
{
    node_rig const rig;
    auto const from = rig.session.open_receiver("empty");
    auto const service = rig.connection.open_requester("unserved");
    auto const expect_timeouts = [&](auto time) {
        EXPECT_EQ(get(in_background([&] { from.receive(time); })).code, error::timed_out);
        EXPECT_EQ(get(in_background([&] { service.request("x", time); })).code, error::timed_out);
        EXPECT_FALSE(rig.connection.closed().next(time));
    };
    expect_timeouts(1ns);
    expect_timeouts(0.002s);
    expect_timeouts(-1ns);
    expect_timeouts(std::chrono::hours::min());
}

TEST(AnyDuration, AHugeTimeoutWaits)
{
    constexpr auto forever = std::chrono::hours::max();
    node_rig const rig;
    auto const from = rig.session.open_receiver("later");
    auto receiving = in_background([&] { from.receive(forever).accept(); });
    auto const is_filled = [](node::queue_info const& queue) { return queue.length == 1; };
    auto watching = in_background([&] { rig.broker.wait_for("kept", is_filled, forever).value(); });
    memory_network const network;
    fake_peer peer{network, forever};
    auto accepting = in_background([&] { peer.accept(); });
    EXPECT_EQ(receiving.wait_for(20ms), std::future_status::timeout);

    rig.fill("later", 1);
    rig.fill("kept", 1);
    fake_peer caller{network};
    caller.connect_to(peer.port());
    EXPECT_FALSE(get(receiving).code);
    EXPECT_FALSE(get(watching).code);
    EXPECT_FALSE(get(accepting).code);
    from.stop(forever);
}

}  // namespace
}  // namespace sluice::test::any_duration_test
