// A drain that succeeds has the peer's answer for all of its credit, also across a reconnect.
#include "support/eventually.hpp"
#include "support/node_rig.hpp"
#include "support/recovery_rig.hpp"
#include "support/relay.hpp"

#include <gtest/gtest.h>

namespace sluice::test::interrupted_drains_test {
namespace {

using namespace std::chrono_literals;

/// Ten messages wait in the embedded broker, behind a line that the test can cut.
struct InterruptedDrain : testing::Test, node_rig {
    static constexpr std::size_t message_size = 100'000;  // two frames
    static constexpr std::size_t never = SIZE_MAX;

    InterruptedDrain()
    {
        auto const to = session.open_sender("q");
        for (int i = 0; i < 10; ++i) to.send(std::string(message_size, 'x')).or_throw();
    }
    relay::step forward(relay::origin from, std::size_t size)
    {
        auto& left = from == relay::origin::client ? client_bytes_left : server_bytes_left;
        if (left == never)
            return {.forward_bytes = size};
        if (left < size)
            return {.forward_bytes = left.exchange(never), .then = relay::fault::cut};
        left -= size;
        return {.forward_bytes = size};
    }
    relay::hooks hooks()
    {
        return {.on_chunk = [this](relay::origin from, std::span<std::byte const> chunk) {
            return forward(from, chunk.size());
        }};
    }
    void begin_outage()
    {
        auto const changes = remote.state_changes();
        line.set_shut(true);
        line.reset_all();
        ASSERT_TRUE(eventually([&] {
            auto const change = changes.try_next();
            return change && change->state == client::connection_state::recovering;
        }));
    }
    void end_outage()
    {
        get(remote.async_sleep(1ms, asio::use_future));  // The earlier calls have begun.
        line.set_shut(false);
    }
    /// Also counts the messages that a wrong grant brings afterwards.
    void expect_messages(client::receiver const& from, int expected) const
    {
        int count = 0;
        for (; auto const d = from.try_receive(); ++count) d.accept();
        EXPECT_EQ(count, expected);
        remote.begin().end();
        EXPECT_FALSE(from.try_receive());
        EXPECT_EQ(from.credit(), 0u);
        EXPECT_GE(remote.reconnects(), 1u);
    }

    std::atomic<std::size_t> client_bytes_left{never};
    std::atomic<std::size_t> server_bytes_left{never};
    relay line{{.port = broker.listen("127.0.0.1", 0).value(),
                .on_connection = [this] { return hooks(); }}};
    client::container other{client::container_options{.log_threshold = client::log_level::off}};
    client::connection remote = other.connect(
        "amqp://127.0.0.1:" + std::to_string(line.port()),
        {.reconnect = client::reconnect_options{.initial_delay = 5ms, .max_delay = 20ms}});
};

TEST_F(InterruptedDrain, ContinuesIfTheBrokerHasNotReadIt)
{
    auto const from = remote.open_receiver("q", with_credit(0));
    client_bytes_left = 0;
    from.add_credit(10);
    from.drain();
    expect_messages(from, 10);
}

TEST_F(InterruptedDrain, GetsTheCreditOfAMessageThatWasCut)
{
    auto const from = remote.open_receiver("q", with_credit(0));
    server_bytes_left = 2 * message_size + 80'000;
    from.add_credit(7);
    from.drain();
    expect_messages(from, 7);
}

TEST_F(InterruptedDrain, UsesTheCreditThatWasAddedDuringTheOutage)
{
    auto const from = remote.open_receiver("q", with_credit(0));
    begin_outage();
    from.add_credit(7);
    auto drained = from.async_drain(asio::use_future);
    end_outage();
    drained.get();
    expect_messages(from, 7);
}

TEST_F(InterruptedDrain, UsesThePrefetchIfItIsCalledDuringTheOutage)
{
    auto const from = remote.open_receiver("q", with_credit(7));
    begin_outage();
    auto drained = from.async_drain(asio::use_future);
    end_outage();
    drained.get();
    expect_messages(from, 7);
}

TEST_F(InterruptedDrain, GrantsNothingAfterItWasTakenBack)
{
    auto const from = remote.open_receiver("q", with_credit(0));
    begin_outage();
    from.add_credit(7);
    auto drained = from.async_drain(asio::use_future);
    from.set_credit(0);
    EXPECT_EQ(get(in_background([&] { drained.get(); })).code, error::operation_aborted);
    end_outage();
    remote.open_sender("q").close();
    expect_messages(from, 0);
}

TEST_F(InterruptedDrain, IsNotRepeatedOnceItIsComplete)
{
    auto const from = remote.open_receiver("empty", with_credit(0));
    from.add_credit(7);
    from.drain();
    fill("empty", 1);
    begin_outage();
    end_outage();
    remote.open_sender("q").close();
    expect_messages(from, 0);
}

}  // namespace
}  // namespace sluice::test::interrupted_drains_test
