// std::format of URLs.
#include <sluice/net/url.hpp>

#include <gtest/gtest.h>

#include <format>

namespace sluice::net::url_format_test {
namespace {

TEST(UrlFormat, LeavesOutSecrets)
{
    EXPECT_EQ(std::format("{}", parse_url("amqps://user:secret@host/orders").value()),
              "amqps://host:5671");
    EXPECT_EQ(std::format("{}", parse_url("wss://user:secret@host/path?token=secret").value()),
              "wss://host:443/path");
}

TEST(UrlFormat, EscapesControlCharactersAndPads)
{
    url redirected;
    redirected.host = "a\x1b";
    EXPECT_EQ(std::format("{:.<20}", redirected), R"(amqp://a\x1b:5672...)");
}

}  // namespace
}  // namespace sluice::net::url_format_test
