// The broker is killed under full load, and starts again on its port without its messages. Runs
// under interop/with-broker.
#include "../rabbitmq/broker_rig.hpp"
#include "programs/load_run.hpp"
#include "support/eventually.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <format>
#include <thread>

namespace sluice::test::killed_broker {
namespace {

using namespace std::chrono_literals;

bool broker_does(std::string_view command)
{
    return real_rabbitmq::succeeds(
        std::format(R"("$BROKERS/$BROKER_NAME/$BROKER_NAME" {} --dir "$BROKER_DIR")", command));
}

TEST(KilledBroker, TrafficResumesInTimeAndInOrderAndNoSendFails)
{
    constexpr unsigned kills = 3;
    constexpr auto max_delay = 2s;
    auto const url = real_rabbitmq::url_at(real_rabbitmq::broker_port());
    ::interop::load_run load{{.sender_url = url,
                              .receiver_url = url,
                              .address = "test.restart",
                              .max_delay = max_delay,
                              .run = "restart",
                              .send_timeout = 240s}};  // A broker may take 180 s to start.
    auto const state = [&] { return ::interop::text_of(load.counts()) + " " + load.fault(); };
    load.start();
    for (unsigned i = 0; i < kills; ++i) {
        auto const enough = load.counts().received + 1'000;
        ASSERT_TRUE(test::eventually([&] { return load.counts().received > enough; }, 30s))
            << state();
        auto const changes = {load.sending().state_changes(), load.receiving().state_changes()};
        ASSERT_TRUE(broker_does("kill"));
        for (auto const& each : changes)
            ASSERT_EQ(each.next(10s).value().state, client::connection_state::recovering);
        load.new_epoch();
        auto const before = load.counts();
        std::this_thread::sleep_for(500ms);  // Some attempts must find nobody.
        ASSERT_TRUE(broker_does(R"(start --port "$BROKER_PORT")"));
        auto const has_resumed = [&] {
            auto const now = load.counts();
            return now.accepted > before.accepted + 100 && now.received > before.received + 100;
        };
        ASSERT_TRUE(test::eventually(has_resumed, max_delay + 5s)) << state();
    }
    load.stop_sending();
    EXPECT_TRUE(load.wait_until_done(60s)) << state();
    auto const counts = load.counts();
    EXPECT_EQ(counts.lost, 0U);
    EXPECT_EQ(counts.failed, 0U) << state();
    EXPECT_EQ(counts.out_of_order, 0U);
    EXPECT_EQ(load.fault(), "");
    if (real_rabbitmq::variable("BROKER_NAME") == "sluice") {
        EXPECT_EQ(load.sending().reconnects(), kills);
    }
    load.close();
}

}  // namespace
}  // namespace sluice::test::killed_broker
