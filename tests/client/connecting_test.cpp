// URL options, WebSocket requests and proxies, as a user of the client sets them.
#include "support/client.hpp"
#include "support/http_peer.hpp"
#include "support/recorded_log.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/evp.h>

namespace sluice::test::connecting_test {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

constexpr char const* unavailable = "HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n";

std::string connect_error(std::string const& url, client::connection_options const& options = {})
{
    try {
        client::container container{client::container_options{.log = [](auto, auto) {}}};
        container.connect(url, options);
    } catch (boost::system::system_error const& e) {
        return e.what();
    }
    return "connected";
}

/// [RFC 6455, 4.2.2]
std::string accept_upgrade(std::string const& request)
{
    std::string const field = "Sec-WebSocket-Key: ";
    auto const key = request.substr(request.find(field) + field.size(), 24)
                     + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    std::array<unsigned char, 20> digest{};
    std::array<unsigned char, 29> text{};
    EVP_Digest(key.data(), key.size(), digest.data(), nullptr, EVP_sha1(), nullptr);
    EVP_EncodeBlock(text.data(), digest.data(), 20);
    return "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
           "Sec-WebSocket-Protocol: amqp\r\nSec-WebSocket-Accept: "
           + std::string(text.begin(), text.end() - 1) + "\r\n\r\n";
}

TEST(Connecting, AWebSocketServerGetsTheHeadersAndTheParametersThatAreNotOptions)
{
    http_peer const server{unavailable};
    EXPECT_THAT(connect_error("ws://" + server.address() + "/amqp?channel_max=9&token=hunter2",
                              {.websocket_headers = {{"X-Tenant", "1"}}}),
                AllOf(HasSubstr("HTTP 503"), Not(HasSubstr("hunter2"))));
    EXPECT_THAT(server.request(), AllOf(StartsWith("GET /amqp?token=hunter2 HTTP/1.1\r\n"),
                                        HasSubstr("\r\nX-Tenant: 1\r\n")));
}

TEST(Connecting, AFailoverUrlInheritsTheWebSocketPathAndQueryUnlessItHasItsOwn)
{
    for (auto const& [suffix, target] :
         {std::pair{"", "/amqp?tenant=1"}, {"?tenant=2", "/amqp?tenant=2"}, {"/other", "/other"}}) {
        http_peer const first{unavailable};
        http_peer const standby{unavailable};
        client::connection_options options;
        options.reconnect.emplace().urls = {standby.address() + suffix};
        EXPECT_THAT(connect_error("ws://" + first.address() + "/amqp?tenant=1", options),
                    HasSubstr("HTTP 503"));
        EXPECT_THAT(standby.request(), StartsWith(std::string{"GET "} + target + " HTTP/1.1\r\n"));
    }
}

TEST(Connecting, TheErrorHasTheCodeAndReasonOfAWebSocketClose)
{
    http_peer const server{[](std::string const& request) {
        return accept_upgrade(request) + "\x88\x07\x03\xf0quota";
    }};
    EXPECT_THAT(connect_error("ws://" + server.address()), HasSubstr("code 1008: quota"));
}

TEST(Connecting, VhostSetsTheHostnameAndMayBeRepeatedAsThePath)
{
    std::promise<std::string> hostname;
    client::container server;
    auto const listener = server.listen("127.0.0.1", 0, {}, {.on_connection = [&](auto request) {
                                            hostname.set_value(request.hostname());
                                            request.refuse({.condition = "amqp:not-allowed"});
                                        }});
    client::container container;
    container.async_connect("amqp://" + listener.address() + "/eu%2Fsales?vhost=eu%2Fsales",
                            [](auto, auto) {});
    EXPECT_EQ(hostname.get_future().get(), "vhost:eu/sales");
}

TEST(Connecting, APathIsRefusedUnlessItNamesTheDefaultVirtualHost)
{
    http_peer const server{unavailable};
    auto const url = "amqp://" + server.address();
    EXPECT_THAT(connect_error(url + "/sales"), HasSubstr("?vhost=NAME"));
    EXPECT_THAT(connect_error(url + "/sales?vhost=other"), HasSubstr("?vhost=NAME"));
    EXPECT_THAT(
        connect_error(url, {.reconnect = client::reconnect_options{.urls = {url + "/sales"}}}),
        HasSubstr("?vhost=NAME"));
    client::container container;
    auto const listener = container.listen("127.0.0.1", 0, {}, {});
    for (auto const* const path : {"/", "/%2F"})
        EXPECT_EQ(container.connect("amqp://" + listener.address() + path).error(), nullptr);
}

TEST(Connecting, AnOptionThatCannotApplyIsRefused)
{
    http_peer const server{unavailable};
    auto const url = "amqp://" + server.address();
    EXPECT_THAT(connect_error(url + "?tenant=1"), HasSubstr("'tenant' is unknown"));
    EXPECT_THAT(connect_error(url + "?sasl=none", {.user = "u"}), HasSubstr("turn SASL on"));
    EXPECT_THAT(connect_error(url + "?vhost=a&hostname=b"), HasSubstr("use only one"));
    EXPECT_THAT(connect_error(url, {.websocket_headers = {{"X-Tenant", "1"}}}),
                HasSubstr("does not use WebSocket"));
    EXPECT_THAT(connect_error(url, {.proxy = {.url = "socks5://" + server.address()}}),
                HasSubstr("proxy.url must start with http://"));
}

}  // namespace
}  // namespace sluice::test::connecting_test
