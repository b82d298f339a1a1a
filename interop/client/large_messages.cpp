// Large messages with default options: a backlog on a slow line, drains, and streams of many
// writes.
#include "broker_j_rest.hpp"
#include "topic_rig.hpp"

#include <sluice/client/send_pipeline.hpp>
#include <sluice/codec/data_section.hpp>

#include <optional>
#include <regex>

namespace sluice::test::topics::large_messages {
namespace {

using broker_j::manage;

/// Carries 1 MB/s to the client. It makes up for a late wake-up, so a busy machine is no slower.
relay::hooks slow_line_hooks()
{
    using clock = std::chrono::steady_clock;
    auto on_chunk = [due = clock::now()](relay::origin from,
                                         std::span<std::byte const> data) mutable {
        if (from == relay::origin::client)
            return relay::step{.forward_bytes = data.size()};
        auto const now = clock::now();
        due = std::max(due, now - 500ms) + std::chrono::microseconds{data.size()};
        auto const pause = std::chrono::duration_cast<std::chrono::microseconds>(due - now);
        return relay::step{.pause = std::max(pause, 0us), .forward_bytes = data.size()};
    };
    return {.on_chunk = on_chunk};
}

struct large_rig : topic_rig {
    void fill(int count, std::size_t size) const
    {
        client::send_pipeline const to{connection.open_sender(name)};
        for (int i = 0; i < count; ++i) to.push(std::to_string(i) + std::string(size, '.'));
        to.flush().or_throw();
    }
    static int number_of(client::delivery const& d)
    {
        return std::stoi(d.message().body_text().value());
    }
    client::connection connect_slowly(std::uint16_t port, client::connection_options options = {})
    {
        slow_line.emplace(relay::options{
            .port = port, .chunk_max_bytes = 16'384, .on_connection = slow_line_hooks});
        return container.connect(url_at(slow_line->port()), std::move(options));
    }
    /// Opens a port of Broker-J with one setting of its own.
    std::uint16_t port_with(std::string const& setting, int value)
    {
        auto const path = "port/" + name;
        manage("PUT", path,
               R"({"type":"AMQP","bindingAddress":"127.0.0.1","port":0,"protocols":["AMQP_1_0"],)"
               R"("authenticationProvider":"plain","context":{")"
                   + setting + R"(":")" + std::to_string(value) + R"("}})");
        has_port = true;
        auto const described = manage("GET", path);
        std::smatch port;
        std::regex_search(described, port, std::regex{R"("boundPort" *: *(\d+))"});
        return static_cast<std::uint16_t>(std::stoi(port.str(1)));
    }
    void TearDown() override
    {
        connection.close();
        if (broker == "broker-j")
            manage("DELETE", "queue/default/default/" + name);
        if (has_port)
            manage("DELETE", "port/" + name);
    }

    std::optional<relay> slow_line;
    bool has_port = false;
};

using BrokerJSlowLine = large_rig;
using AnyLimitedBroker = large_rig;

TEST_F(BrokerJSlowLine, ASendIsAnsweredBesideABacklogOfLargeMessages)
{
    fill(100, 400'000);
    auto const slow = connect_slowly(broker_port());
    auto const to = slow.open_sender(name);
    auto const from = slow.open_receiver(name);
    from.receive().release();
    EXPECT_TRUE(to.send("small").accepted());
    EXPECT_LT(slow.counters().bytes_received, 12'000'000U);
    slow_line->reset_all();
}

TEST_F(BrokerJSlowLine, AnAcceptAndACloseArriveBesideABacklogOfLargeMessages)
{
    fill(100, 400'000);
    auto const slow = connect_slowly(broker_port());
    auto const from = slow.open_receiver(name);
    from.receive().accept();
    slow.close();
    EXPECT_EQ(number_of(connection.open_receiver(name).receive()), 1);
}

TEST_F(BrokerJSlowLine, HeartbeatsGetThroughAndEachMessageComesOnce)
{
    manage("PUT", "queue/default/default/" + name, R"({"maximumDeliveryAttempts":3})");
    fill(100, 400'000);
    auto const slow = connect_slowly(port_with("qpid.port.heartbeatDelay", 3),
                                     {.reconnect = client::reconnect_options{}});
    auto const from = slow.open_receiver(name);
    for (int i = 0; i < 35; ++i) {
        auto const d = from.receive();
        ASSERT_EQ(number_of(d), i);
        d.accept();
    }
    EXPECT_EQ(slow.reconnects(), 0U);
    slow_line->set_shut(true);
    slow_line->reset_all();
}

TEST_F(BrokerJSlowLine, QuickHandlersRenewTheirPrefetchOnlyByHalves)
{
    constexpr unsigned count = 8'000;
    fill(count, 10);
    auto const session = connection.begin();
    client::receiver_options wide;
    wide.credit_window = 1'000;
    auto const from = session.open_receiver(name, wide);
    from.on_message([](client::delivery const& d) { d.accept(); });
    for (int i = 0; i < 3'000 && from.counters().accepted < count; ++i)
        std::this_thread::sleep_for(10ms);
    ASSERT_EQ(from.counters().accepted, count);
    // The first credit, one flow for each half, and a few for the session's window.
    EXPECT_LE(session.counters().flows_written, 1U + count / 500 + 8);
}

TEST_F(BrokerJSlowLine, ADrainBringsMoreMessagesThanTheWindowHolds)
{
    fill(3'100, 5'000);
    for (auto const window : {client::session_options{}.incoming_window, std::optional{50U}}) {
        auto const session = connection.begin({.incoming_window = window});
        auto const from = session.open_receiver(name, without_prefetch());
        from.add_credit(3'000);
        from.drain();
        int count = 0;
        for (; auto const d = from.try_receive(); ++count) d.release();
        EXPECT_EQ(count, 3'000) << (window ? "with a narrow window" : "with the default window");
        session.end();
    }
}

/// Artemis and ActiveMQ Classic have their stock limit. That of Broker-J is lowered to save time.
TEST_F(AnyLimitedBroker, AStreamOfManySmallWritesArrives)
{
    auto const is_lowered = broker == "broker-j";
    std::size_t const rows = is_lowered ? 10'000 : 80'000;
    auto const writer = container.connect(
        url_at(is_lowered ? port_with("connection.maxTransfersPerDelivery", 1'200) : broker_port()),
        {.container_id = name});
    auto const stream = writer.open_sender(client::queue_address(name)).stream();
    bytes const row(100, std::byte{'x'});
    stream.write(data_section_header(rows * row.size()));
    for (std::size_t i = 0; i < rows; ++i) {
        stream.write(row);
        std::this_thread::sleep_for(10us);
    }
    EXPECT_TRUE(stream.finish().accepted());
    writer.close();
    auto const d = connection.open_receiver(client::queue_address(name)).receive();
    EXPECT_EQ(d.view().data().size(), rows * row.size());
    d.accept();
}

}  // namespace
}  // namespace sluice::test::topics::large_messages
