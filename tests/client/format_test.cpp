// std::format of outcomes, failures and the client's enumerations.
#include <sluice/client/lean.hpp>

#include <gtest/gtest.h>

#include <format>

namespace sluice::test::client_format_test {
namespace {

using client::failure;
using client::outcome;
using client::outcome_kind;

TEST(ClientFormat, Outcomes)
{
    EXPECT_EQ(std::format("{:>10}", outcome{outcome_kind::accepted}), "  accepted");
    EXPECT_EQ(std::format("{}", outcome{}), "settled without an outcome");
}

TEST(ClientFormat, ARejectionCannotControlATerminal)
{
    // The descriptors of `rejected` and `error`. [3.4.3, 2.8.14]
    value const reason = described_value{
        std::uint64_t{0x1d}, value_list{symbol{"amqp:not-allowed"}, "a\x1b[2J\xc2\x9b"}};
    value const state = described_value{std::uint64_t{0x25}, value_list{reason}};
    bytes octets(encoded_size_bound(state));
    raw_value const raw{bytes_view{octets.data(), encode(state, octets.data())}};
    EXPECT_EQ(std::format("{}", outcome::from(outcome_kind::rejected, true, raw)),
              "rejected: amqp:not-allowed: a [2J\\u009b");
}

TEST(ClientFormat, Conditions)
{
    EXPECT_EQ(std::format("{}", amqp_error{.condition = "a\x9b", .description = "b\nc"}),
              R"(a\x9b: b c)");
}

TEST(ClientFormat, AFailureIsTheFirstOfItsTextConditionAndCode)
{
    failure f;
    EXPECT_EQ(std::format("{}", f), "no error");
    f.code = std::make_error_code(std::errc::timed_out);
    EXPECT_EQ(std::format("{}", f), f.code.message());
    f.error.condition = condition::not_found;
    EXPECT_EQ(std::format("{}", f), "amqp:not-found");
    f.text = "link to 'q\x1b[2J' detached";
    EXPECT_EQ(std::format("{}", f), R"(link to 'q\x1b[2J' detached)");
}

TEST(ClientFormat, Enumerations)
{
    EXPECT_EQ(std::format("{}", client::topic_address("news").type), "topic");
    EXPECT_EQ(std::format("{}", outcome_kind::released), "released");
    EXPECT_EQ(std::format("{}", client::connection_state::recovering), "recovering");
    EXPECT_EQ(std::format("[{:7}]", client::log_level::info), "[info   ]");
    EXPECT_EQ(std::format("{}", client::surplus_release::any_order), "any_order");
    EXPECT_EQ(std::format("{}", engine::flow_policy::strict), "strict");
}

TEST(ClientFormat, TheAuditorsEnumerationsHaveTheNamesOfItsReports)
{
    EXPECT_EQ(std::format("{} {} {}", audit::direction::from_client, audit::rule::next_outgoing_id,
                          audit::severity::violation),
              "client->server next-outgoing-id violation");
    EXPECT_EQ(std::format("{}", audit::finding{}.rule), "no rule");
}

}  // namespace
}  // namespace sluice::test::client_format_test
