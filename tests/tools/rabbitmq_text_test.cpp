#include "tools/common/rabbitmq_text.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::tools::rabbitmq_text_test {
namespace {

using namespace std::chrono_literals;
using rabbitmq::stream_offset;
using testing::HasSubstr;
using testing::ThrowsMessage;

TEST(RabbitMqText, AUrlPathIsEncodedOnce)
{
    EXPECT_EQ(rabbitmq_address("queues/q", "queues/q"), "/queues/q");
    EXPECT_EQ(rabbitmq_address("queues/a/b", "queues/a%2Fb"), "/queues/a%2Fb");
    EXPECT_EQ(rabbitmq_address("/queues/a b", "/queues/a%20b"), "/queues/a%20b");
    EXPECT_EQ(rabbitmq_address("queues/a%2Fb", "queues/a%252Fb"), "/queues/a%252Fb");
    EXPECT_EQ(rabbitmq_address("exchanges/x/y/#", "exchanges/x%2Fy/%23"), "/exchanges/x%2Fy/%23");
    EXPECT_EQ(rabbitmq_address("/queues/a b", ""), "/queues/a%20b");
}

TEST(RabbitMqText, AnAddressThatTheBrokerCanReadIsKept)
{
    EXPECT_EQ(rabbitmq_address("/queues/a%2Fb", "/queues/a%252Fb"), "/queues/a%2Fb");
    EXPECT_EQ(rabbitmq_address("/queues/q", "%2Fqueues%2Fq"), "/queues/q");
    EXPECT_EQ(rabbitmq_address("/amq/queue/q", "/amq/queue/q"), "/amq/queue/q");
    EXPECT_EQ(rabbitmq_address("a b", "a%20b"), "a b");
}

TEST(RabbitMqText, ABadAddressNamesItsPart)
{
    for (auto const& [address, fault] :
         {std::pair{"/queues/a/b", "queue name 'a/b' contains a '/'"},
          {"/queues/100%", "queue name '100%' contains a stray '%'"},
          {"/queues/%4", "stray '%'"},
          {"/queues/", "queue name is empty"},
          {"/exchanges/x/a/b", "routing key 'a/b'"}}) {
        std::string const typed = address;
        EXPECT_THAT([&] { rabbitmq_address(typed, ""); },
                    ThrowsMessage<std::exception>(HasSubstr(fault)));
    }
}

TEST(RabbitMqText, ReadsEveryFormOfOffset)
{
    std::chrono::system_clock::time_point const now{1'000'000s};
    EXPECT_EQ(parse_stream_offset("last", now), stream_offset{rabbitmq::stream_position::last});
    EXPECT_EQ(parse_stream_offset("42", now), stream_offset{std::int64_t{42}});
    EXPECT_EQ(parse_stream_offset("1.5h", now), stream_offset{now - 90min});
    EXPECT_EQ(parse_stream_offset("999999d", now), stream_offset{now - 1'000'000s});
    EXPECT_EQ(parse_stream_offset("1970-01-12T13:46:41Z", now), stream_offset{now + 1s});
    for (auto const* const same :
         {"1970-01-12T14:46:40+01:00", "1970-01-12t08:16:40.25-05:30", "1970-01-12 13:46:40z"})
        EXPECT_EQ(parse_stream_offset(same, now), stream_offset{now}) << same;
    for (auto const* const bad :
         {"", "2026-01-31T12:00:00", "2026-01-31T12:00:00+24:00", "2026-01-31T12:00:00.Z", "-1",
          "-1h", "frist", "1.5", "9223372036854775808", "2026-02-30T00:00:00Z"})
        EXPECT_THAT([&] { parse_stream_offset(bad, now); },
                    ThrowsMessage<std::invalid_argument>(HasSubstr("--offset")));
}

}  // namespace
}  // namespace sluice::tools::rabbitmq_text_test
