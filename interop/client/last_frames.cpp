// What a broker gets at the end of a receiver, a connection or a streamed message.
#include "topic_rig.hpp"

#include <boost/asio/use_future.hpp>

#include <atomic>
#include <future>
#include <vector>

namespace sluice::test::topics::last_frames {
namespace {

using BrokerJEnd = topic_rig;
using RabbitMq4End = topic_rig;

TEST_F(RabbitMq4End, OthersGetThePrefetchOfAStoppedOrDroppedReceiverDuringItsLastJob)
{
    for (auto const type : {rabbitmq::queue_type::classic, rabbitmq::queue_type::quorum})
        for (auto const how : {ending::stop, ending::last_handle}) {
            auto const queue = broker_model::broker{type}.make_queue();
            send_numbers(connection.open_sender(queue), 0, 20);
            client::receiver_options prefetching;
            prefetching.credit_window = 100;
            auto from = connection.open_receiver(queue, prefetching);
            auto const job = from.receive(20s);
            ASSERT_TRUE(eventually([&] { return from.counters().messages == 20; }));
            if (how == ending::stop)
                from.async_stop(1min, [](auto) {});
            else
                from = {};
            auto const other = connection.open_receiver(queue);
            for (int i = 1; i < 20; ++i) EXPECT_NE(take(other), "0");
            job.accept();
        }
}

TEST_F(BrokerJEnd, ACloseWithAnErrorDoesNotOvertakeEarlierAccepts)
{
    auto const to = connection.open_sender(name);
    amqp_error const why{.condition = "amqp:internal-error"};
    for (std::string const what : {"connection", "session", "receiver"}) {
        send_numbers(to, 0, 50);
        auto const failing = container.connect(url);
        auto const session = failing.begin();
        auto const from = session.open_receiver(name);
        std::vector<client::delivery> all(50);
        for (auto& d : all) d = from.receive(20s);
        for (auto const& d : all) d.accept();
        what == "connection" ? failing.close(why)
        : what == "session"  ? session.end(why)
                             : from.close(why);
        failing.close();
        to.send("next").or_throw();
        auto const rest = connection.open_receiver(name);
        ASSERT_EQ(take(rest), "next") << what;
        rest.close();
    }
}

TEST_F(BrokerJEnd, AStreamMayBeFinishedAfterItsLastBytesWereWritten)
{
    auto const to = connection.open_sender(name);
    auto const stream = to.stream();
    stream.write_data(bytes(1000, std::byte{'x'}));
    connection.begin().end();  // Meanwhile the bytes are written.
    EXPECT_TRUE(stream.finish().accepted());
    auto const d = connection.open_receiver(name).receive(20s);
    EXPECT_GT(d.body().size(), 1000U);
    d.accept();
}

TEST_F(BrokerJEnd, OnlyASendWithoutATimeoutOutlastsALongOutage)
{
    std::atomic<bool> cuts{false};
    auto const on_chunk = [&](relay::origin, std::span<std::byte const> data) {
        return cuts ? relay::step{.then = relay::fault::reset}
                    : relay::step{.forward_bytes = data.size()};
    };
    relay const failing{
        {.port = broker_port(), .on_connection = [&] { return relay::hooks{on_chunk}; }}};
    client::connection_options options;
    options.reconnect.emplace().max_delay = 200ms;
    auto const to = container.connect(url_at(failing.port()), options).open_sender(name);
    to.send("0").or_throw();
    cuts = true;
    auto patient = to.async_send("1", {.timeout = client::no_timeout}, boost::asio::use_future);
    EXPECT_THAT(failure_of([&] { to.send("lost", {.total_timeout = 2s}); }),
                testing::ContainsRegex("during an outage.*send_options::timeout to no_timeout"));
    cuts = false;
    EXPECT_TRUE(patient.get().accepted());
    expect_numbers(connection.open_receiver(name), 0, 2);
}

}  // namespace
}  // namespace sluice::test::topics::last_frames
