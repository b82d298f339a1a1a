// How consumers and receivers treat returned messages and outages, in virtual time.
#include "client/state/consumer_policy.hpp"
#include "client/state/kept_messages.hpp"

#include <gmock/gmock.h>

#include <chrono>
#include <optional>
#include <string_view>

namespace sluice::client::detail::returned_messages_test {
namespace {

using namespace std::chrono_literals;
using action = consumer_policy::action;
using custody = consumer_policy::custody;

constexpr message_identity first{.fingerprint = 1, .has_id = true};
constexpr message_identity second{.fingerprint = 2, .has_id = true};
constexpr message_identity unrelated{.fingerprint = 3, .has_id = true};
constexpr std::string_view order = "order 7";

struct timed_policy : consumer_policy {
    explicit timed_policy(consumer_rules const& rules) : consumer_policy{rules} {}

    /// The next step of this kind, if it comes within `time`.
    std::optional<step> await(action wanted, clock_time time = 10s)
    {
        for (auto const end = now + time; now < end; now += 50ms)
            if (auto const due = next(now); due.what == wanted)
                return due;
        return std::nullopt;
    }
    slot arrive(message_identity const& identity, std::optional<std::string_view> group = {},
                std::size_t size = 10)
    {
        EXPECT_TRUE(await(action::take));
        return on_arrival({.size = size, .group = group, .identity = identity}, now).message;
    }
    /// The message that is tried next, if one is within `time`.
    std::optional<slot> next_try(clock_time time = 10s)
    {
        auto const due = await(action::run, time);
        return due ? std::optional{due->message} : std::nullopt;
    }

    clock_time now{};
};

// ---- a group whose first message has gone back, and does not come again

void roll_back_first_of_two(timed_policy& policy)
{
    auto const running = policy.arrive(first, order);
    policy.arrive(second, order);
    policy.on_failure(running, first, custody::rolled_back, policy.now);
}

/// When the group goes on, while other messages arrive and end with `result`.
std::optional<clock_time> end_of_wait(void (consumer_policy::*result)(message_slot, clock_time))
{
    timed_policy policy{{.concurrency = 2}};
    roll_back_first_of_two(policy);
    for (auto now = 1s; now < 30min; now += 1s) {
        if (policy.next(now).what == action::run)
            return now;
        (policy.*result)(policy.on_arrival({.identity = unrelated}, now).message, now);
    }
    return std::nullopt;
}

TEST(GroupOfAReturnedMessage, GoesOnAfterTenMinutesWhileOtherMessagesSucceed)
{
    EXPECT_THAT(end_of_wait(&consumer_policy::on_success),
                testing::Optional(testing::AllOf(testing::Ge(10min), testing::Le(11min))));
}

TEST(GroupOfAReturnedMessage, KeepsItsOrderWhileNothingSucceeds)
{
    EXPECT_EQ(end_of_wait(&consumer_policy::on_declined), std::nullopt);
}

TEST(GroupOfAReturnedMessage, GoesOnAfterTenMinutesWithoutASuccessIfTheConsumerIsFull)
{
    timed_policy policy{{.concurrency = 2, .held_bytes_max = 1'000}};
    roll_back_first_of_two(policy);
    policy.arrive(unrelated);  // Its handler does not return.
    policy.arrive({.fingerprint = 4, .has_id = true}, order, 1'000);
    ASSERT_TRUE(policy.is_full());
    EXPECT_EQ(policy.next_try(9min), std::nullopt);
    EXPECT_TRUE(policy.next_try(2min));
}

// ---- one worker's order after rejections

/// Whether a new message is taken within `retry_for`, while one fails again and again. Before that,
/// the handler has rejected this many messages in a row, each at its third try.
bool is_passed_after(int rejections)
{
    timed_policy policy{{}};
    auto const fail_once = [&](message_slot message) {
        policy.on_failure(message, first, custody::here, policy.now);
    };
    for (int i = 0; i < rejections; ++i) {
        fail_once(policy.arrive(first));
        fail_once(policy.next_try().value());
        policy.on_declined(policy.next_try().value(), policy.now);
    }
    fail_once(policy.arrive(first));
    for (auto const end = policy.now + 29s; policy.now < end; policy.now += 50ms) {
        auto const due = policy.next(policy.now);
        if (due.what == action::take)
            return true;
        if (due.what == action::run)
            fail_once(due.message);
    }
    return false;
}

TEST(OrderOfOneWorker, HoldsUntilFiveMessagesInARowAreGivenUp)
{
    for (int rejections = 0; rejections < 5; ++rejections)
        EXPECT_FALSE(is_passed_after(rejections)) << rejections;
    EXPECT_TRUE(is_passed_after(5));
}

/// How long three messages with five tries each hold up the next one.
clock_time time_behind_bad_messages(bool follows_rejection)
{
    timed_policy policy{{.attempts_max = 5}};
    if (follows_rejection) {
        policy.on_failure(policy.arrive(first), first, custody::here, policy.now);
        policy.on_declined(policy.next_try().value(), policy.now);
    }
    auto const began = policy.now;
    for (int i = 0; i < 3; ++i) {
        policy.on_failure(policy.arrive(first), first, custody::here, policy.now);
        for (int tries = 1; tries < 5; ++tries)
            policy.on_failure(policy.next_try().value(), first, custody::here, policy.now);
    }
    policy.arrive(second);
    return policy.now - began;
}

TEST(OrderOfOneWorker, CostsNoMoreTimeAfterARejection)
{
    EXPECT_EQ(time_behind_bad_messages(true).count(), time_behind_bad_messages(false).count());
}

// ---- messages that get no try during an outage

using skip = void (consumer_policy::*)(message_slot, clock_time);

/// How long it takes to give up 20 messages, if `count` others are skipped before each.
clock_time time_to_give_up(int count, skip how)
{
    timed_policy policy{{.attempts_max = 1}};
    for (int i = 0; i < 20; ++i) {
        for (int n = 0; n < count; ++n) (policy.*how)(policy.arrive(second), policy.now);
        policy.on_failure(policy.arrive(first), first, custody::here, policy.now);
    }
    return policy.now;
}

TEST(PaceOfLastTries, IsTheSameWithSkippedMessagesBetweenThem)
{
    auto const plain = time_to_give_up(0, nullptr);
    EXPECT_GT(plain, 30s);
    for (auto const how : {&consumer_policy::on_expired, &consumer_policy::on_lost}) {
        for (auto const count : {1, 2, 40})
            EXPECT_EQ(time_to_give_up(count, how).count(), plain.count()) << count;
    }
}

// ---- a message with the same content arrives before the handler has returned

/// Whether the group goes on with `twin`. Otherwise it has to wait for the real redelivery.
bool is_taken_for_redelivery(message_identity const& failed, custody where,
                             message_identity const& twin)
{
    timed_policy policy{{.concurrency = 2}};
    auto const running = policy.arrive(failed, order);
    policy.arrive(second, order);
    auto const early = policy.arrive(twin, order);
    policy.on_failure(running, failed, where, policy.now);
    auto const next = policy.next_try();
    EXPECT_EQ(next.value_or(early), early) << "another message has passed the failed one";
    return next.has_value();
}

TEST(EarlyRedelivery, NeedsNoIdOrDeliveryCountIfTheHandlerHasReleasedTheMessage)
{
    EXPECT_TRUE(is_taken_for_redelivery({.fingerprint = 1}, custody::returned, {.fingerprint = 1}));
}

TEST(EarlyRedelivery, NeedsAnIdOrAHigherDeliveryCountAfterARollback)
{
    message_identity const failed{.fingerprint = 1};
    EXPECT_FALSE(is_taken_for_redelivery(failed, custody::rolled_back, failed));
    EXPECT_TRUE(is_taken_for_redelivery(failed, custody::rolled_back,
                                        {.fingerprint = 1, .delivery_count = 1}));
}

TEST(EarlyRedelivery, IsNoneIfTheBrokerSaysThatItIsAFirstDelivery)
{
    auto twin = first;
    twin.redelivered = false;
    EXPECT_FALSE(is_taken_for_redelivery(first, custody::rolled_back, twin));
}

TEST(RedeliveryWithoutAnId, KeepsItsAttemptsIfTheBrokerMarksItAsRedelivered)
{
    timed_policy policy{{.concurrency = 2}};
    message_identity identity{.fingerprint = 1};
    policy.on_failure(policy.arrive(identity), identity, custody::lost, policy.now);
    identity.redelivered = true;
    EXPECT_EQ(policy.history(policy.arrive(identity)).attempts, 1U);
}

// ---- outages

TEST(ConsumerOutage, ALostMessageFreesItsWorker)
{
    timed_policy policy{{}};
    policy.on_lost(policy.arrive(first), policy.now);
    EXPECT_EQ(policy.running(), 0U);
    EXPECT_TRUE(policy.await(action::take));
}

TEST(ConsumerOutage, AFailingMessageIsNotReleasedWhileTheConsumerIsPausedOrCutOff)
{
    auto const is_released = [](bool is_paused, bool is_cut_off) {
        message_identity const identity{.fingerprint = 1, .has_id = true, .is_releasable = true};
        timed_policy policy{{.concurrency = 2}};
        auto const failing = policy.arrive(identity);
        policy.on_failure(failing, identity, custody::here, policy.now);
        EXPECT_EQ(policy.next_try(), failing);
        policy.set_paused(is_paused);
        policy.set_cut_off(is_cut_off);
        return policy.on_failure(failing, identity, custody::here, 1min).what
               == failure_verdict::release;
    };
    EXPECT_TRUE(is_released(false, false));
    EXPECT_FALSE(is_released(true, false));
    EXPECT_FALSE(is_released(false, true));
}

TEST(ConsumerOutage, AFailingMessageOfALogIsKeptBeyondTheBrokersTimeout)
{
    timed_policy policy{{.concurrency = 2, .keep_failed = false, .hold_max = 20min}};
    auto const failing = policy.arrive(first);
    policy.now += 21min;
    for (int i = 0; i < 3; ++i) {
        policy.on_failure(failing, first, custody::only_here, policy.now);
        ASSERT_EQ(policy.next_try(), failing);
    }
}

TEST(ConsumerOutage, MessagesBehindASlowHandlerAreNoStall)
{
    timed_policy full{{.concurrency = 2, .held_bytes_max = 1'000}};
    full.arrive(first, order);
    full.arrive(second, order);
    full.arrive(unrelated, order, 1'000);
    ASSERT_TRUE(full.is_full());
    EXPECT_FALSE(full.is_stalled(1h));

    timed_policy idle{{.concurrency = 2, .broker_limits_unsettled_bytes = true}};
    idle.arrive(first, order);
    idle.arrive(second, order, consumer_rules::near_broker_limit_bytes);
    ASSERT_TRUE(idle.await(action::take));
    EXPECT_FALSE(idle.is_stalled(1h));
}

TEST(ConsumerOutage, ReturnsOnPurposeSlowNewMessagesOnlyAfterALongRun)
{
    timed_policy policy{{.concurrency = 2}};
    std::uint64_t returned = 0;
    while (!policy.is_probing() && returned < 2'000) {
        message_identity const identity{.fingerprint = ++returned, .has_id = true};
        policy.on_failure(policy.arrive(identity), identity, custody::returned, policy.now);
    }
    EXPECT_THAT(returned, testing::AllOf(testing::Ge(1'024U), testing::Le(1'030U)));
}

// ---- a receiver's last tries, which it delays only in an outage

using ending = kept_messages::ending;

void fail_three(kept_messages& kept)
{
    for (kept_messages::key id = 1; id <= 3; ++id) kept.on_failure(id, 10, 0ms, 0ms);
}

TEST(LastTries, AreNotDelayedByARejectionThatFollowsASuccess)
{
    kept_messages kept{1'000, 5s};
    kept.on_failure(8, 10, 0ms, 0ms);
    kept.on_end(9, ending::succeeded, 0ms);
    kept.on_end(8, ending::given_up, 0ms);
    fail_three(kept);
    EXPECT_THAT(kept.review(10, 1s).retry, testing::ElementsAre(1U, 2U, 3U));
}

TEST(LastTries, AreNotDelayedForMessagesThatFailedBeforeASuccess)
{
    kept_messages kept{1'000, 5s};
    fail_three(kept);
    kept.on_end(9, ending::succeeded, 0ms);
    kept.on_failure(8, 10, 0ms, 0ms);
    kept.on_end(8, ending::given_up, 0ms);
    EXPECT_THAT(kept.review(10, 1s).retry, testing::ElementsAre(1U, 2U, 3U));
}

}  // namespace
}  // namespace sluice::client::detail::returned_messages_test
