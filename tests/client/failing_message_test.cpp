// The share of time and the log line that every way of receiving has.
#include "client/state/failing_message.hpp"
#include "support/seed.hpp"

#include <sluice/codec/codec.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>

namespace sluice::client::detail::failing_message_test {
namespace {

using namespace std::chrono_literals;

TEST(RetryShare, FailedRetriesTakeAQuarterOfTheTimeWhileOthersSucceed)
{
    std::mt19937 random{test::test_seed()};
    for (auto const longest : {10U, 1'000U, 60'000U}) {
        retry_share share{5s};
        clock_time now{};
        clock_time spent{};
        for (int i = 0; i < 1'000; ++i) {
            auto const started = now = std::max(now, share.next_retry());
            ASSERT_LE(4 * spent, now + retry_share::burst);
            now += clock_time{random() % longest};
            spent += now - started;
            share.on_failure(started, now);
            share.on_success(now);
        }
    }
}

TEST(RetryShare, AnOutageDelaysNoRetryBeyondTheLongestPauseAndLeavesNoDebt)
{
    retry_share share{5s};
    clock_time now{};
    for (int i = 0; i < 100; ++i) {
        share.on_failure(now, now + 30s);
        now += 30s;
        ASSERT_LE(share.next_retry(), now + 5s);
        now = share.next_retry();
    }
    share.on_success(now);
    EXPECT_LE(share.next_retry(), now);
}

TEST(FailureReport, KeepsThePeersTextOnOneLine)
{
    message m{"body"};
    m.properties.message_id = "order\n\x1b[2J";
    auto const label = message_label(encoded(m), 7);
    auto const line =
        failure_report{.source = "receiver", .label = label, .tries = 3, .cause = "a\r\nb"}.line();
    EXPECT_THAT(line, testing::HasSubstr("order"));
    EXPECT_EQ(line.find_first_of("\n\r\x1b"), std::string::npos);
}

TEST(FailureReport, AMessageThatFailsForAnHourGetsFewLines)
{
    int lines = 0;
    for (std::uint64_t failures = 1; failures <= 730; ++failures)
        lines += is_reported(failures) ? 1 : 0;
    EXPECT_GE(lines, 10);
    EXPECT_LE(lines, 20);
}

}  // namespace
}  // namespace sluice::client::detail::failing_message_test
