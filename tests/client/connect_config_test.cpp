// The keys of connect.json. interop/client/connecting.py tests the lookup order.
#include <sluice/client/connect_config.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

namespace sluice::test::connect_config_test {
namespace {

using client::parse_connect_config;
using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using testing::ThrowsMessage;

TEST(ConnectConfig, DefaultsToVerifiedTlsOnLocalhost)
{
    for (auto const* const text :
         {"{}", R"({"host": null, "user": "", "sasl": null, "tls": {}})"}) {
        auto const config = parse_connect_config(text);
        EXPECT_EQ(config.url, "amqps://localhost:5671");
        EXPECT_TRUE(config.options.tls.verify);
        EXPECT_FALSE(config.options.user);
        EXPECT_FALSE(config.options.allow_plain_unencrypted);
        EXPECT_EQ(config.options.sasl, client::sasl_choice::automatic);
    }
}

TEST(ConnectConfig, ReadsEveryKey)
{
    auto const config = parse_connect_config(R"({
        "scheme": "amqps", "host": "broker.example", "port": 15671,
        "user": "ann@eu", "password": "p@ss/\u00e9//%41",
        "sasl": {"enable": true, "mechanisms": ["EXTERNAL", "PLAIN"], "allow_insecure": true},
        "tls": {"cert": "ann.pem", "key": "ann.key", "ca": "C:\\ca.pem", "verify": false}})");
    auto const& o = config.options;
    EXPECT_EQ(config.url, "amqps://broker.example:15671");
    EXPECT_EQ(o.user, "ann@eu");
    EXPECT_EQ(o.password, "p@ss/\xc3\xa9//%41");
    EXPECT_THAT(o.sasl_mechanisms, ElementsAre("EXTERNAL", "PLAIN"));
    EXPECT_TRUE(o.allow_plain_unencrypted);
    EXPECT_EQ(o.tls.cert_file, "ann.pem");
    EXPECT_EQ(o.tls.key_file, "ann.key");
    EXPECT_EQ(o.tls.ca_file, "C:\\ca.pem");
    EXPECT_FALSE(o.tls.verify);
    EXPECT_FALSE(o.tls.allow_common_name);
    EXPECT_TRUE(parse_connect_config(R"({"tls": {"allow_common_name": true}})")
                    .options.tls.allow_common_name);
    EXPECT_EQ(parse_connect_config(R"({"sasl": {"enable": false}})").options.sasl,
              client::sasl_choice::none);
    EXPECT_THAT(parse_connect_config(R"({"sasl": {"mechanisms": "PLAIN ANONYMOUS"}})")
                    .options.sasl_mechanisms,
                ElementsAre("PLAIN", "ANONYMOUS"));
}

TEST(ConnectConfig, ReadsTheKeyWithWhichRheaTurnsSaslOff)
{
    EXPECT_EQ(parse_connect_config(R"({"sasl": {"enabled": false}})").options.sasl,
              client::sasl_choice::none);
    EXPECT_EQ(parse_connect_config(R"({"sasl": {"enabled": true, "enable": true}})").options.sasl,
              client::sasl_choice::automatic);
}

TEST(ConnectConfig, ReadsEveryKeyThatRheaDocuments)
{
    auto const config = parse_connect_config(R"({
        "scheme": "amqps", "host": "broker.example", "port": "amqps",
        "user": "ann", "password": "secret",
        "sasl": {"enabled": true}, "sasl_mechanisms": ["EXTERNAL", "PLAIN"],
        "tls": {"key": "ann.key", "cert": "ann.pem", "ca": "ca.pem"}, "verify": false})");
    EXPECT_THAT(config.options.sasl_mechanisms, ElementsAre("EXTERNAL", "PLAIN"));
    EXPECT_FALSE(config.options.tls.verify);

    auto const both = parse_connect_config(R"({
        "sasl": {"mechanisms": ["ANONYMOUS"]}, "sasl_mechanisms": "ANONYMOUS",
        "tls": {"verify": true}, "verify": true})");
    EXPECT_THAT(both.options.sasl_mechanisms, ElementsAre("ANONYMOUS"));
    EXPECT_TRUE(both.options.tls.verify);
}

TEST(ConnectConfig, ReadsPortsHostsAndComments)
{
    std::vector<std::pair<char const*, char const*>> const cases{
        {R"({"scheme": "amqp"})", "amqp://localhost:5672"},
        {R"({"port": "amqp"})", "amqps://localhost:5672"},
        {R"({"port": "443"})", "amqps://localhost:443"},
        {R"({"host": "::1"})", "amqps://[::1]:5671"},
        {R"({"host": "[::1]"})", "amqps://[::1]:5671"},
        {"\xef\xbb\xbf// a\r\n{/* b */ \"port\": 1, // c\r\n} // d", "amqps://localhost:1"},
        {R"({"$schema": "s", "_old": {"port": [2]}, "port": 1})", "amqps://localhost:1"}};
    for (auto const& [text, url] : cases) EXPECT_EQ(parse_connect_config(text).url, url) << text;
}

TEST(ConnectConfig, AnErrorNamesTheKeyOrLineAndNoSecret)
{
    std::vector<std::pair<std::string, char const*>> const cases{
        {" \n", "is empty"},
        {R"(["hunter2"])", "must be a JSON object"},
        {"{\n\"user\": \"ann\"\n  \"password\": \"hunter2\"}", "line 3, column 3"},
        {R"({"password": "hunter2)", "invalid JSON at line 1"},
        {R"({} {"password": "hunter2"})", "text after the object"},
        {R"({"pasword": "hunter2"})", "'pasword' is unknown"},
        {R"({"tls": {"cacert": "ca.pem"}})", "'tls.cacert' is unknown"},
        {R"({"tls": {"verify": true, "verify": false}})", "'tls.verify' appears twice"},
        {R"({"tls": {"verify": false, "allow_common_name": true}})", "has no effect"},
        {R"({"tls": true})", "tls must be an object"},
        {R"({"tls": {"verify": "false"}})", "tls.verify must be true or false"},
        {R"({"tls": {"key": "hunter2"}})", "without tls.cert"},
        {R"({"scheme": "amqp", "tls": {"verify": true}})", "does not use TLS"},
        {R"({"scheme": "http"})", "scheme must be"},
        {R"({"host": "amqp://ann:hunter2@broker"})", "host must be"},
        {R"({"host": "broker:5672"})", "host must be"},
        {R"({"host": ""})", "host must be"},
        {R"({"port": 65536})", "port must be"},
        {R"({"port": 56.72})", "port must be"},
        {R"({"port": [1]})", "port must be"},
        {R"({"user": "ann", "password": 1234})", "password must be a string"},
        {R"({"user": "ann", "password": "hunter2\u0000"})", "password contains a NUL"},
        {R"({"password": "hunter2"})", "without a user"},
        {R"({"user": "ann", "sasl": {"enable": false}})", "sasl.enable is false"},
        {R"({"sasl": {"enable": false, "enabled": true}})", "contradicts"},
        {R"({"tls": {"verify": true}, "verify": false})", "tls.verify contradicts verify"},
        {R"({"scheme": "amqp", "verify": true})", "does not use TLS"},
        {R"({"sasl": {"mechanisms": "PLAIN"}, "sasl_mechanisms": "EXTERNAL"})", "contradicts"},
        {R"({"sasl": {"enabled": false}, "sasl_mechanisms": "PLAIN"})", "sasl_mechanisms is set"},
        {R"({"sasl_mechanisms": ["GSSAPI"]})", "sasl_mechanisms: 'GSSAPI' is not supported"},
        {R"({"sasl": {"mechanisms": []}})", "one or more names"},
        {R"({"sasl": {"mechanisms": ["PLAIN", 1]}})", "one or more names"},
        {R"({"sasl": {"mechanisms": ["GSSAPI"]}})", "'GSSAPI' is not supported"},
        {"{}" + std::string(std::size_t{1} << 20, ' '), "limit of 1 MiB"}};
    for (auto const& c : cases)
        EXPECT_THAT(
            [&] { parse_connect_config(c.first); },
            ThrowsMessage<boost::system::system_error>(
                AllOf(HasSubstr(c.second), Not(HasSubstr("hunter2")), Not(HasSubstr("sluice:")))));
}

TEST(ConnectConfig, AFileOfAnySizeIsToldTheSameLimit)
{
    auto const file = testing::TempDir() + "sluice-large-connect.json";
    std::ofstream{file}.close();
    for (auto const mebibytes : {2U, 80U}) {
        std::filesystem::resize_file(file, mebibytes << 20);
        EXPECT_THAT(
            [&] { client::read_connect_config(file); },
            ThrowsMessage<boost::system::system_error>(testing::EndsWith("limit of 1 MiB")));
    }
    std::filesystem::remove(file);
}

}  // namespace
}  // namespace sluice::test::connect_config_test
