// The short cuts on plain TCP, and backpressure, between a client and a listener.
#include "support/client_rig.hpp"
#include "support/recorded_log.hpp"

#include <gtest/gtest.h>

#include <future>
#include <thread>

namespace sluice::test::plain_tcp_test {
namespace {

using namespace std::chrono_literals;

bytes numbered_body(std::size_t number, std::size_t size)
{
    bytes made(size);
    for (std::size_t i = 0; i < size; ++i) made[i] = static_cast<std::byte>((number + i) % 251);
    return made;
}

/// Keeps a container's only I/O thread in the connector of a second connection.
class busy_io_thread {
public:
    explicit busy_io_thread(client::container& container)
    {
        client::connection_options options;
        options.connector = [this, released = release_.get_future().share()](auto&&...) {
            busy_.set_value();
            released.wait();
            return std::shared_ptr<net::tcp_connect>{};
        };
        refused_ = container.async_connect("amqp://127.0.0.1", options, boost::asio::use_future);
        busy_.get_future().wait();
    }
    void release()
    {
        release_.set_value();
        EXPECT_THROW(refused_.get(), boost::system::system_error);
    }

private:
    std::promise<void> busy_;
    std::promise<void> release_;
    std::future<client::connection> refused_;
};

/// One link from a client to a listener.
struct PlainTcp : testing::Test {
    void open(client::listener_options options = {}, bool streamed = false)
    {
        auto const accept = [this, streamed](client::link_request const& request) {
            auto settings = request.receiver_defaults();
            settings.streamed = streamed;
            attached.set_value(request.accept_receiver(settings));
        };
        listener = server.listen("127.0.0.1", 0, std::move(options), {.on_link = accept});
        connection = user.connect("amqp://" + listener.address());
        out = connection.open_sender("q");
        in = attached.get_future().get();
    }
    /// After this, the caller may write its next asynchronous send itself.
    void send_alone()
    {
        out.async_send("probe", {.settled = true}, boost::asio::use_future).get();
        EXPECT_TRUE(in.receive(60s));
    }
    void expect_next(bytes const& body)
    {
        auto const d = in.receive(60s);
        EXPECT_TRUE(std::get<data_body>(d.message().body).sections.at(0) == body) << body.size();
        d.accept();
    }

    std::promise<client::receiver> attached;
    recorded_log log;
    client::container server{client::container_options{.log = log.sink()}};
    client::container user;
    client::listener listener;
    client::connection connection;
    client::sender out;
    client::receiver in;
};

TEST_F(PlainTcp, MessagesAroundTheSizeThatAWaitReadsArriveIntact)
{
    open();
    for (std::size_t size = 460; size < 520; ++size) {
        for (auto const next : {std::size_t{1}, size}) {
            auto sent = out.async_send(message{numbered_body(size, next)}, boost::asio::use_future);
            expect_next(numbered_body(size, next));
            EXPECT_TRUE(sent.get().accepted());
        }
    }
}

TEST_F(PlainTcp, TheCallerWritesALoneAsynchronousSendButDoesNotRunItsHandler)
{
    open();
    send_alone();
    busy_io_thread busy{user};
    std::promise<std::thread::id> handled;
    out.async_send(message{numbered_body(0, 64)}, {.settled = true}, [&handled](auto, auto const&) {
        handled.set_value(std::this_thread::get_id());
    });
    EXPECT_NO_THROW(expect_next(numbered_body(0, 64)));
    busy.release();
    EXPECT_NE(handled.get_future().get(), std::this_thread::get_id());
}

TEST_F(PlainTcp, APipelineLeavesItsWritesToTheIoThreadAfterLoneSends)
{
    open();
    send_alone();
    client::send_pipeline const pipeline{out};
    busy_io_thread busy{user};
    pipeline.push(message{numbered_body(0, 64)});
    EXPECT_THROW(std::ignore = in.receive(200ms), boost::system::system_error);
    busy.release();
    expect_next(numbered_body(0, 64));
    EXPECT_NO_THROW(pipeline.flush().or_throw());
}

TEST_F(PlainTcp, LoneSendsAndBurstsKeepTheirOrder)
{
    open();
    std::size_t sent = 0;
    std::size_t received = 0;
    for (std::size_t round = 0; round < 400; ++round) {
        std::vector<std::future<client::outcome>> outcomes(round % 10 == 9 ? 40 : 1);
        for (auto& outcome : outcomes) {
            outcome = out.async_send(message{numbered_body(sent, 64)}, {.settled = sent % 3 != 0},
                                     boost::asio::use_future);
            ++sent;
        }
        while (received < sent) expect_next(numbered_body(received++, 64));
        for (auto& outcome : outcomes) EXPECT_FALSE(outcome.get().code());
    }
}

// The listener pauses, so the socket takes only parts of writes whose payloads are then freed.
TEST_F(PlainTcp, LargePresettledMessagesSurvivePartialWrites)
{
    client::listener_options options;
    options.connection_buffered_max = std::size_t{1} << 20;
    open(std::move(options));
    std::vector<message> messages;
    while (messages.size() < 90) messages.emplace_back(numbered_body(messages.size(), 200'000));
    for (auto const& m : messages)
        out.async_send(m, {.settled = true},
                       [](client::error_code ec, auto const&) { EXPECT_FALSE(ec); });
    for (auto const& m : messages) expect_next(std::get<data_body>(m.body).sections.at(0));
    EXPECT_FALSE(connection.error());
}

TEST_F(PlainTcp, AListenerLogsACloseForItsBufferLimit)
{
    client::listener_options options;
    options.connection_buffered_max = std::size_t{1} << 20;
    options.session.buffered_bytes_max = std::size_t{64} << 20;
    open(std::move(options));
    message const large{bytes(std::size_t{16} << 20)};
    EXPECT_THROW(std::ignore = out.send(large), boost::system::system_error);
    EXPECT_NE(log.wait_for("more than 1048576 on this connection"), "");
}

TEST_F(PlainTcp, ASlowReaderSlowsAStreamDownAndKeepsItsConnection)
{
    client::listener_options options;
    options.connection_buffered_max = std::size_t{2} << 20;
    open(std::move(options), true);
    bytes part(std::size_t{1} << 16);
    constexpr std::size_t count = 300;
    auto sent = std::async(std::launch::async, [this, part] {
        auto const body = out.stream({.timeout = 120s});
        for (std::size_t i = 0; i < count; ++i) body.write_data(part);
        return body.finish();
    });
    auto const d = in.receive(60s);
    std::size_t total = 0;
    try {
        for (;; std::this_thread::sleep_for(1ms)) total += d.read_some(part);
    } catch (boost::system::system_error const& e) {
        ASSERT_EQ(e.code(), boost::asio::error::eof) << e.what();
    }
    d.accept();
    EXPECT_TRUE(sent.get().accepted());
    EXPECT_GT(total, count * part.size());
}

TEST_F(PlainTcp, AReceiveOnAnIdleConnectionTimesOutEveryTime)
{
    client::listener_options options;
    options.connection.idle_timeout = 0ms;
    open(std::move(options));
    auto const began = std::chrono::steady_clock::now();
    for (auto i = 0; i < 10; ++i) {
        EXPECT_THROW(std::ignore = in.receive(5ms), boost::system::system_error);
        std::this_thread::sleep_for(5ms);
    }
    EXPECT_LT(std::chrono::steady_clock::now() - began, 25s);  // before the first heartbeat
}

}  // namespace
}  // namespace sluice::test::plain_tcp_test
