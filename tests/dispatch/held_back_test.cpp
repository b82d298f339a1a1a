// When newer messages wait for one that a refused commit has returned, and when that wait ends.
#include "dispatch/recorded_core.hpp"

#include <gtest/gtest.h>

namespace sluice::test::held_back_test {
namespace {

using namespace recorded;

/// A consumer with local redelivery.
struct letters : recorded_core {
    explicit letters(bool sends_after_drain = false)
    {
        add(1, {.listens = false, .local = true, .sends_after_drain = sends_after_drain});
    }
    void refuse_commit_of(std::string_view received, std::string_view arriving_meanwhile)
    {
        arrive(received);
        EXPECT_EQ(receive(), received);
        begin(request_kind::commit);
        arrive(arriving_meanwhile);
        EXPECT_EQ(finish(error::transaction_rolled_back), error::transaction_rolled_back);
    }
};

TEST(HeldBackMessages, NoneWaitsForMessagesThatCameBackDuringTheCommit)
{
    letters consumer;
    consumer.refuse_commit_of("ab", "ab");
    EXPECT_EQ(consumer.receive(), "ab");
    consumer.arrive("c");
    EXPECT_EQ(consumer.receive(), "c");
}

TEST(HeldBackMessages, OneThatCameBackDuringTheCommitDoesNotEndTheWaitForTheOthers)
{
    letters consumer;
    consumer.refuse_commit_of("ab", "a");
    consumer.arrive("cb");
    EXPECT_EQ(consumer.receive(), "abc");
}

TEST(HeldBackMessages, EachOfTwoIdenticalMessagesGetsAPlace)
{
    letters consumer;
    consumer.refuse_commit_of("baa", "");
    consumer.arrive("aab");
    EXPECT_EQ(consumer.receive(), "baa");
}

TEST(HeldBackMessages, StayThroughAnotherRollback)
{
    letters consumer;
    consumer.refuse_commit_of("a", "b");
    EXPECT_FALSE(consumer.run(request_kind::rollback));
    consumer.arrive("a");
    EXPECT_EQ(consumer.receive(), "ab");
}

TEST(HeldBackMessages, ADrainThatAnOutageInterruptsDoesNotCountTowardsTheEndOfTheWait)
{
    letters consumer;
    consumer.refuse_commit_of("a", "b");
    consumer.complete_drains();
    consumer->link_restored(1);
    consumer.complete_drains();
    EXPECT_EQ(consumer.receive(), "");
    consumer.complete_drains();
    EXPECT_EQ(consumer.receive(), "b");
}

TEST(HeldBackMessages, AnIdenticalMessageDoesNotLetAKeptOneOvertake)
{
    letters consumer;
    consumer.refuse_commit_of("a", "ab");
    consumer.arrive("a");
    EXPECT_EQ(consumer.receive(), "aab");
}

TEST(HeldBackMessages, AnIdenticalMessageDoesNotLetABufferedOneOvertake)
{
    letters consumer{true};
    consumer.refuse_commit_of("a", "a");
    consumer.arrive("ba");
    EXPECT_EQ(consumer.receive(), "aab");
}

TEST(HeldBackMessages, TheWaitEndsAlsoIfThePeerIgnoresDrainsButNotWhileItIsSilent)
{
    letters consumer;
    consumer.refuse_commit_of("a", "b");
    for (auto drains = 0; drains < 2; ++drains) {
        for (auto timeouts = 0; timeouts < 3; ++timeouts)
            consumer.pass(core::options{}.drain_timeout);
        EXPECT_EQ(consumer.receive(), "");
        consumer->echoed(1);
    }
    EXPECT_EQ(consumer.receive(), "b");
}

}  // namespace
}  // namespace sluice::test::held_back_test
