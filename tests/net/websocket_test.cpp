// AMQP over WebSocket as a byte stream: octets, the upgrade and its refusals, the end.
#include "support/memory_stream.hpp"
#include "support/seed.hpp"

#include <sluice/net/websocket.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace sluice::net::websocket_test {
namespace {

using namespace test;
using testing::AllOf;
using testing::HasSubstr;

struct websocket_rig : memory_pair {
    connect_result at_client;
    connect_result at_server;
    std::shared_ptr<tcp_connect> client_handshake;
    std::shared_ptr<tcp_connect> server_handshake;
    int client_calls = 0;
    int server_calls = 0;
    std::vector<std::string> origins;

    void start_client(std::string const& path = "/$servicebus/websocket")
    {
        client_handshake =
            start_websocket_client(client_end(), "host:5672", path, {}, [this](connect_result r) {
                at_client = std::move(r);
                ++client_calls;
            });
    }
    void start_server()
    {
        server_handshake = start_websocket_server(server_end(), origins, [this](connect_result r) {
            at_server = std::move(r);
            ++server_calls;
        });
    }
    void shake()
    {
        start_client();
        start_server();
        run();
    }
    /// What the server says to `request`.
    std::string ask(std::string const& request)
    {
        start_server();
        to_server->inject(io, request);
        run();
        return to_client->all;
    }
    /// What the client makes of `answer`.
    connect_result const& told(std::string const& answer)
    {
        start_client();
        run();
        to_client->inject(io, answer);
        run();
        EXPECT_EQ(client_calls, 1);
        EXPECT_FALSE(at_client.stream);
        return at_client;
    }
};

std::string upgrade(std::string const& more = "Sec-WebSocket-Protocol: amqp\r\n")
{
    return "GET /any/path HTTP/1.1\r\nHost: host:5672\r\nUpgrade: websocket\r\n"
           "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
           "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
           + more + "\r\n";
}

using ready_rig = shaken<websocket_rig>;

TEST(WebSocket, PassesOctetsBothWaysAndAsksForAmqp)
{
    ready_rig r;
    EXPECT_THAT(r.to_server->all, AllOf(HasSubstr("GET /$servicebus/websocket HTTP/1.1\r\n"),
                                        HasSubstr("Host: host:5672\r\n"),
                                        HasSubstr("Sec-WebSocket-Protocol: amqp\r\n")));
    EXPECT_FALSE(write_all(r, r.c(), "to the server", [] {}));
    EXPECT_FALSE(write_all(r, r.s(), "to the client", [] {}));
    EXPECT_EQ(r.server_reader.all(), "to the server");
    EXPECT_EQ(r.client_reader.all(), "to the client");
}

TEST(WebSocket, LargeWritesGoThroughSmallRoomAndSmallReads)
{
    ready_rig r;
    r.to_server->room = 1'000;
    r.to_client->piece = 77;
    auto const up = pattern(300'000);
    auto const down = pattern(50'001);
    std::string at_server;
    EXPECT_FALSE(write_all(r, r.c(), up, [&] { at_server += r.server_reader.all(100); }));
    at_server += r.server_reader.all();
    EXPECT_TRUE(at_server == up);
    EXPECT_FALSE(write_all(r, r.s(), down, [] {}));
    EXPECT_TRUE(r.client_reader.all(33'000) == down);
}

TEST(WebSocket, AMessageAndItsHeaderTakeOneWrite)
{
    ready_rig r;
    for (std::size_t const size : {100u, 65'528u}) {
        auto const data = pattern(size);
        r.to_server->writes = r.to_client->writes = 0;
        EXPECT_FALSE(write_all(r, r.c(), data, [] {}));
        EXPECT_FALSE(write_all(r, r.s(), data, [] {}));
        EXPECT_TRUE(r.server_reader.all() == data);
        EXPECT_TRUE(r.client_reader.all() == data);
        EXPECT_EQ(r.to_server->writes, 1u);
        EXPECT_EQ(r.to_client->writes, 1u);
    }
}

TEST(WebSocket, FourMessagesShareAWrite)
{
    auto const data = pattern(8 * 65'528uz);
    for (auto const up : {true, false}) {
        ready_rig r;
        auto& pipe = up ? *r.to_server : *r.to_client;
        pipe.writes = 0;
        EXPECT_FALSE(write_all(r, up ? r.c() : r.s(), data, [] {}));
        EXPECT_EQ(pipe.writes, 2u);
        EXPECT_TRUE((up ? r.server_reader : r.client_reader).all() == data);
    }
}

TEST(WebSocket, AWriteThatWaitsNeedsNoneOfTheCallersBytesAndAPongSplitsNoMessage)
{
    for (auto const up : {true, false})
        for (auto const pong_is_first : {true, false}) {
            ready_rig r;
            auto& pipe = up ? *r.to_server : *r.to_client;
            auto const ping = [&] {
                (up ? r.to_client : r.to_server)
                    ->inject(r.io, up ? std::string{"\x89\x04ping"}
                                      : std::string{"\x89\x84\0\0\0\0ping", 10});
                EXPECT_EQ((up ? r.client_reader : r.server_reader).all(), "");
            };
            pipe.room = 3;
            if (pong_is_first)
                ping();
            auto data = pattern(200'000);
            error_code ec;
            auto const taken = (up ? r.c() : r.s()).write_some(boost::asio::buffer(data), ec);
            ASSERT_GT(taken, 0u);
            std::ranges::fill(data, '!');
            if (!pong_is_first)
                ping();
            pipe.room = 1'000;
            EXPECT_TRUE((up ? r.server_reader : r.client_reader).all() == pattern(taken))
                << up << pong_is_first;
        }
}

TEST(WebSocket, OneCallWritesOrReadsManyMessages)
{
    auto const data = pattern(400'000);
    for (auto const up : {true, false}) {
        ready_rig r;
        error_code ec;
        std::string got(500'000, '\0');
        EXPECT_EQ((up ? r.c() : r.s()).write_some(boost::asio::buffer(data), ec), data.size());
        got.resize((up ? r.s() : r.c()).read_some(boost::asio::buffer(got), ec));
        EXPECT_FALSE(ec);
        EXPECT_TRUE(got == data) << got.size();
    }
}

TEST(WebSocket, AWriteAfterThePeersCloseFrameFailsAsAfterAReset)
{
    ready_rig r;
    auto const data = pattern(3'000);
    EXPECT_FALSE(write_all(r, r.s(), data, [] {}));
    r.to_client->inject(r.io, "\x88\x07\x03\xf0quota");
    r.to_client->end(r.io);
    EXPECT_TRUE(r.client_reader.all(10'000) == data);
    EXPECT_EQ(r.client_reader.end, boost::asio::error::eof);
    EXPECT_FALSE(write_all(r, r.c(), "accepted for writing", [] {}));
    r.run();
    EXPECT_EQ(write_all(r, r.c(), "refused", [] {}), boost::asio::error::broken_pipe);
    EXPECT_THAT(r.c().close_reason(), HasSubstr("quota"));
}

TEST(WebSocket, InputThatArrivedBeforeAResetIsReadWithoutAWaitOnceAWriteFails)
{
    for (auto const is_waiting : {false, true}) {
        ready_rig r;
        auto sent = is_waiting ? r.client_reader.all() : std::string{};
        auto const reader = std::exchange(r.to_client->reader, nullptr);
        for (std::size_t const size : {5u, 7u, 200'000u, 9u, 3u}) {
            sent += pattern(size);
            EXPECT_FALSE(write_all(r, r.s(), pattern(size), [] {}));
        }
        r.to_client->octets += "\x89\x04ping\x82\x01!";
        sent += '!';
        r.to_client->reader = reader;
        r.to_server->ended = true;
        r.to_client->end(r.io);
        EXPECT_EQ(write_all(r, r.c(), pattern(300'000), [] {}), boost::asio::error::broken_pipe);
        error_code ec;
        std::string got(300'000, '\0');
        got.resize(r.c().read_some(boost::asio::buffer(got), ec));
        EXPECT_TRUE(got == sent) << got.size() << " of " << sent.size();
    }
}

TEST(WebSocket, AReadReturnsDuringAFloodOfPings)
{
    ready_rig r;
    r.to_client->octets = "\x82\x01!";
    for (int i = 0; i < 10'000; ++i) r.to_client->octets += "\x89\x04ping";
    r.to_client->octets += "\x82\x01?";
    error_code ec;
    std::string got(10, '\0');
    got.resize(r.c().read_some(boost::asio::buffer(got), ec));
    EXPECT_EQ(got, "!");
    EXPECT_GT(r.to_client->octets.size(), 50'000u) << "the rest is left to the executor";
    EXPECT_EQ(r.client_reader.all(), "?");
}

TEST(WebSocket, AnySizesOfWritesReadsAndRoomKeepTheBytes)
{
    std::mt19937 random{static_cast<std::uint32_t>(test_seed())};
    auto const size = [&](unsigned bits) {
        return std::size_t{1} + random() % (std::size_t{2} << random() % bits);
    };
    for (int run = 0; run < 40; ++run) {
        ready_rig r;
        auto const up = run % 2 == 0;
        auto& pipe = up ? *r.to_server : *r.to_client;
        auto& reader = up ? r.server_reader : r.client_reader;
        pipe.room = 100 + size(18);
        pipe.piece = 100 + size(18);
        std::string sent;
        std::string got;
        for (int i = 0; i < 6; ++i) {
            auto const data = std::to_string(i) + pattern(size(18));
            sent += data;
            ASSERT_FALSE(write_all(r, up ? r.c() : r.s(), data,
                                   [&] { got += reader.all(100 + size(18)); }));
        }
        got += reader.all();
        ASSERT_TRUE(got == sent) << "run " << run << ": " << got.size() << " of " << sent.size();
    }
}

TEST(WebSocket, MessagesAndFramesMayBeCutAnywhere)
{
    websocket_rig r;
    std::ignore = r.ask(upgrade());
    ASSERT_TRUE(r.at_server.stream) << r.at_server.text;
    patient_reader reader{r, *r.at_server.stream};
    // A message of three frames, a ping between them, then an empty one; all masked with zeros.
    auto const frame = [](unsigned char first, std::string const& payload) {
        std::string out;
        out += static_cast<char>(first);
        out += static_cast<char>(0x80 | payload.size());
        return out + std::string(4, '\0') + payload;
    };
    auto const all = frame(0x02, "AM") + frame(0x00, "QP") + frame(0x89, "ping") + frame(0x80, "!")
                     + frame(0x82, "") + frame(0x82, "?");
    auto const before = r.to_client->all.size();
    for (auto const c : all) {
        r.to_server->inject(r.io, std::string(1, c));
        r.run();
    }
    EXPECT_EQ(reader.all(), "AMQP!?");
    EXPECT_THAT(r.to_client->all.substr(before), HasSubstr("ping")) << "answered with a pong";
}

TEST(WebSocket, AnOrderlyEndIsAnEndAndACutIsNone)
{
    ready_rig r;
    ASSERT_FALSE(write_all(r, r.c(), "last", [] {}));
    r.c().shutdown_write();
    EXPECT_EQ(r.server_reader.all(), "last");
    EXPECT_EQ(r.server_reader.end, boost::asio::error::eof) << r.server_reader.end.message();
    EXPECT_EQ(r.client_reader.all(), "");
    EXPECT_EQ(r.client_reader.end, boost::asio::error::eof) << r.client_reader.end.message();

    ready_rig cut;
    ASSERT_FALSE(write_all(cut, cut.c(), "half of i", [] {}));
    cut.run();
    cut.to_server->end(cut.io);
    EXPECT_EQ(cut.server_reader.all(), "half of i");
    EXPECT_THAT(cut.server_reader.end.message(), HasSubstr("without a close frame"));
}

TEST(WebSocket, ATextMessageAndABreachOfTheProtocolEndTheStream)
{
    websocket_rig text;
    std::ignore = text.ask(upgrade());
    ASSERT_TRUE(text.at_server.stream);
    patient_reader reader{text, *text.at_server.stream};
    text.to_server->inject(text.io, std::string("\x81\x82\0\0\0\0hi", 8));
    EXPECT_EQ(reader.all(), "");
    EXPECT_THAT(reader.end.message(), HasSubstr("text message"));
    EXPECT_THAT(text.to_client->all, HasSubstr("\x88\x02\x03\xeb")) << "a close frame, 1003";

    websocket_rig unmasked;
    std::ignore = unmasked.ask(upgrade());
    ASSERT_TRUE(unmasked.at_server.stream);
    patient_reader other{unmasked, *unmasked.at_server.stream};
    unmasked.to_server->inject(unmasked.io, std::string("\x82\x02hi", 4));
    EXPECT_EQ(other.all(), "");
    EXPECT_TRUE(other.end);
    EXPECT_NE(other.end, boost::asio::error::eof);
}

TEST(WebSocket, ADeclaredSizeOfExabytesAllocatesNothing)
{
    websocket_rig r;
    std::ignore = r.ask(upgrade());
    ASSERT_TRUE(r.at_server.stream);
    patient_reader reader{r, *r.at_server.stream};
    r.to_server->inject(r.io,
                        std::string("\x82\xff\x7f\xff\xff\xff\xff\xff\xff\xff\0\0\0\0begin", 19));
    EXPECT_EQ(reader.all(), "begin") << "what has come is there; the rest may come or not";
    EXPECT_FALSE(reader.end);
}

TEST(WebSocket, CloseEndsWaits)
{
    ready_rig r;
    auto const note = std::make_shared<readiness_note>();
    r.c().async_wait(readiness::read, note);
    r.run();
    EXPECT_EQ(note->calls, 0);
    r.c().close();
    r.run();
    EXPECT_EQ(note->calls, 1);
    EXPECT_EQ(note->result, boost::asio::error::operation_aborted);
}

// ---- upgrades that are none

TEST(WebSocket, AServerRefusesWithHttpErrorsThatSayWhy)
{
    struct {
        std::string request;
        char const* status;
        char const* why;
    } const cases[] = {
        {upgrade(""), "400 Bad Request", "subprotocol must be 'amqp'"},
        {upgrade("Sec-WebSocket-Protocol: mqtt, stomp\r\n"), "400 Bad Request", "'amqp'"},
        {"GET / HTTP/1.1\r\nHost: h\r\n\r\n", "426 Upgrade Required", "AMQP over WebSocket"},
        {std::string("AMQP\0\1\0\0\r\n\r\n", 12), "400 Bad Request", "does not speak HTTP"},
        {upgrade("X: " + std::string(20'000, 'x') + "\r\n"), "400 Bad Request", "HTTP"},
        {upgrade("Sec-WebSocket-Protocol: amqp\r\nOrigin: https://evil.example\r\n"),
         "403 Forbidden", "https://evil.example"},
        {upgrade("Sec-WebSocket-Protocol: amqp\r\nOrigin: http://broker:5672\r\n"), "403 Forbidden",
         "websocket_origins (--websocket-origin)"},
    };
    for (auto const& c : cases) {
        websocket_rig r;
        EXPECT_THAT(r.ask(c.request), AllOf(HasSubstr(c.status), HasSubstr(c.why)));
        EXPECT_EQ(r.server_calls, 1);
        EXPECT_EQ(r.at_server.code, error::websocket_failed);
        EXPECT_THAT(r.at_server.text, HasSubstr(c.why));
    }
}

TEST(WebSocket, PagesOfTheServersOwnOriginAndOfThoseNamedMayConnect)
{
    for (auto const* const origin : {"https://host:5672", "https://good.example"}) {
        websocket_rig r;
        r.origins = {"https://good.example"};
        EXPECT_THAT(r.ask(upgrade(std::string{"Sec-WebSocket-Protocol: x, amqp\r\nOrigin: "}
                                  + origin + "\r\n")),
                    HasSubstr("101 Switching"));
        EXPECT_TRUE(r.at_server.stream) << origin;
    }
}

// Without TLS a page whose name leads here since it was loaded looks like one of the server's own.
TEST(WebSocket, PagesOfANameThatIsTheServersOwnWithoutTlsMayNotConnect)
{
    auto const ask = [](std::string const& host) {
        websocket_rig r;
        return r.ask(
            "GET / HTTP/1.1\r\nHost: " + host
            + "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
              "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: amqp\r\n"
              "Origin: http://"
            + host + "\r\n\r\n");
    };
    for (auto const* const host : {"rebound.example", "rebound.example:8080", "", ":80",
                                   "127.0.0.1.example", "localhost.example:80"})
        EXPECT_THAT(ask(host), HasSubstr("403 Forbidden")) << host;
    for (auto const* const host :
         {"127.0.0.1", "127.0.0.1:8080", "[::1]:8080", "[::1]", "localhost", "LocalHost:8080"})
        EXPECT_THAT(ask(host), HasSubstr("101 Switching")) << host;
}

TEST(WebSocket, AClientNamesWhatTheServerAnswered)
{
    websocket_rig missing;
    auto const& a = missing.told("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
    EXPECT_EQ(a.code, error::websocket_failed);
    EXPECT_THAT(a.text,
                AllOf(HasSubstr("HTTP 404 Not Found"), HasSubstr("/$servicebus/websocket")));

    websocket_rig amqp;
    auto const& b = amqp.told(std::string("AMQP\0\1\0\0", 8) + "\r\n\r\n");
    EXPECT_EQ(b.code, error::websocket_failed) << b.text;
    EXPECT_THAT(b.text, AllOf(HasSubstr("not HTTP"), HasSubstr("amqp://")));

    websocket_rig gone;
    gone.start_client();
    gone.to_client->end(gone.io);
    gone.run();
    EXPECT_EQ(gone.at_client.code, error::connect_failed) << gone.at_client.text;
    EXPECT_THAT(gone.at_client.text, HasSubstr("does it speak WebSocket"));
}

// As a proxy answers while the broker behind it starts again: recovery has to go on.
TEST(WebSocket, AnAnswerThatIsForNowIsOneThatMayBeTriedAgain)
{
    for (auto const* const status :
         {"408 Request Timeout", "429 Too Many Requests", "500 Internal Server Error",
          "502 Bad Gateway", "503 Service Unavailable", "504 Gateway Timeout"}) {
        websocket_rig r;
        auto const& told =
            r.told(std::string{"HTTP/1.1 "} + status + "\r\nContent-Length: 0\r\n\r\n");
        EXPECT_EQ(told.code, error::connect_failed) << told.text;
        EXPECT_THAT(told.text, HasSubstr(status));
    }
}

TEST(WebSocket, ACancelledHandshakeTellsOnce)
{
    websocket_rig r;
    r.start_client();
    r.run();
    r.client_handshake->cancel();
    r.client_handshake->cancel();
    r.run();
    EXPECT_EQ(r.client_calls, 1);
    EXPECT_EQ(r.at_client.code, error::operation_aborted);
}

TEST(WebSocket, AcceptsARepeatedSubprotocolHeaderAndTheDraftName)
{
    std::string const draft = "Sec-WebSocket-Protocol: AMQPWSB10\r\n";
    std::string const standard = "Sec-WebSocket-Protocol: amqp\r\n";
    EXPECT_THAT(websocket_rig{}.ask(upgrade(draft)), AllOf(HasSubstr(" 101 "), HasSubstr(draft)));
    EXPECT_THAT(websocket_rig{}.ask(upgrade(draft + standard)),
                AllOf(HasSubstr(" 101 "), HasSubstr(standard)));
}

TEST(WebSocket, ReportsTheCodeAndReasonOfACloseFrame)
{
    ready_rig r;
    EXPECT_EQ(r.c().close_reason(), "");
    r.to_client->inject(r.io, "\x88\x08\x03\xf0quota\n");
    r.to_client->end(r.io);
    EXPECT_EQ(r.client_reader.all(), "");
    EXPECT_EQ(r.c().close_reason(), "the peer closed the WebSocket with code 1008: quota\\n");
}

TEST(WebSocket, EachProtocolHeaderIsAMessageOfItsOwn)
{
    ready_rig r;
    std::string written;
    auto expected = r.to_client->all;
    for (auto const& part :
         {std::string("AMQP\3\1\0\0", 8), std::string("\0\0\0\14\2\1\0\0AMQP", 12),
          std::string("AMQP\0\1\0\0", 8), std::string("AMQP in later data is not a header")}) {
        written += part;
        expected += std::string{'\x82', static_cast<char>(part.size())} + part;
    }
    EXPECT_FALSE(write_all(r, r.s(), written, [] {}));
    EXPECT_EQ(r.client_reader.all(), written);
    EXPECT_EQ(r.to_client->all, expected);
}

TEST(WebSocket, AClientSendsEachProtocolHeaderAsAMessageOfItsOwn)
{
    ready_rig r;
    std::vector<std::string> const parts{std::string("AMQP\3\1\0\0", 8),
                                         std::string("\0\0\0\14\2\1\0\0AMQP", 12),
                                         std::string("AMQP\0\1\0\0", 8), "the open frame"};
    auto at = r.to_server->all.size();
    EXPECT_FALSE(write_all(r, r.c(), parts[0] + parts[1] + parts[2] + parts[3], [] {}));
    r.run();
    std::vector<std::string> messages;
    for (auto const& wire = r.to_server->all; at < wire.size(); at += 6 + messages.back().size()) {
        ASSERT_EQ(wire[at], '\x82');
        auto& message = messages.emplace_back(wire, at + 6, wire.at(at + 1) & 0x7f);
        for (std::size_t i = 0; i < message.size(); ++i) message[i] ^= wire[at + 2 + i % 4];
    }
    EXPECT_EQ(messages, parts);
}

}  // namespace
}  // namespace sluice::net::websocket_test
