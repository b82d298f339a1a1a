// HOST:PORT as people type it.
#include "tools/common/address.hpp"

#include <gtest/gtest.h>

namespace sluice::tools::address_test {
namespace {

std::string parsed(std::string_view text, std::optional<std::uint16_t> port_default = {})
try {
    auto const a = parse_address("--listen", text, port_default);
    return a.host + " " + std::to_string(a.port);
} catch (std::invalid_argument const& e) {
    return e.what();
}

TEST(Address, IsAHostAndAPort)
{
    EXPECT_EQ(parsed("127.0.0.1:5673"), "127.0.0.1 5673");
    EXPECT_EQ(parsed("broker.example:0"), "broker.example 0");
    EXPECT_EQ(parsed("[::1]:5672"), "::1 5672");
    EXPECT_EQ(parsed("broker", 5672), "broker 5672");
    EXPECT_EQ(parsed("[::1]", 5672), "::1 5672");
}

TEST(Address, SaysWhatIsWrongWithIt)
{
    for (auto const& [text, cause] : {std::pair{"broker", "no port"},
                                      {":5672", "no host"},
                                      {"a:65536", "from 0 to 65535"},
                                      {"a:", "from 0 to 65535"},
                                      {"a:1x", "from 0 to 65535"},
                                      {"::1:5672", "IPv6 address in brackets"},
                                      {"amqp://broker:5672", "omit the scheme"},
                                      {"ann:hush@[::1]:5672", "omit any user name"},
                                      {"broker:5672/q", "path"},
                                      {"[::1:5672", "without its ']'"},
                                      {"[::1]5672", "after the ']'"}}) {
        EXPECT_NE(parsed(text).find(cause), std::string::npos) << parsed(text);
        EXPECT_EQ(parsed(text).find("hush"), std::string::npos);
    }
}

}  // namespace
}  // namespace sluice::tools::address_test
