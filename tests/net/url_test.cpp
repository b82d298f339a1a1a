// AMQP URLs: what is read, and what a fault says.
#include <sluice/net/redact.hpp>
#include <sluice/net/url.hpp>

#include <gtest/gtest.h>

namespace sluice::net::url_test {
namespace {

url read(std::string_view text)
{
    std::string fault;
    auto out = parse_url(text, &fault);
    EXPECT_TRUE(out.has_value()) << text << ": " << fault;
    return out ? *out : url{};
}

std::string fault_of(std::string_view text)
{
    std::string fault;
    auto const out = parse_url(text, &fault);
    EXPECT_EQ(out.error(), make_error_code(error::invalid_url)) << text;
    return fault;
}

TEST(Url, TakesAllPartsApart)
{
    auto const u =
        read("amqp://guest:secret@broker.example:5673/queue/a?sasl=plain&hostname=vhost");
    EXPECT_FALSE(u.tls);
    EXPECT_EQ(u.user, "guest");
    EXPECT_EQ(u.password, "secret");
    EXPECT_EQ(u.host, "broker.example");
    EXPECT_EQ(u.port, 5673);
    EXPECT_EQ(u.path, "queue/a");
    EXPECT_EQ(u.option("sasl"), "plain");
    EXPECT_EQ(u.option("hostname"), "vhost");
    EXPECT_EQ(u.option("nothing"), std::nullopt);
}

TEST(Url, HasTheStandardsPortsAsDefaults)
{
    EXPECT_EQ(read("amqp://h").port, 5672);
    EXPECT_EQ(read("amqps://h").port, 5671);
    EXPECT_TRUE(read("amqps://h").tls);
    EXPECT_EQ(read("amqps://h:1").port, 1);
}

TEST(Url, KnowsAmqpOverWebSocketHoweverItIsWritten)
{
    auto const azure = read("wss://ns.servicebus.windows.net/$servicebus/websocket");
    EXPECT_TRUE(azure.tls);
    EXPECT_TRUE(azure.websocket);
    EXPECT_EQ(azure.port, 443);
    EXPECT_EQ(azure.websocket_path, "/$servicebus/websocket");
    EXPECT_EQ(azure.path, "");
    EXPECT_EQ(azure.to_string(), "wss://ns.servicebus.windows.net:443/$servicebus/websocket");
    for (auto const* const text : {"ws://h", "amqp+ws://h", "amqpws://h/"}) {
        EXPECT_TRUE(read(text).websocket) << text;
        EXPECT_FALSE(read(text).tls) << text;
        EXPECT_EQ(read(text).port, 80) << text;
        EXPECT_EQ(read(text).websocket_path, "/") << text;
    }
    for (auto const* const text :
         {"wss://u:p@h:1/a%20b?sasl=plain", "amqp+wss://h:1/a%20b", "amqpwss://h:1/a%20b"}) {
        EXPECT_TRUE(read(text).websocket && read(text).tls) << text;
        EXPECT_EQ(read(text).websocket_path, "/a%20b") << text;
    }
}

TEST(Url, MayLeaveTheSchemeOut)
{
    EXPECT_FALSE(read("localhost").has_scheme);
    EXPECT_TRUE(read("amqp://localhost").has_scheme);
    EXPECT_EQ(read("localhost").host, "localhost");
    EXPECT_EQ(read("localhost:5673/q").port, 5673);
    EXPECT_EQ(read("u:p@localhost").user, "u");
}

TEST(Url, DecodesPercentSignsInEveryPart)
{
    auto const u = read("amqp://us%3Aer:p%40ss%2Fw%25@h/a%20b?n%3D=%26");
    EXPECT_EQ(u.user, "us:er");
    EXPECT_EQ(u.password, "p@ss/w%");
    EXPECT_EQ(u.path, "a b");
    EXPECT_EQ(u.options.at(0).first, "n=");
    EXPECT_EQ(u.options.at(0).second, "&");
}

TEST(Url, TakesIpv6LiteralsInBrackets)
{
    auto const u = read("amqp://[::1]:5673/q");
    EXPECT_EQ(u.host, "::1");
    EXPECT_EQ(u.port, 5673);
    EXPECT_EQ(u.to_string(), "amqp://[::1]:5673");
    EXPECT_EQ(read("amqp://[fe80::1]").port, 5672);
}

// [RFC 6874]; and as ip(8) prints it, for that is what people copy.
TEST(Url, TakesTheZoneOfALinkLocalAddress)
{
    for (auto const* const text : {"amqp://[fe80::1%25eth0]:5673", "amqp://[fe80::1%eth0]:5673"}) {
        auto const u = read(text);
        EXPECT_EQ(u.host, "fe80::1%eth0");
        EXPECT_EQ(u.host_for_peer(), "fe80::1");
        EXPECT_EQ(u.to_string(), "amqp://[fe80::1%25eth0]:5673");
    }
}

TEST(Url, TakesSchemesInEitherCase)
{
    EXPECT_TRUE(read("AMQPS://h").tls);
    EXPECT_EQ(read("Amqp://h").port, 5672);
    EXPECT_TRUE(read("WSS://h/Path").websocket);
    EXPECT_EQ(read("WSS://h/Path").websocket_path, "/Path");
    EXPECT_NE(fault_of("HTTP://h").find("an unknown scheme"), std::string::npos);
}

TEST(Url, TellsAMissingPasswordFromAnEmptyOne)
{
    EXPECT_EQ(read("amqp://u@h").password, std::nullopt);
    EXPECT_EQ(read("amqp://u:@h").password, "");
}

TEST(Url, FaultsNameTheCharacterAndTheWayOut)
{
    EXPECT_EQ(fault_of("http://h"),
              "invalid URL at character 1: an unknown scheme; begin with amqp://, amqps://, ws:// "
              "or wss://");
    EXPECT_NE(fault_of("amqp://h:99999").find("at character 10: a port"), std::string::npos);
    EXPECT_NE(fault_of("amqp://h:0").find("from 1 to 65535"), std::string::npos);
    EXPECT_NE(fault_of("amqp://h:").find("leave ':' and port out"), std::string::npos);
    EXPECT_NE(fault_of("amqp://").find("no host"), std::string::npos);
    EXPECT_NE(fault_of("").find("no host"), std::string::npos);
    EXPECT_NE(fault_of("amqp://:p@h").find("empty user"), std::string::npos);
    EXPECT_NE(fault_of("amqp://[::1").find("without its ']'"), std::string::npos);
    EXPECT_NE(fault_of("amqp://[::1]x").find("after the ']'"), std::string::npos);
    EXPECT_NE(fault_of("amqp://::1").find("IPv6 address in brackets"), std::string::npos);
    for (auto const* const qpid : {"amqp:ssl:h:5671", "amqp:tcp:h", "ssl:h:5671", "amqp:h:5672",
                                   "amqp:u/secret@ssl:h:5671", "amqps:h"})
        EXPECT_NE(fault_of(qpid).find("amqps://HOST:PORT"), std::string::npos) << qpid;
    EXPECT_NE(fault_of("amqp:99999").find("a port"), std::string::npos);
    EXPECT_NE(fault_of("amqp://h/%4").find("at character 10: a '%'"), std::string::npos);
    EXPECT_NE(fault_of("amqp://h/%zz").find("%25"), std::string::npos);
    EXPECT_NE(fault_of("amqp://h/a b").find("blank"), std::string::npos);
    EXPECT_NE(fault_of("amqp://h?x").find("name=value"), std::string::npos);
    EXPECT_NE(fault_of("amqp://h#f").find("%23"), std::string::npos);
}

TEST(Url, FaultsNeverRepeatAPassword)
{
    for (auto const* const text :
         {"amqp://u:s3cret%@h", "amqp://u:s3cret/x@h", "amqp://u:s3 cret@h",
          "amqp://u:s3cret@h:port", "amqp://u:s3cret@", "amqp://u:12/s3cret@h"}) {
        auto const fault = fault_of(text);
        EXPECT_EQ(fault.find("s3"), std::string::npos) << fault;
        EXPECT_EQ(fault.find("12/"), std::string::npos) << fault;
    }
}

TEST(Url, TextHasNoCredentials) { EXPECT_EQ(read("amqp://u:p@h/q").to_string(), "amqp://h:5672"); }

TEST(Url, AHostCannotHideAnotherNorALineOfHttp)
{
    for (auto const* const host :
         {"a%00.example.org", "a%0d%0aX", "a%2fb", "a%40b", "[::1\r\n]", "[::1%25a%00]"})
        EXPECT_NE(fault_of(std::string{"wss://"} + host).find("a host with"), std::string::npos)
            << host;
    EXPECT_NE(fault_of("amqps://h?name=a%00b").find("%00"), std::string::npos);
}

TEST(Url, PartOfTheCredentialsIsNeverTakenForTheHost)
{
    for (auto const* const text :
         {"amqp://bob@example.org:7001/rest@host:7002/q", "bob@example.org:7001/rest@host",
          "amqp://bob@example.org:1?a=b@host", "amqp://bob:p@ss/word@host:5672/q",
          "amqp://domain/bob:pw@[::1]:5672"})
        EXPECT_NE(fault_of(text).find("%2F"), std::string::npos) << text;
    EXPECT_EQ(read("amqp://bob@example.org:pw@host:1/q").user, "bob@example.org");
    EXPECT_EQ(read("amqp://bob:pw@host:1/orders@eu1").path, "orders@eu1");
    EXPECT_EQ(read("amqp://host/orders@eu").path, "orders@eu");
}

TEST(Url, AnAddressMayContainAScheme)
{
    for (auto const* const text :
         {"h:1/topic://news", "u:p@h/topic://news", "amqp://h/topic://news"})
        EXPECT_EQ(read(text).path, "topic://news");
    EXPECT_FALSE(read("h?name=a://b").has_scheme);
}

TEST(Url, RedactionHidesSecretsAndKeepsTheRest)
{
    EXPECT_EQ(redact_credentials("amqp://u:hush@h:1/q"), "amqp://u:***@h:1/q");
    for (auto const* const text :
         {"u:hush@h", "amqp:/u:hush@h", "--url=amqp://u@x:a/ @hush@h", "redis://:hush@h",
          "amqp://u:hush", "--Password=hush", "ws://h?token=a@hush", "amqp://u:hushkey=x@h",
          "Endpoint=sb://h/;SharedAccessKey=hush", "\n-----BEGIN hush"})
        EXPECT_EQ(redact_credentials(text).find("hush"), std::string::npos) << text;
    for (auto const* const text :
         {"", "amqp://h:1/topic://news", "amqp://[::1]:1", "amqp://u@h:1", "a=b"})
        EXPECT_EQ(redact_credentials(text), text);
}

}  // namespace
}  // namespace sluice::net::url_test
