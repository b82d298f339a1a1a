// Consumers that compete for one queue, in virtual time: none keeps work that others could do.
#include "client/state/prefetch_policy.hpp"
#include "support/hard_cases.hpp"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cmath>
#include <deque>
#include <functional>
#include <map>

namespace sluice::prop::work_sharing {
namespace {

using namespace std::chrono_literals;
using client::detail::prefetch_policy;
using duration = prefetch_policy::duration;
using releasing = prefetch_policy::releasing;

struct setup {
    prefetch_policy::link_facts link;
    std::uint32_t workers = 1;
    bool returns_to_head = true;

    duration review() const
    {
        return std::max<duration>(prefetch_policy::review_interval_min, 4 * link.round_trip);
    }
};

struct job {
    duration time{};
    bool grouped = false;
    int releases = 0;
};

struct consumer {
    prefetch_policy policy;
    std::deque<std::size_t> inbox;
    std::vector<std::size_t> started;
    std::uint64_t arrived = 0;
    std::uint64_t count = 0;  ///< the delivery-count
    std::uint64_t limit = 0;
    std::uint64_t broker_count = 0;
    std::uint64_t broker_limit = 0;
    std::size_t inbox_most = 0;
    std::uint32_t busy = 0;
    bool draining = false;
    bool timer_armed = false;

    std::uint32_t credit() const
    {
        return static_cast<std::uint32_t>(limit - std::min(limit, count));
    }
};

/// A broker that fills the credit of its oldest consumer first, which is the worst case.
class market {
public:
    explicit market(setup given) : given_{given} {}

    consumer& join()
    {
        auto& c = consumers_.emplace_back();
        c.policy.on_attached(given_.link);
        observe(c);
        return c;
    }
    void produce(std::size_t count, job const& each)
    {
        for (; count > 0; --count) {
            ready_.push_back(jobs.size());
            jobs.push_back(each);
        }
        deliver();
    }
    void run_for(duration time)
    {
        auto const until = now_ + time;
        while (!events_.empty() && events_.begin()->first <= until) step();
        now_ = until;
    }
    /// @returns how long it took until all jobs were done
    duration finish()
    {
        auto const began = now_;
        while (done_ < jobs.size()) {
            if (events_.empty() || now_ - began > 100h)
                RC_FAIL("stalled");
            step();
        }
        return now_ - began;
    }
    bool is_at_rest() const { return events_.empty(); }

    std::vector<job> jobs;
    std::size_t released = 0;

private:
    void step()
    {
        auto const next = events_.extract(events_.begin());
        now_ = next.key();
        next.mapped()();
    }
    void after(duration time, std::function<void()> f)
    {
        events_.emplace(now_ + time, std::move(f));
    }
    void transmit(std::function<void()> f) { after(given_.link.round_trip / 2, std::move(f)); }

    void deliver()
    {
        for (auto& c : consumers_)
            for (; c.broker_count < c.broker_limit && !ready_.empty(); ready_.pop_front()) {
                ++c.broker_count;
                transmit([this, &c, id = ready_.front()] {
                    ++c.arrived;
                    ++c.count;
                    c.inbox.push_back(id);
                    observe(c);
                });
            }
    }

    void start_jobs(consumer& c)
    {
        for (; c.busy < given_.workers && !c.inbox.empty(); c.inbox.pop_front()) {
            ++c.busy;
            c.started.push_back(c.inbox.front());
            after(jobs[c.inbox.front()].time, [this, &c] {
                --c.busy;
                ++done_;
                observe(c);
            });
        }
        c.inbox_most = std::max(c.inbox_most, c.inbox.size());
    }

    void observe(consumer& c)
    {
        start_jobs(c);
        if (c.draining)
            return;
        auto const due = c.policy.update({.now = now_,
                                          .arrived = c.arrived,
                                          .arrived_bytes = 100 * c.arrived,
                                          .credit = c.credit(),
                                          .queued = static_cast<std::uint32_t>(c.inbox.size()),
                                          .waiting = c.busy < given_.workers,
                                          .waiters = given_.workers - c.busy});
        if (due.credit) {
            c.limit = c.count + *due.credit;
            transmit([this, &c, limit = c.limit] {
                c.broker_limit = limit;
                deliver();
            });
        }
        if (due.drain)
            drain(c);
        if (due.release)
            release(c);
        if (auto const at = c.policy.next_review(); at && !std::exchange(c.timer_armed, true))
            after(std::clamp<duration>(*at - now_, 1ms, prefetch_policy::review_interval_min),
                  [this, &c] {
                      c.timer_armed = false;
                      observe(c);
                  });
    }

    void drain(consumer& c)
    {
        c.draining = true;
        transmit([this, &c] {
            c.broker_count = std::max(c.broker_count, c.broker_limit);
            transmit([this, &c] {
                c.count = c.broker_count;
                c.draining = false;
                c.policy.on_drained();
                observe(c);
            });
        });
    }

    void release(consumer& c)
    {
        std::vector<bool> releasable;
        for (auto const id : c.inbox)
            releasable.push_back(!jobs[id].grouped && jobs[id].releases == 0);
        std::vector<std::size_t> ids;
        for (auto const i : c.policy.surplus(releasable)) {
            ++jobs[c.inbox[i]].releases;
            ids.push_back(std::exchange(c.inbox[i], SIZE_MAX));
        }
        std::erase(c.inbox, SIZE_MAX);
        released += ids.size();
        transmit([this, ids] {
            // As on a quorum queue, they go behind those that were released earlier.
            auto const head = std::ranges::find_if(
                ready_, [&](std::size_t id) { return jobs[id].releases == 0; });
            ready_.insert(given_.returns_to_head ? head : ready_.end(), ids.begin(), ids.end());
            deliver();
        });
        observe(c);
    }

    setup given_;
    duration now_{};
    std::multimap<duration, std::function<void()>> events_;
    std::deque<consumer> consumers_;
    std::deque<std::size_t> ready_;
    std::size_t done_ = 0;
};

/// Evenly spread over the orders of magnitude.
std::size_t some(double least, double most)
{
    auto const step = *rc::gen::resize(100, rc::gen::inRange(0, 1'001));
    return static_cast<std::size_t>(least * std::pow(most / least, step / 1'000.0));
}
duration some(duration least, duration most)
{
    return duration{static_cast<duration::rep>(
        some(static_cast<double>(least.count()), static_cast<double>(most.count())))};
}
bool maybe() { return *rc::gen::element(false, true); }

setup some_setup(double workers_max)
{
    return {.link = {.round_trip = some(200us, 100ms),
                     .drains = maybe(),
                     .releases = releasing::any_order},
            .workers = static_cast<std::uint32_t>(some(1, workers_max)),
            .returns_to_head = maybe()};
}

/// Each worker's share of the slow jobs.
constexpr int rounds = 20;

job some_slow_job(setup const& given)
{
    return {some(std::max<duration>(20ms, 4 * given.link.round_trip), 5s)};
}

RC_GTEST_PROP(WorkSharing, SteadyJobsAreSharedWithoutARelease, ())
{
    auto const given = some_setup(100);
    auto const slow = some_slow_job(given);
    auto const consumers = some(2, 5);
    market it{given};
    it.produce(consumers * given.workers * rounds, slow);
    auto const& first = it.join();
    it.run_for(some(1ms, 8 * slow.time));
    for (auto i = consumers; i > 1; --i) it.join();
    RC_ASSERT(it.finish() <= rounds * slow.time * 5 / 4);
    RC_ASSERT(first.inbox_most <= 2 * given.workers);
    RC_ASSERT(it.released == 0u);
}

TEST(WorkSharing, SlowJobsBehindQuickOnesAreShared)
{
    check_with_shares(10, [](shares& met) {
        auto given = some_setup(16);
        if (given.link.drains && given.returns_to_head && maybe())
            given.link.releases = releasing::in_order;
        auto const slow = some_slow_job(given);
        auto const consumers = some(2, 5);
        auto const quick = some(10, 2'000);
        market it{given};
        it.produce(quick, {some(1us, 200us)});
        it.produce(consumers * given.workers * rounds, slow);
        auto const& first = it.join();
        while (first.started.size() < quick && !it.is_at_rest()) it.run_for(1ms);
        for (auto i = consumers; i > 1; --i) it.join();
        RC_ASSERT(it.finish() <= rounds * slow.time * 5 / 4 + 2 * given.review());
        met.met("released", it.released > 0);
    });
}

RC_GTEST_PROP(WorkSharing, AConsumerThatIsStuckKeepsOneMessageForEachWorker, ())
{
    auto const given = some_setup(16);
    auto const quick = some(10, 2'000);
    market it{given};
    it.produce(quick, {some(1us, 200us)});
    it.produce(given.workers, {2min});
    it.produce(1'000, {1us});
    auto const& only = it.join();
    it.run_for(1min);
    RC_ASSERT(only.inbox.size() <= given.workers + 1);
    it.finish();
    RC_ASSERT(!given.link.drains || !given.returns_to_head || std::ranges::is_sorted(only.started));
}

TEST(WorkSharing, IdleCreditIsWithdrawn)
{
    check_with_shares(10, [](shares& met) {
        auto given = some_setup(16);
        given.link.releases = releasing::never;
        market it{given};
        it.produce(some(10, 2'000), {some(1us, 200us)});
        auto const& first = it.join();
        it.finish();
        met.met("much credit", first.credit() > 100);
        it.run_for(3 * given.review());
        RC_ASSERT(first.credit() >= 1u);
        RC_ASSERT(first.credit() <= given.workers + 1);
        it.run_for(given.review());
        RC_ASSERT(it.is_at_rest());

        auto const slow = some_slow_job(given);
        auto const consumers = some(2, 5);
        for (auto i = consumers; i > 1; --i) it.join();
        it.produce(consumers * given.workers * rounds, slow);
        RC_ASSERT(it.finish() <= rounds * slow.time * 5 / 4);
    });
}

TEST(WorkSharing, AReleaseKeepsOrderGroupsAndPauses)
{
    check_with_shares(10, [](shares& met) {
        auto given = some_setup(4);
        given.link.releases = *rc::gen::element(releasing::never, releasing::in_order,
                                                releasing::in_order, releasing::any_order);
        given.returns_to_head |= given.link.releases == releasing::in_order;
        given.link.drains |= given.link.releases == releasing::in_order && maybe();
        market it{given};
        auto& only = it.join();
        for (int phase = 0; phase < 4; ++phase) {
            auto const keeps = *rc::gen::element(false, false, false, true);
            auto const before = it.released;
            only.policy.keep_messages(keeps);
            it.produce(some(1, 500), {some(1us, 1ms)});
            for (int i = 0; i < 20; ++i) {
                it.produce(some(1, 10), {.time = some(1ms, 200ms), .grouped = some(1, 100) == 1});
                it.run_for(some(1ms, 200ms));
            }
            if (maybe())
                it.finish();
            RC_ASSERT(it.released == before || (!keeps && given.link.releases != releasing::never));
        }
        it.finish();
        RC_ASSERT(given.link.releases == releasing::any_order
                  || std::ranges::is_sorted(only.started));
        RC_ASSERT(std::ranges::all_of(
            it.jobs, [](job const& j) { return j.releases <= (j.grouped ? 0 : 1); }));
        met.met("released in order", it.released > 0 && given.link.releases == releasing::in_order);
    });
}

RC_GTEST_PROP(WorkSharing, ABacklogIsEmptiedAtTheFullRate, ())
{
    auto const given = some_setup(16);
    job const each{some(given.link.round_trip * given.workers / 50, 50 * given.link.round_trip)};
    market it{given};
    it.produce(5'000, each);
    auto const& only = it.join();
    it.run_for(20 * given.link.round_trip + 10 * each.time);
    auto const left = static_cast<duration::rep>(it.jobs.size() - only.started.size());
    RC_ASSERT(it.finish() * 9 / 10 <= (left / given.workers + 2) * each.time);
    RC_ASSERT(it.released == 0u);
}

TEST(WorkSharing, ABacklogGrowsTheWindowInEachRoundTripButNotBeyondTheWorkDone)
{
    market it{{.link = {.round_trip = 50ms}}};
    it.produce(30'000, {1us});
    auto const& only = it.join();
    for (int step = 0; step < 65; ++step) {
        it.run_for(5ms);
        EXPECT_LE(only.policy.controller().window(), 8 * only.started.size());
    }
    EXPECT_GT(only.policy.controller().window(), 10'000u);
}

TEST(WorkSharing, TheWindowGrowsAlthoughTheApplicationDrainsInEachRoundTrip)
{
    prefetch_policy policy;
    policy.on_attached({.round_trip = 60ms});
    engine::prefetch_observation seen{.waiting = true};
    for (int trip = 0; trip < 10; ++trip, seen.now += 60ms) {
        seen.arrived += policy.update(seen).credit.value();
        policy.on_application_drain();
        policy.on_drained();
    }
    EXPECT_GT(policy.controller().window(), 500u);
}

}  // namespace
}  // namespace sluice::prop::work_sharing
