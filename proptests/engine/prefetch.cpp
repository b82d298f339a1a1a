// The prefetch controller on a simulated line: it converges, stays put, keeps its bounds and never
// stalls.
#include <sluice/engine/prefetch_controller.hpp>

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cmath>
#include <deque>
#include <limits>
#include <optional>
#include <random>

namespace sluice::prop::prefetch_test {
namespace {

/// Times are in microseconds.
struct conditions {
    double round_trip = 0;
    double job = 0;       ///< the application's time for a message
    double interval = 0;  ///< between messages that enter the queue; 0 for a backlog
    std::size_t size = 100;
    double jitter = 0;  ///< the share by which round trips, jobs, intervals and syncs vary
    double sync = 0;    ///< the sender pauses for this long at each flow
    /// As Broker-J: it pauses only if outcomes wait for its store, but also after each read.
    bool syncs_outcomes = false;
    std::uint64_t burst = 1;  ///< messages that enter the queue together

    double need() const { return round_trip / std::max(job, interval); }
};

struct result {
    double share_of_ideal = 0;  ///< the rate, over that with unlimited credit
    std::uint32_t window_min = std::numeric_limits<std::uint32_t>::max();
    std::uint32_t window_max = 0;
    double window_mean = 0;             ///< when a message is taken
    std::uint64_t outstanding_max = 0;  ///< queued messages and credit
    int resizes = 0;
};

/// A sender, a line and one worker, in virtual time.
class line {
public:
    line(conditions first, engine::prefetch_limits limits = {}, double attach_factor = 1)
        : controller{limits}, now_is_{first}
    {
        controller.restart(micro(first.round_trip * attach_factor));
        observe();
    }

    /// With a fixed prefetch, which is renewed when half of it is used.
    line(std::uint32_t prefetch, conditions first) : now_is_{first}, fixed_{prefetch} { observe(); }

    /// Runs until the application has taken `messages`, and for at least `trips` round trips.
    result run(conditions next, std::uint64_t messages, double trips)
    {
        now_is_ = next;
        next_produced_ = std::min(next_produced_, now_);
        seen_ = {};
        auto const began = now_;
        auto const before = taken_;
        while (taken_ - before < messages || now_ - began < trips * next.round_trip) step();
        seen_.share_of_ideal = static_cast<double>(taken_ - before)
                               * std::max(next.job, next.interval) / (now_ - began);
        seen_.window_mean /= static_cast<double>(taken_ - before);
        return seen_;
    }

    engine::prefetch_controller controller;

private:
    static constexpr double never = std::numeric_limits<double>::infinity();
    struct frame {
        double arrives;
        std::optional<std::uint64_t> limit;  ///< of a flow; an outcome has none
    };

    static std::chrono::microseconds micro(double time)
    {
        return std::chrono::microseconds{std::llround(time)};
    }
    double varied(double mean)
    {
        auto const unit = static_cast<double>(random_()) / std::minstd_rand::max();
        return mean * (1 + now_is_.jitter * (2 * unit - 1));
    }

    void step()
    {
        auto const may_send = sent_ < sender_limit_;
        auto const read_at =
            frames_.empty() ? never : std::max(frames_.front().arrives, synced_at_);
        auto const send_at = may_send ? std::max({now_, next_produced_, synced_at_}) : never;
        auto const arrive_at = in_flight_.empty() ? never : in_flight_.front().first;
        auto const done_at = busy_ ? done_at_ : never;
        now_ = std::min({read_at, send_at, arrive_at, done_at});
        if (now_ == never)
            throw std::logic_error{"stalled: nothing is in flight and nobody works"};
        if (now_ == send_at) {
            if (++sent_ % now_is_.burst == 0)
                next_produced_ += varied(now_is_.interval);
            auto const behind = in_flight_.empty() ? 0 : in_flight_.back().first;
            in_flight_.emplace_back(std::max(behind, now_ + now_is_.round_trip / 2), now_is_.size);
        } else if (now_ == read_at) {
            read_frames();
        } else if (now_ == arrive_at) {
            ++state_.arrived;
            state_.arrived_bytes += in_flight_.front().second;
            state_.queued_bytes += in_flight_.front().second;
            queue_.push_back(in_flight_.front().second);
            in_flight_.pop_front();
            observe();
        } else {
            busy_ = false;
            if (now_is_.syncs_outcomes)
                write_frame(std::nullopt);
            observe();
        }
    }

    /// The sender transmits nothing until it has handled all the frames of one read.
    void read_frames()
    {
        auto syncs = 0;
        auto has_outcomes = false;
        for (; !frames_.empty() && frames_.front().arrives <= now_; frames_.pop_front()) {
            auto const limit = frames_.front().limit;
            syncs += limit && (has_outcomes || !now_is_.syncs_outcomes) ? 1 : 0;
            has_outcomes = !limit;
            sender_limit_ = limit.value_or(sender_limit_);
        }
        if (now_is_.sync > 0)
            synced_at_ = now_ + (syncs + (has_outcomes ? 1 : 0)) * varied(now_is_.sync);
    }

    void write_frame(std::optional<std::uint64_t> limit)
    {
        auto const behind = frames_.empty() ? 0 : frames_.back().arrives;
        frames_.push_back({std::max(behind, now_ + varied(now_is_.round_trip / 2)), limit});
    }

    std::optional<std::uint32_t> credit_due()
    {
        if (fixed_ == 0)
            return controller.update(state_);
        if (state_.credit + state_.queued > fixed_ / 2)
            return std::nullopt;
        return fixed_ - state_.queued;
    }

    void observe()
    {
        if (!busy_ && !queue_.empty()) {
            state_.queued_bytes -= queue_.front();
            queue_.pop_front();
            ++taken_;
            seen_.window_mean += controller.window();
            busy_ = true;
            done_at_ = now_ + varied(now_is_.job);
        }
        state_.now = micro(now_);
        state_.queued = static_cast<std::uint32_t>(queue_.size());
        state_.credit = static_cast<std::uint32_t>(limit_ - std::min(limit_, state_.arrived));
        state_.waiting = !busy_;
        auto const before = controller.window();
        if (auto const credit = credit_due()) {
            limit_ = state_.arrived + *credit;
            state_.credit = *credit;
            write_frame(limit_);
        }
        seen_.resizes += controller.window() == before ? 0 : 1;
        seen_.window_min = std::min(seen_.window_min, controller.window());
        seen_.window_max = std::max(seen_.window_max, controller.window());
        seen_.outstanding_max =
            std::max<std::uint64_t>(seen_.outstanding_max, state_.queued + state_.credit);
    }

    conditions now_is_;
    std::uint32_t fixed_ = 0;
    std::minstd_rand random_{1};
    double now_ = 0;
    std::deque<frame> frames_;
    double synced_at_ = 0;
    std::uint64_t sender_limit_ = 0;
    std::uint64_t sent_ = 0;
    double next_produced_ = 0;
    std::deque<std::pair<double, std::size_t>> in_flight_;
    std::deque<std::size_t> queue_;
    engine::prefetch_observation state_;
    std::uint64_t limit_ = 0;
    std::uint64_t taken_ = 0;
    bool busy_ = false;
    double done_at_ = 0;
    result seen_;
};

/// Evenly spread over the orders of magnitude.
double between(double least, double most)
{
    auto const step = *rc::gen::resize(100, rc::gen::inRange(0, 1'001));
    return least * std::pow(most / least, step / 1'000.0);
}

conditions some_backlog(double need_max = 300)
{
    auto const round_trip = between(1'000, 200'000);
    return {.round_trip = round_trip, .job = round_trip / between(0.002, need_max)};
}

RC_GTEST_PROP(Prefetch, ReachesTheRateWithinAFewRoundTripsAndThenStaysPut, ())
{
    auto const given = some_backlog();
    line it{given, {}, between(1, 20)};
    it.run(given, 8, 20);
    auto const steady = it.run(given, 50, 30);
    RC_ASSERT(steady.share_of_ideal >= 0.9);
    RC_ASSERT(steady.window_max <= 4 * given.need() + 2);
    RC_ASSERT(it.run(given, 50, 30).resizes == 0);
    RC_CLASSIFY(steady.window_max == 0, "no prefetch");
}

RC_GTEST_PROP(Prefetch, KeepsTheRateAndASmallWindowWhenTimesVary, ())
{
    auto given = some_backlog();
    given.jitter = between(0.05, 0.8);
    line it{given};
    it.run(given, 20, 30);
    auto const steady = it.run(given, 1'000, 50);
    RC_ASSERT(steady.share_of_ideal >= 0.85);
    RC_ASSERT(steady.window_max <= 10 * given.need() + 10);
}

RC_GTEST_PROP(Prefetch, FollowsAChangeOfTheRoundTripOrTheApplication, ())
{
    auto const before = some_backlog(100);
    auto const after = some_backlog(100);
    line it{before};
    it.run(before, 20, 20);
    it.run(after, 600, 100);
    auto const steady = it.run(after, 100, 30);
    RC_ASSERT(steady.share_of_ideal >= 0.75);
    RC_ASSERT(steady.window_max <= 16 * after.need() + 8);
    RC_CLASSIFY(after.round_trip > 3 * before.round_trip, "a much longer round trip");
}

/// The rate on a backlog over that with a fixed prefetch of 100, after the first 1,000 messages.
double against_fixed_prefetch(conditions const& given, double attach_factor = 1)
{
    auto const steady = [&](line it) {
        it.run(given, 1'000, 0);
        return it.run(given, 3'000, 0).share_of_ideal;
    };
    return steady(line{given, {}, attach_factor}) / steady(line{100, given});
}

// The cases are fixed, because this does not hold for all. In about one of 10,000, the window grows
// and shrinks for thousands of messages before a trial shows the length of the pause.
TEST(Prefetch, KeepsUpWithAFixedPrefetchWhenTheSenderPausesAtEachFlow)
{
    std::minstd_rand random{1};
    auto const draw = [&](double least, double most) {
        return least * std::pow(most / least, static_cast<double>(random() % 1'001) / 1'000);
    };
    for (int i = 0; i < 1'000; ++i) {
        conditions const given{.round_trip = draw(50, 5'000),
                               .job = draw(1, 10'000),
                               .jitter = draw(0.01, 0.5),
                               .sync = draw(50, 10'050) - 50,
                               .syncs_outcomes = i % 2 == 0};
        ASSERT_GE(against_fixed_prefetch(given, draw(1, 20)), 0.8) << "case " << i;
    }
}

TEST(Prefetch, LeavesAWindowOfOneWhenTheBrokerHasANetworkDisk)
{
    for (auto const job : {100.0, 1'000.0})
        EXPECT_GE(against_fixed_prefetch(
                      {.round_trip = 150, .job = job, .sync = 2'000, .syncs_outcomes = true}),
                  0.9)
            << job;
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

RC_GTEST_PROP(Prefetch, DoesNotTakeAnEmptyQueueForASlowNetwork, ())
{
    auto given = some_backlog(10);
    given.interval = std::max(given.job, given.round_trip) * between(3, 1'000);
    given.jitter = between(0.01, 1);
    line it{given};
    auto const seen = it.run(given, 2'000, 0);
    RC_ASSERT(seen.share_of_ideal >= 0.9);
    RC_ASSERT(seen.window_mean <= 8);
    // Messages that arrive together by chance look like a backlog for a moment.
    RC_ASSERT(seen.window_max <= 128 + 16 * given.round_trip / given.job);
}

RC_GTEST_PROP(Prefetch, StaysSmallWhenTheProducerIsAboutAsFastAsTheApplication, ())
{
    auto given = some_backlog(0.1);
    given.interval = given.job * between(1, 3);
    given.jitter = between(0.01, 0.5);
    line it{given};
    it.run(given, 2'000, 0);
    RC_ASSERT(it.run(given, 500, 0).window_min <= 32u);
}

RC_GTEST_PROP(Prefetch, KeepsItsBoundsAndNeverStalls, ())
{
    engine::prefetch_limits const limits{.messages_max =
                                             static_cast<std::uint32_t>(between(1, 500)),
                                         .bytes_max = static_cast<std::size_t>(between(1, 1e7))};
    auto given = some_backlog();
    line it{given, limits};
    for (int change = 0; change < 4; ++change) {
        given.size = static_cast<std::size_t>(between(1, 1e6));
        given.interval = *rc::gen::arbitrary<bool>() ? 0 : between(10, 1e6);
        given.jitter = between(0.01, 1);
        RC_ASSERT(it.run(given, 2 * limits.messages_max + 300, 5).outstanding_max
                  <= limits.messages_max);
        RC_ASSERT(it.run(given, 100, 5).outstanding_max <= 2 * limits.bytes_max / given.size + 2);
        given = some_backlog();
    }
}

}  // namespace
}  // namespace sluice::prop::prefetch_test
