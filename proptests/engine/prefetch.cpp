// The prefetch controller on a simulated line. Each property has bounds that hold in every case,
// those of line::check_bounds() among them. The controller estimates, so its rate and window are
// close to the best only in a stated share of the cases.
#include "prefetch_line.hpp"
#include "support/property.hpp"

#include <gtest/gtest.h>
#include <rapidcheck.h>

#include <initializer_list>
#include <sstream>

namespace sluice::prop::prefetch_test {
namespace {

/// Runs generated cases, and expects each of their aims to be met in a share of them.
class aims {
public:
    static void expect_in(double percent, std::function<void(aims&)> const& one_case)
    {
        aims all;
        for_all(all.met_, [&] { one_case(all); });
        all.met_.expect_each(percent);
        if (testing::Test::HasNonfatalFailure() && !all.misses_.empty())
            ADD_FAILURE() << "The first cases that missed an aim:\n"
                          << all.misses_ << repeat_line();
    }

    /// Begins a case.
    void given(conditions const& first, std::optional<conditions> const& second = {},
               double attach_factor = 1)
    {
        first_ = first;
        second_ = second;
        attach_factor_ = attach_factor;
        if (transcript::is_recording())
            transcript::given(description());
    }

    void check(std::string const& aim, bool is_met)
    {
        constexpr std::size_t text_max = 2'000;
        met_.met(aim, is_met);
        if (!is_met && misses_.size() < text_max)
            misses_ += aim + ": " + description() + '\n';
    }

private:
    std::string description() const
    {
        std::ostringstream out;
        out << first_ << ", an attach of " << attach_factor_ << " round trips";
        if (second_)
            out << ", then " << *second_;
        return out.str();
    }

    shares met_;
    std::string misses_;
    conditions first_;
    std::optional<conditions> second_;
    double attach_factor_ = 1;
};

/// Evenly spread over the orders of magnitude.
double between(double least, double most)
{
    auto const step = *rc::gen::resize(100, rc::gen::inRange(0, 1'001));
    return least * std::pow(most / least, step / 1'000.0);
}

bool maybe() { return *rc::gen::element(false, true); }

double some_send_time() { return between(1, 21) - 1; }

conditions some_backlog(double need_max = 300)
{
    auto const round_trip = between(1'000, 200'000);
    return {.round_trip = round_trip,
            .job = round_trip / between(0.002, need_max),
            .send = some_send_time()};
}

/// With a backlog, the rate is never below that of requesting each message when it is needed. A
/// waiting application has credit, so its message takes one round trip and the sender's time.
void expect_no_longer_wait_than_without_prefetch(conditions const& given, run_result const& seen)
{
    constexpr double rounding = 1;
    RC_ASSERT(seen.wait_max <= (given.round_trip + given.send) * (1 + given.jitter) + rounding);
}

/// If the sender is the slower side, a trial cannot tell its backlog from a longer round trip. The
/// larger window then holds no message back, because the application takes each one at once.
bool is_window_within(double most, conditions const& given, run_result const& seen)
{
    return given.send > given.job || seen.window_max <= most;
}

TEST(Prefetch, ReachesTheRateWithinAFewRoundTripsAndThenStaysPut)
{
    aims::expect_in(99.9, [](aims& aim) {
        auto const given = some_backlog();
        auto const attach_factor = between(1, 20);
        aim.given(given, {}, attach_factor);
        line it{given, {}, attach_factor};
        expect_no_longer_wait_than_without_prefetch(given, it.run(given, 8, 20));
        auto const steady = it.run(given, 50, 30);
        expect_no_longer_wait_than_without_prefetch(given, steady);
        aim.check("90% of the best rate", steady.share_of_ideal >= 0.9);
        aim.check("a window of at most 4 times the need",
                  is_window_within(4 * given.need() + 2, given, steady));
        aim.check("a constant window",
                  given.send > given.job || it.run(given, 50, 30).resizes == 0);
    });
}

TEST(Prefetch, KeepsTheRateAndASmallWindowWhenTimesVary)
{
    aims::expect_in(99.9, [](aims& aim) {
        auto given = some_backlog();
        given.jitter = between(0.05, 0.8);
        aim.given(given);
        line it{given};
        it.run(given, 20, 30);
        auto const steady = it.run(given, 1'000, 50);
        expect_no_longer_wait_than_without_prefetch(given, steady);
        aim.check("85% of the best rate", steady.share_of_ideal >= 0.85);
        aim.check("a window of at most 10 times the need",
                  is_window_within(10 * given.need() + 10, given, steady));
    });
}

/// @returns the state 100 round trips and at least 600 messages after the change
run_result after_change(conditions const& before, conditions const& after)
{
    line it{before};
    it.run(before, 20, 20);
    it.run(after, 600, 100);
    return it.run(after, 100, 30);
}

TEST(Prefetch, FollowsAChangeOfTheRoundTripOrTheApplication)
{
    aims::expect_in(99.9, [](aims& aim) {
        auto const before = some_backlog(100);
        auto const after = some_backlog(100);
        aim.given(before, after);
        auto const steady = after_change(before, after);
        // Frames of the earlier, longer round trip can still be in flight.
        auto slower = after;
        slower.round_trip = std::max(before.round_trip, after.round_trip);
        slower.send = std::max(before.send, after.send);
        expect_no_longer_wait_than_without_prefetch(slower, steady);
        aim.check("75% of the best rate", steady.share_of_ideal >= 0.75);
        aim.check("a window of at most 16 times the need",
                  is_window_within(16 * after.need() + 8, after, steady));
    });
}

// Until a trial succeeds, the window swings between two sizes. A trial that starts from the smaller
// one gains too little.
TEST(Prefetch, RegainsTheRateAfterTheRoundTripGrowsTenfold)
{
    std::initializer_list<std::pair<conditions, conditions>> const changes{
        {{.round_trip = 1441.3553674281291, .job = 128.22213695510254},
         {.round_trip = 16490.919348608099, .job = 166.70316206654033}},
        {{.round_trip = 2202.1833226226381, .job = 70.087934234886305},
         {.round_trip = 19641.690233654255, .job = 254.65613166111439}},
        {{.round_trip = 2765.6534450503846, .job = 62.261633330874886},
         {.round_trip = 37290.953411643277, .job = 433.89941749996524}},
        {{.round_trip = 3'903, .job = 1'512}, {.round_trip = 38'495, .job = 499.1}},
        {{.round_trip = 14'676, .job = 1'806}, {.round_trip = 187'680, .job = 2'381}}};
    for (auto const& [before, after] : changes)
        EXPECT_GE(after_change(before, after).share_of_ideal, 0.9) << before << ", then " << after;
}

/// The rate on a backlog over that with a fixed prefetch of 100, after the first 1,000 messages.
double against_fixed_prefetch(conditions const& given, double attach_factor = 1)
{
    line adaptive{given, {}, attach_factor};
    adaptive.run(given, 1'000, 0);
    line fixed{100, given};
    fixed.run(given, 200, 0);
    return adaptive.run(given, 3'000, 0).share_of_ideal / fixed.run(given, 1'000, 0).share_of_ideal;
}

void compare_with_a_fixed_prefetch(aims& aim, bool interleaves)
{
    conditions const given{.round_trip = between(50, 5'000),
                           .job = between(1, 10'000),
                           .send = some_send_time(),
                           .jitter = between(0.01, 0.5),
                           .sync = between(50, 10'050) - 50,
                           .syncs_outcomes = maybe(),
                           .interleaves = interleaves};
    auto const attach_factor = between(1, 20);
    aim.given(given, {}, attach_factor);
    aim.check("80% of the rate of a prefetch of 100",
              against_fixed_prefetch(given, attach_factor) >= 0.8);
}

TEST(Prefetch, KeepsUpWithAFixedPrefetchWhenTheSenderPausesAtEachFlow)
{
    aims::expect_in(99.9, [](aims& aim) { compare_with_a_fixed_prefetch(aim, false); });
}

// Such a sender can fall into a rhythm of one message for each sync, which more credit does not
// break. A prefetch that is large from the start gets its messages out before the first outcome.
TEST(Prefetch, MostlyKeepsUpWhenTheSenderAlsoPausesBetweenTwoMessages)
{
    aims::expect_in(90, [](aims& aim) { compare_with_a_fixed_prefetch(aim, true); });
}

TEST(Prefetch, LeavesAWindowOfOneWhenTheBrokerHasANetworkDisk)
{
    for (auto const job : {100.0, 1'000.0}) {
        conditions const given{
            .round_trip = 150, .job = job, .send = 10, .sync = 2'000, .syncs_outcomes = true};
        EXPECT_GE(against_fixed_prefetch(given), 0.9) << given;
    }
}

// The share depends on how long ago the last trial was, so the backlog comes at many moments.
TEST(Prefetch, SpeedsUpForABacklogAfterLongLightTraffic)
{
    conditions const backlog{
        .round_trip = 150, .job = 100, .send = 10, .sync = 2'000, .syncs_outcomes = true};
    auto light = backlog;
    light.interval = 50'000;
    line quiet{light};
    auto const share_of_a_backlog = [&](std::uint64_t after_more_jobs) {
        quiet.run(light, after_more_jobs, 0);
        return line{quiet}.run(backlog, 6'000, 0).share_of_ideal;
    };
    EXPECT_GE(share_of_a_backlog(20'000), 0.55);
    for (auto moment = 0; moment < 10; ++moment) EXPECT_GE(share_of_a_backlog(37), 0.45) << moment;
}

TEST(Prefetch, LeavesSlowJobsInTheQueue)
{
    conditions const given{.round_trip = 1'000, .job = 200'000};
    EXPECT_EQ(line{given}.run(given, 100, 0).outstanding_max, 1u);
}

TEST(Prefetch, LeavesBurstsOfSlowJobsInTheQueue)
{
    for (auto const burst : {2u, 5u, 40u}) {
        conditions const given{.round_trip = 1'000, .job = 50'000, .interval = 1e7, .burst = burst};
        EXPECT_EQ(line{given}.run(given, 500, 0).outstanding_max, 1u) << burst;
    }
}

TEST(Prefetch, DoesNotTakeTheRestOfAPartialMessageForARoundTrip)
{
    using namespace std::chrono_literals;
    engine::prefetch_controller controller{{.messages_min = 4}};
    controller.restart(50ms);
    ASSERT_TRUE(controller.update({.now = 0us, .waiting = true, .partial = true}));
    controller.update({.now = 100us, .arrived = 1, .credit = 4, .waiting = true});
    EXPECT_EQ(controller.round_trip(), 50ms);
}

TEST(Prefetch, KeepsItsRoundTripAfterOneShortSample)
{
    using namespace std::chrono_literals;
    engine::prefetch_controller controller;
    controller.restart(50ms);
    ASSERT_TRUE(controller.update({.now = 0ms, .waiting = true}));
    ASSERT_TRUE(controller.update({.now = 50ms, .arrived = 1, .waiting = true}));
    controller.update({.now = 51ms, .arrived = 2, .waiting = true});
    EXPECT_GT(controller.round_trip(), 30ms);
}

TEST(Prefetch, DoesNotTakeAnEmptyQueueForASlowNetwork)
{
    aims::expect_in(99.9, [](aims& aim) {
        auto given = some_backlog(10);
        given.interval = std::max(given.job, given.round_trip) * between(3, 1'000);
        given.jitter = between(0.01, 1);
        aim.given(given);
        auto const seen = line{given}.run(given, 2'000, 0);
        aim.check("90% of the best rate", seen.share_of_ideal >= 0.9);
        aim.check("a mean window of at most 8", seen.window_mean <= 8);
        // Messages that arrive together by chance look like a backlog for a moment.
        aim.check("no large window", seen.window_max <= 128 + 16 * given.round_trip / given.job);
    });
}

TEST(Prefetch, StaysSmallWhenTheProducerIsAboutAsFastAsTheApplication)
{
    aims::expect_in(99.9, [](aims& aim) {
        auto given = some_backlog(0.1);
        given.interval = given.job * between(1, 3);
        given.jitter = between(0.01, 0.5);
        aim.given(given);
        line it{given};
        it.run(given, 2'000, 0);
        aim.check("a window that returns to 32 or less", it.run(given, 500, 0).window_min <= 32);
    });
}

// Both limits hold in every case, because they cap each grant. The limit in bytes needs the mean
// size, whose error is below one byte after 300 messages. Before those, and again after them, up to
// messages_max may come on earlier credit.
TEST(Prefetch, KeepsItsBoundsAndNeverStalls)
{
    shares none;
    for_all(none, [] {
        engine::prefetch_limits const limits{
            .messages_max = static_cast<std::uint32_t>(between(1, 500)),
            .bytes_max = static_cast<std::size_t>(between(1, 1e7))};
        transcript::given("at most ", limits.messages_max, " messages and ", limits.bytes_max,
                          " bytes");
        auto given = some_backlog();
        line it{given, limits};
        for (int change = 0; change < 4; ++change) {
            given.size = static_cast<std::size_t>(between(1, 1e6));
            given.interval = maybe() ? 0 : between(10, 1e6);
            given.jitter = between(0.01, 1);
            transcript::step(given);
            RC_ASSERT(it.run(given, 2 * limits.messages_max + 300, 5).outstanding_max
                      <= limits.messages_max);
            RC_ASSERT(it.run(given, 100, 5).outstanding_max
                      <= 2 * limits.bytes_max / given.size + 2);
            given = some_backlog();
        }
    });
}

}  // namespace
}  // namespace sluice::prop::prefetch_test
