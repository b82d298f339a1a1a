// What becomes of a job that fails, is rejected or takes long.
#include "backend_rig.hpp"
#include "channel/lease_renewals.hpp"
#include "channel/retry_delay.hpp"
#include "support/recorded_log.hpp"
#include "support/seed.hpp"

#include <sluice/channel/select.hpp>

#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>

#include <functional>
#include <future>
#include <random>
#include <thread>

namespace sluice::channels::work_queue_test {
namespace {

using namespace std::chrono_literals;
using numbers = sluice::channel<int>;

struct WorkQueue : two_connections {};  // NOLINT(readability-identifier-naming)

std::string throw_with_a_job(numbers const& c)
{
    return what_of([&] {
        auto const j = c.recv_ack();
        throw std::runtime_error{std::to_string(**j) + " after " + std::to_string(j->tries())};
    });
}

bool holds_soon(numbers const& c, std::uint64_t count)
{
    auto const end = std::chrono::steady_clock::now() + 20s;
    while (c.state().unacknowledged != count && std::chrono::steady_clock::now() < end)
        std::this_thread::sleep_for(1ms);
    return c.state().unacknowledged == count;
}

/// Sends and fails one job after another. Returns how many the channel took.
int fail_new_jobs(numbers const& c, int most)
{
    int sent = 0;
    for (; sent < most && c.try_send(sent); ++sent) c.recv_ack()->fail();
    return sent;
}

TEST_P(WorkQueue, AnExceptionCountsATryUnlessThatIsTurnedOff)
{
    auto const plain =
        numbers::open(left, "c", {.capacity = 4, .tries_max = 2, .counts_exceptions = false});
    auto const counting = numbers::open(right, "c", {.create = false, .retry_delay = 0ms});
    plain.send(1);
    EXPECT_EQ(throw_with_a_job(plain), "1 after 0");
    counting.recv_ack(20s).reset();
    EXPECT_EQ(throw_with_a_job(counting), "1 after 0");
    plain.send(2);
    ASSERT_EQ(throw_with_a_job(counting), "1 after 1");
    EXPECT_EQ(counting.recv(), 2);
    EXPECT_EQ(next_dead_letter("c.dead").value, "1");
}

TEST_P(WorkQueue, ByDefaultAJobThatThrowsReturnsAfterOneSecondAndThenAfterTwo)
{
    auto const c = numbers::open(left, "c", {.capacity = 4});
    c.send(1);
    auto const began = std::chrono::steady_clock::now();
    EXPECT_EQ(throw_with_a_job(c), "1 after 0");
    auto again = c.recv_ack(20s).value();
    EXPECT_GE(std::chrono::steady_clock::now() - began, 950ms);
    again.fail();
    EXPECT_EQ(throw_with_a_job(c), "1 after 2");
    EXPECT_GE(std::chrono::steady_clock::now() - began, 2'950ms);
}

TEST_P(WorkQueue, EightWorkersOfEachFormWorkAtOnceWhateverTheCapacity)
{
    constexpr int count = 8;
    using work = std::function<void()>;
    std::function<void(numbers const&, work const&)> const forms[] = {
        [](numbers const& c, work const& job) {
            for ([[maybe_unused]] auto const v : c) job();
        },
        [](numbers const& c, work const& job) {
            sluice::select(on_recv(c, [&](std::optional<int>) { job(); })).wait();
        },
        [](numbers const& c, work const& job) {
            auto held = c.recv_ack();
            job();
            if (held)
                held->ack();
        },
    };
    for (auto const& form : forms)
        for (auto const capacity : {0U, 1U, 2U}) {
            auto const c = numbers::open(left, "c", {.capacity = capacity});
            std::promise<void> end;
            work const job = [ended = end.get_future().share()] { ended.wait(); };
            std::vector<std::jthread> workers;
            for (int i = 0; i < count; ++i)
                workers.emplace_back(form, numbers::open(right, "c", {.create = false}), job);
            auto const failure = error_of([&] {
                for (int i = 0; i < count; ++i) c.send(i, 20s);
            });
            EXPECT_TRUE(!failure && holds_soon(c, count)) << "capacity " << capacity;
            c.close();
            end.set_value();
            workers.clear();
            c.destroy();
            ASSERT_FALSE(failure);
        }
}

TEST_P(WorkQueue, ALoopSendsItsTokenBackToAFullChannel)
{
    auto const c = numbers::open(left, "c", {.capacity = 4});
    for (auto const token : {1, 2, 3, 4}) c.send(token);
    std::vector<int> seen;
    for (auto const token : c) {
        c.send(token, 20s);
        seen.push_back(token);
        if (seen.size() == 6)
            break;
    }
    EXPECT_EQ(seen, (std::vector{1, 2, 3, 4, 1, 2}));
}

TEST_P(WorkQueue, AValueReturnsToAFullChannelAndSendersWaitUntilThereIsRoomAgain)
{
    auto const c = numbers::open(left, "c", {.capacity = 1, .retry_delay = 0ms});
    c.send(1);
    auto first = c.recv_ack().value();
    ASSERT_TRUE(c.try_send(2));
    first.fail();
    EXPECT_EQ(c.state().buffered, 2U);
    EXPECT_FALSE(c.try_send(3));
    EXPECT_EQ(c.recv(), 1);
    EXPECT_FALSE(c.try_send(3));
    EXPECT_EQ(c.recv(), 2);
    EXPECT_TRUE(c.try_send(3));
}

TEST_P(WorkQueue, AnOutageHoldsUpTheSenderUntilAJobIsAcknowledged)
{
    auto const c = numbers::open(left, "c", {.capacity = 1, .retry_delay = 1h});
    c.send(0);
    auto slow = c.recv_ack().value();
    EXPECT_EQ(fail_new_jobs(c, 100), 17);
    auto sent = c.async_send(1, boost::asio::use_future);
    slow.ack();
    ASSERT_EQ(sent.wait_for(20s), std::future_status::ready);
    c.recv_ack()->fail();
    EXPECT_EQ(fail_new_jobs(c, 100), 16);
}

TEST_P(WorkQueue, FailingJobsAmongGoodOnesHoldUpTheSenderOnlyBeyondALimit)
{
    constexpr int limit = 1'024;
    auto const c = numbers::open(left, "c", {.capacity = 2, .retry_delay = 1h});
    int failed = 0;
    for (; failed < 2 * limit && c.try_send(0); failed += fail_new_jobs(c, 10)) c.recv();
    EXPECT_EQ(failed, limit + 2);
}

TEST_P(WorkQueue, JobsThatOthersHavePassedTakeNoSlotWhenTheyFailAgain)
{
    constexpr int count = 30;
    auto const c = numbers::open(left, "c", {.capacity = count, .retry_delay = 1ms});
    auto const patient = numbers::open(right, "c", {.create = false, .retry_delay = 1h});
    std::vector<received<int>> jobs;
    for (int i = 0; i < count; ++i) {
        c.send(i);
        jobs.push_back(c.recv_ack().value());
    }
    c.send(count);
    auto good = c.recv_ack().value();
    for (auto& job : jobs) job.fail();
    auto first = patient.recv_ack(20s).value();
    good.ack();  // The failed jobs are now delayed, requeued or held.
    first.fail();
    for (int i = 1; i < count; ++i) patient.recv_ack(20s).value().fail();
    EXPECT_EQ(fail_new_jobs(patient, 100), 16 + count);
}

TEST_P(WorkQueue, APassedJobThatUsesUpItsTriesLeavesNoRoomForAnOutage)
{
    auto const c = numbers::open(left, "c", {.capacity = 1, .tries_max = 2, .retry_delay = 1ms});
    auto const patient = numbers::open(right, "c", {.create = false, .retry_delay = 1h});
    c.send(1);
    auto good = c.recv_ack().value();
    c.send(2);
    c.recv_ack()->fail();
    good.ack();
    c.recv_ack(20s).value().fail();
    EXPECT_EQ(fail_new_jobs(patient, 100), 17);
}

TEST_P(WorkQueue, AWorkerLogsEachKindOfDeadLetterThatItCauses)
{
    test::recorded_log log;
    client::container own{client::container_options{.log = log.sink()}};
    auto const on = connect_to(own, GetParam(), port());
    options const o{.capacity = 4, .tries_max = 2, .dead_letter = "dead", .retry_delay = 0ms};
    auto const c = numbers::open(on, "c", o);
    c.send(1);
    c.recv_ack()->fail();
    EXPECT_EQ(throw_with_a_job(c), "1 after 1");
    EXPECT_THAT(log.wait_for("used up its tries"),
                testing::AllOf(testing::HasSubstr("channel 'c'"), testing::HasSubstr("'dead'")));
    c.send(2);
    c.recv_ack()->reject("no \x1b[1mgood");
    EXPECT_THAT(log.wait_for("good"), testing::Not(testing::HasSubstr("\x1b")));
    sluice::channel<double>::open(left, "c", o).send(0.5);
    EXPECT_EQ(error_of([&] { c.recv(); }), errc::undecodable);
    ASSERT_NE(log.wait_for("json"), "");
    EXPECT_EQ(log.lines().size(), 3U);
}

TEST_P(WorkQueue, HundredsOfWaitingReceivesGetTheLaterSendsOfTheirHandleInOrder)
{
    constexpr std::size_t count = 300;
    auto const c = numbers::open(left, "c", {.capacity = 4});
    std::vector<std::future<std::optional<int>>> receives(count);
    for (auto& each : receives) each = c.async_recv(60s, boost::asio::use_future);
    EXPECT_EQ(c.state().waiting_receivers, count);
    for (std::size_t i = 0; i != count; ++i) c.send(static_cast<int>(i), 20s);
    for (std::size_t i = 0; i != count; ++i) ASSERT_EQ(receives[i].get(), static_cast<int>(i));
}

TEST_P(WorkQueue, ARejectedValueGoesToTheDefaultDeadLetterQueue)
{
    auto const c = numbers::open(left, "c", {.capacity = 4});
    c.send(1);
    c.recv_ack()->reject("no good");
    auto const inspected = client::detail::wait_for<detail::raw_answer>(
        [&](detail::raw_reply r) { c.core()->inspect(0, std::move(r)); });
    ASSERT_EQ(inspected.details.dead_letters, 1U);
    EXPECT_EQ(next_dead_letter("c.dead").reason, "no good");
}

TEST_P(WorkQueue, AJobReturnsIfItsLoopOrSelectHandlerThrows)
{
    auto const c = numbers::open(left, "c", {.capacity = 4, .retry_delay = 0ms});
    c.send(1);
    c.send(2);
    auto const work = [](std::optional<int> job) {
        if (job == 2)
            throw std::runtime_error{"failed"};
    };
    auto const loop = [&] {
        for (auto const job : c) work(job);
    };
    EXPECT_EQ(what_of(loop), "failed");
    ASSERT_EQ(c.size(), 1U);
    EXPECT_EQ(what_of([&] { sluice::select(on_recv(c, work)).wait(); }), "failed");
    EXPECT_EQ(throw_with_a_job(c), "2 after 2");
}

TEST_P(WorkQueue, ALoopThatIsLeftAcknowledgesOnlyWhatItHasRead)
{
    auto const c = numbers::open(left, "c", {.capacity = 4});
    for (auto const job : {1, 2, 3}) c.send(job);
    for (auto const job : c)
        if (job == 2)
            break;
    std::ignore = c.begin();
    c.close();
    EXPECT_EQ(c.recv(20s), 3);
    EXPECT_EQ(c.recv(20s), std::nullopt);
}

TEST_P(WorkQueue, ALoopKeepsItsJobBeyondTheVisibilityTimeout)
{
    auto const c = numbers::open(left, "c", {.capacity = 2, .visibility_timeout = 2s});
    auto const other = numbers::open(right, "c", {.create = false});
    c.send(1);
    c.send(2);
    auto const loop = c.begin();
    EXPECT_EQ(*loop, 1);
    auto const expiring = other.recv_ack();
    EXPECT_EQ(other.recv(20s), 2);
    EXPECT_FALSE(other.try_recv());
}

TEST_P(WorkQueue, ALoopReadsAnAtMostOnceChannel)
{
    auto const c = numbers::open(left, "c", {.capacity = 2, .delivery = guarantee::at_most_once});
    c.send(1);
    c.send(2);
    c.close();
    auto sum = 0;
    for (auto const job : c) sum += job;
    EXPECT_EQ(sum, 3);
}

TEST_P(WorkQueue, ARendezvousCompletesBeforeALoopOrHandlerIsDone)
{
    auto const c = numbers::open(left, "c");
    auto const sender = numbers::open(right, "c");
    auto sent = sender.async_send(1, boost::asio::use_future);
    auto const await_sender = [&](std::optional<int>) {
        EXPECT_EQ(sent.wait_for(20s), std::future_status::ready);
    };
    await_sender(*c.begin());
    sent = sender.async_send(2, boost::asio::use_future);
    sluice::select(on_recv(c, await_sender)).wait();
}

TEST_P(WorkQueue, AValueGoesBackWhenAnotherIsAssignedToItsHandle)
{
    auto const c = numbers::open(left, "c", {.capacity = 4, .visibility_timeout = 1h});
    c.send(1);
    c.send(2);
    auto held = c.recv_ack().value();
    auto second = c.recv_ack().value();
    held = std::move(second);
    auto again = c.recv_ack(20s);
    ASSERT_TRUE(again);
    EXPECT_EQ(**again, 1);
    EXPECT_EQ(again->tries(), 0U);
    again->ack();
    EXPECT_EQ(*held, 2);
    held.ack();
}

TEST_P(WorkQueue, OthersPassADelayedValueWhichKeepsItsChannel)
{
    auto const c = numbers::open(left, "c", {.capacity = 2, .retry_delay = 1h});
    c.send(1);
    c.send(2);
    c.recv_ack()->release();
    EXPECT_EQ(throw_with_a_job(c), "1 after 0");
    EXPECT_TRUE(c.try_send(3));
    EXPECT_EQ(c.recv(), 2);
    EXPECT_EQ(c.try_recv().value, 3);
    c.close();
    c.stop();
    auto const late = numbers::open(right, "c", {.create = false});
    auto const tried = late.try_recv();
    EXPECT_FALSE(tried || tried.closed);
    EXPECT_EQ(late.state().buffered, 1U);
    EXPECT_EQ(late.state().unacknowledged, 0U);
    late.destroy();
}

TEST_P(WorkQueue, AFailedValueReturnsAfterTheDelayUntilItsTriesAreUsedUp)
{
    for (auto const capacity : {0U, 1U}) {
        auto const c =
            numbers::open(left, "c", {.capacity = capacity, .tries_max = 3, .retry_delay = 150ms});
        auto sent = c.async_send(1, boost::asio::use_future);
        auto const began = std::chrono::steady_clock::now();
        for (unsigned tries = 0; tries < 3; ++tries) {
            auto j = c.recv_ack(20s);
            EXPECT_GE(std::chrono::steady_clock::now() - began, tries * 145ms);
            EXPECT_EQ(j->tries(), tries);
            j->fail();
        }
        ASSERT_EQ(c.size(), 0U);
        EXPECT_EQ(next_dead_letter("c.dead").value, "1");
        c.destroy();
    }
}

TEST_P(WorkQueue, ARenewedValueOutlastsTheVisibilityTimeout)
{
    auto const plain = numbers::open(left, "c", {.capacity = 2, .visibility_timeout = 2s});
    auto const renewing = numbers::open(right, "c", {.create = false, .renews = true});
    plain.send(1);
    plain.send(2);
    auto kept = renewing.recv_ack();
    auto const expiring = plain.recv_ack();
    EXPECT_EQ(plain.recv(), 2);
    EXPECT_EQ(error_of([&] { kept->ack(); }), client::error_code{});
}

TEST_P(WorkQueue, OptionsThatCannotWorkAreRefused)
{
    auto const refusal = [&](options const& o) {
        return error_of([&] { numbers::open(left, "c", o); });
    };
    EXPECT_EQ(refusal({.retry_delay = -1ms}), error::invalid_argument);
    EXPECT_EQ(refusal({.retry_delay = no_timeout}), error::invalid_argument);
    EXPECT_EQ(refusal({.capacity = 1, .delivery = guarantee::at_most_once, .renews = true}),
              errc::at_most_once_refused);
}

INSTANTIATE_TEST_SUITE_P(, WorkQueue, all_backends());

TEST(RetryDelay, TheDefaultTriesOutlastAnOutageOfFiveMinutes)
{
    options const defaults;
    milliseconds last_try{0};
    for (std::uint32_t tries = 0; tries + 1 < defaults.tries_max; ++tries)
        last_try += detail::delay_after_failure(defaults.retry_delay, tries);
    EXPECT_GT(last_try, 5min);
    EXPECT_EQ(detail::delay_after_failure(defaults.retry_delay, UINT32_MAX), 256s);
}

TEST(RetryDelay, OneThatTheProgramSetsIsTheSameForEveryTry)
{
    for (auto const set : {0ms, 150ms, 1'000ms, 1'001ms, 60'000ms})
        for (auto const tries : {0U, 1U, 9U, UINT32_MAX})
            EXPECT_EQ(detail::delay_after_failure(set, tries), set);
}

TEST(LeaseRenewals, RenewsEveryHeldValueInTimeAndNoOther)
{
    std::mt19937 random{test::test_seed()};
    detail::lease_renewals renewals;
    std::map<std::uint64_t, detail::time_point> renewed_at;
    auto const timeout_of = [](std::uint64_t token) { return token % 2 == 0 ? 40ms : 400ms; };
    detail::time_point now{};
    for (std::uint64_t token = 1; token < 20'000; ++token, now += 1ms) {
        if (random() % 60 == 0) {
            renewals.add(token % 2, token, timeout_of(token));
            renewed_at[token] = now;
        }
        if (random() % 50 == 0 && !renewed_at.empty()) {
            renewals.remove(0, renewed_at.begin()->first);
            renewed_at.erase(renewed_at.begin());
        }
        if (renewals.next_time() <= now) {
            for (auto const due : renewals.take_due(now))
                ASSERT_GE(now - std::exchange(renewed_at.at(due), now), timeout_of(due) / 4);
        }
        for (auto const& [held, at] : renewed_at) ASSERT_LE(now - at, timeout_of(held) / 2);
    }
}

}  // namespace
}  // namespace sluice::channels::work_queue_test
