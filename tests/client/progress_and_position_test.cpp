// What counts as progress of a send, and how a receiver notices that its log was replaced.
#include "client/state/log_position.hpp"
#include "client/state/send_ledger.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/message.hpp>

#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <string>

namespace sluice::client::detail::progress_and_position_test {
namespace {

struct SendProgress : testing::Test {
    send_ledger<write_progress> sends;
    std::array<std::uint64_t, 3> const keys{sends.add({}).id, sends.add({}).id, sends.add({}).id};

    SendProgress() { sample(); }
    write_progress& written(std::size_t send) { return sends.find(keys.at(send))->call; }
    /// '+' for each pending send that has advanced, '.' for the others.
    std::string sample()
    {
        std::string out;
        sends.sample_progress(std::identity{},
                              [&](auto const&, bool advanced) { out += advanced ? '+' : '.'; });
        return out;
    }
};

TEST_F(SendProgress, BytesAdvanceTheirSendAndThoseBehindIt)
{
    written(1) = {.bytes = 100, .partial = true};
    EXPECT_EQ(sample(), ".++");
    EXPECT_EQ(sample(), "...");
}

TEST_F(SendProgress, AnOutcomeDoesNotAdvanceAnEarlierSend)
{
    sends.apply(*sends.find(keys[1]), send_event::completed);
    EXPECT_EQ(sample(), ".+");
}

TEST_F(SendProgress, WritingAWholeMessageAgainIsNoProgress)
{
    written(0) = {.bytes = 100};
    EXPECT_EQ(sample(), "+++");
    written(0) = {};
    EXPECT_EQ(sample(), "...");
    written(0) = {.bytes = 100};
    EXPECT_EQ(sample(), "...");
}

TEST_F(SendProgress, ALargeMessageAdvancesWhileItIsWrittenAgain)
{
    written(0) = {.bytes = 900, .partial = true};
    sample();
    written(0) = {.bytes = 100, .partial = true};
    sample();
    written(0) = {.bytes = 200, .partial = true};
    EXPECT_EQ(sample(), "+++");
}

/// A reader that has settled the messages 0 to 4, and attaches again.
struct AnchoredLog : testing::Test {
    using enum log_position::arrival;
    log_position log{"x-stream-offset"};

    AnchoredLog()
    {
        for (std::int64_t offset = 0; offset < 5; ++offset) {
            arrives(offset, "old");
            log.on_settled(offset);
        }
        log.on_reattach_at_anchor();
    }
    log_position::arrival arrives(std::int64_t offset, char const* body)
    {
        message m{body};
        m.message_annotations["x-stream-offset"] = offset;
        std::optional<std::int64_t> position;
        return log.on_message(encoded(m), position);
    }
};

TEST_F(AnchoredLog, TheSameAnchorIsNotDeliveredAgain)
{
    EXPECT_EQ(log.anchor(), 4);
    EXPECT_EQ(arrives(4, "old"), duplicate);
    EXPECT_EQ(arrives(5, "old"), deliver);
}

TEST_F(AnchoredLog, AnotherMessageAtTheAnchorMeansThatTheLogWasReplaced)
{
    EXPECT_EQ(arrives(4, "new"), restarted);
    EXPECT_EQ(arrives(5, "new"), deliver);
}

TEST_F(AnchoredLog, TheAnchorAloneMayHaveExpired) { EXPECT_EQ(arrives(5, "old"), deliver); }

TEST_F(AnchoredLog, ALaterStartIsAGap) { EXPECT_EQ(arrives(6, "old"), skipped); }

}  // namespace
}  // namespace sluice::client::detail::progress_and_position_test
