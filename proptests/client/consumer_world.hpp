// Competing consumers and their broker in virtual time, with the real policy and prefetch
// controller.
#pragma once

#include "client/state/consumer_policy.hpp"

#include <sluice/engine/prefetch_controller.hpp>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace sluice::test::consumer_world {

using namespace std::chrono_literals;
using client::detail::consumer_policy;
using client::detail::consumer_rules;
using io::clock_time;

struct job {
    bool is_bad = false;
    std::size_t group = 0;    ///< 0: none
    std::size_t content = 0;  ///< jobs without ids can have the same
    std::size_t size = 1;
    clock_time takes{1};
    std::uint32_t fails = 0;  ///< so many of its first tries
};
struct interval {
    clock_time from{};
    clock_time to{};
};
struct scenario {
    consumer_rules rules{};
    std::size_t consumers = 1;
    std::uint32_t fixed_window = 0;  ///< 0: adaptive
    bool rolls_back = false;         ///< a failed try returns its message, as a transaction does
    clock_time round_trip{1};
    bool is_stream = false;
    bool returns_to_tail = false;
    bool shows_count = false;
    bool has_ids = false;
    std::uint32_t delivery_limit = 0;  ///< 0: none
    std::vector<job> jobs{};
    std::vector<interval> outages{};
    std::vector<interval> pauses{};
    std::vector<clock_time> reconnects{};
    std::vector<interval> partial_outages{};  ///< of the jobs with an even number
    std::vector<clock_time> restarts{};       ///< of the first consumer, as by a crash
    bool may_release = false;                 ///< a first delivery
    bool counts_release = false;
    std::uint32_t rejects_at_try = 0;  ///< the handler gives up by itself; 0: never
};

struct job_record {
    bool done = false;
    bool rejected = false;
    bool dead_lettered = false;
    std::uint32_t tries = 0;
    std::uint32_t given_back = 0;
    std::uint32_t failed_deliveries = 0;
    std::optional<interval> blocked{};  ///< the first and last moment at which others had to wait

    bool has_left() const { return done || rejected || dead_lettered; }
};
struct observations {
    std::vector<job_record> jobs;
    std::size_t running_most = 0;
    std::size_t taken_most = 0;
    std::size_t taken_bytes_most = 0;
    std::size_t passed_in_stream = 0;
    std::size_t passed_in_group = 0;
    std::size_t passed = 0;
    std::size_t steps_in_pause = 0;
    std::size_t takes_without_backoff = 0;
    std::size_t releases = 0;
    bool was_full = false;
};

class world {
public:
    explicit world(scenario const& plan) : plan_{plan}
    {
        seen_.jobs.resize(plan.jobs.size());
        for (std::size_t i = 0; i < plan.jobs.size(); ++i) queue_.push_back(i);
        for (std::size_t i = 0; i < plan.consumers; ++i) consumers_.emplace_back(plan.rules);
        for (auto& c : consumers_) c.prefetch.restart(plan.round_trip);
        for (auto const time : plan.reconnects) at(time, [this] { reconnect(consumers_.front()); });
        for (auto const time : plan.restarts) at(time, [this] { restart(consumers_.front()); });
        for (auto const& pause : plan.pauses) {
            at(pause.from, [this] { set_paused(true); });
            at(pause.to, [this] { set_paused(false); });
        }
    }

    /// Runs until `is_over()`, or until no job has left for `patience` after the last disturbance.
    observations run(clock_time patience, std::function<bool(observations const&)> const& is_over)
    {
        for (auto const& each : plan_.outages) progress_at_ = std::max(progress_at_, each.to);
        for (auto const& each : plan_.partial_outages)
            progress_at_ = std::max(progress_at_, each.to);
        for (auto const& each : plan_.pauses) progress_at_ = std::max(progress_at_, each.to);
        for (at(now_, [] {});
             !events_.empty() && now_ < progress_at_ + patience && !is_over(seen_);) {
            auto const event = events_.extract(events_.begin());
            now_ = event.key();
            event.mapped()();
            for (auto& c : consumers_) work(c);
            dispatch();
        }
        return seen_;
    }

private:
    using action = consumer_policy::action;
    using custody = consumer_policy::custody;
    using slot = consumer_policy::slot;
    struct delivery {
        std::size_t job = 0;
        std::uint32_t count = 0;
        bool stale = false;
        bool failed = false;
    };
    struct consumer {
        explicit consumer(consumer_rules const& rules) : policy{rules} {}
        consumer_policy policy;
        engine::prefetch_controller prefetch;
        engine::prefetch_observation link;
        std::deque<delivery> in_flight;
        std::deque<delivery> inbox;
        std::map<slot, delivery> taken;
        unsigned connection = 0;
        unsigned process = 0;
        clock_time timer{};
        std::size_t first_failures_in_a_row = 0;
        clock_time last_probe{-1h};
    };

    void at(clock_time time, std::function<void()> event)
    {
        events_.emplace(time, std::move(event));
    }
    void set_paused(bool paused)
    {
        paused_ = paused;
        for (auto& c : consumers_) c.policy.set_paused(paused);
    }

    // ---- the broker

    void dispatch()
    {
        for (std::size_t refusals = 0; !queue_.empty() && refusals < consumers_.size();) {
            auto& c = consumers_[turn_++ % consumers_.size()];
            refusals = c.link.credit > c.in_flight.size() ? 0 : refusals + 1;
            if (refusals > 0)
                continue;
            auto const n = queue_.front();
            queue_.pop_front();
            c.in_flight.push_back({n, plan_.shows_count ? seen_.jobs[n].failed_deliveries : 0});
            at(now_ + plan_.round_trip, [this, &c, n, connection = c.connection] {
                if (connection != c.connection)
                    return;
                c.inbox.push_back(c.in_flight.front());
                c.in_flight.pop_front();
                c.link.credit -= std::min(c.link.credit, 1u);
                ++c.link.arrived;
                c.link.arrived_bytes += plan_.jobs[n].size;
            });
        }
    }

    void requeue(std::size_t n, bool to_tail, bool counts = true)
    {
        if (counts && ++seen_.jobs[n].failed_deliveries == plan_.delivery_limit)
            return leave(seen_.jobs[n].dead_lettered);
        auto const later = std::ranges::find_if(queue_, [n](auto other) { return other > n; });
        queue_.insert(to_tail ? queue_.end() : later, n);
    }

    void leave(bool& how)
    {
        how = true;
        progress_at_ = std::max(progress_at_, now_);
    }

    void reconnect(consumer& c)
    {
        ++c.connection;
        c.link.credit = 0;
        c.prefetch.restart(plan_.round_trip);
        for (auto const& d : std::exchange(c.in_flight, {})) requeue(d.job, false);
        for (auto const& d : std::exchange(c.inbox, {})) requeue(d.job, false);
        for (auto& [message, d] : c.taken)
            if (!std::exchange(d.stale, true))
                requeue(d.job, false);
        std::erase_if(c.taken, [&](auto const& each) {
            auto const goes = !c.policy.is_running(each.first);
            if (goes)
                c.policy.on_lost(each.first, now_);
            return goes;
        });
    }

    void restart(consumer& c)
    {
        reconnect(c);
        ++c.process;
        c.taken.clear();
        c.first_failures_in_a_row = 0;
        c.last_probe = -1h;
        c.policy = consumer_policy{plan_.rules};
        c.policy.set_paused(paused_);
    }

    // ---- the workers

    client::detail::message_identity identify(delivery const& d) const
    {
        return {.fingerprint = plan_.has_ids ? d.job : plan_.jobs[d.job].content,
                .has_id = plan_.has_ids,
                .delivery_count = d.count,
                .came_before = d.count > 0,
                .is_releasable = plan_.may_release && seen_.jobs[d.job].failed_deliveries == 0};
    }

    void work(consumer& c)
    {
        auto step = c.policy.next(now_);
        for (; step.what != action::wait && (step.what != action::take || !c.inbox.empty());
             step = c.policy.next(now_)) {
            seen_.steps_in_pause += paused_ ? 1 : 0;
            if (step.what == action::run && !plan_.rules.ordered_groups
                && !c.policy.has_failed(step.message) && c.taken.at(step.message).count == 0)
                note_probe(c);
            carry_out(c, step.what == action::take ? take(c) : step);
        }
        if (auto const due = c.policy.deadline(now_); due && (c.timer <= now_ || *due < c.timer))
            at(c.timer = *due, [] {});
        c.link.now = now_;
        c.link.queued = static_cast<std::uint32_t>(c.inbox.size());
        c.link.waiting = step.what == action::take;
        c.link.credit = plan_.fixed_window == 0 ? c.prefetch.update(c.link).value_or(c.link.credit)
                                                : plan_.fixed_window - c.link.queued;
        seen_.was_full |= c.policy.is_full();
    }

    consumer_policy::step take(consumer& c)
    {
        auto const d = c.inbox.front();
        c.inbox.pop_front();
        auto const& j = plan_.jobs[d.job];
        auto const group = std::to_string(j.group);
        consumer_policy::arrival facts{.size = j.size};
        if (j.group != 0)
            facts.group = group;
        if (c.policy.needs_identity(j.group != 0))
            facts.identity = identify(d);
        auto const step = c.policy.on_arrival(facts, now_);
        c.taken[step.message] = d;
        std::size_t bytes = 0;
        for (auto const& [message, each] : c.taken) {
            bytes += plan_.jobs[each.job].size;
            seen_.passed_in_stream += plan_.is_stream && each.failed ? 1 : 0;
        }
        seen_.taken_most = std::max(seen_.taken_most, c.taken.size());
        seen_.taken_bytes_most = std::max(seen_.taken_bytes_most, bytes);
        if (step.what == action::run)
            note_probe(c);
        return step;
    }

    void note_probe(consumer& c)
    {
        if (c.first_failures_in_a_row >= 64
            && now_ - std::exchange(c.last_probe, now_) < plan_.rules.probe_interval)
            ++seen_.takes_without_backoff;
    }

    void carry_out(consumer& c, consumer_policy::step step)
    {
        if (step.what == action::wait || step.what == action::hold)
            return;
        auto const n = c.taken.at(step.message).job;
        if (step.what == action::run)
            return begin_try(c, step.message, n);
        c.taken.erase(step.message);
        if (step.what == action::reject)
            return leave(seen_.jobs[n].rejected);
        ++seen_.jobs[n].given_back;
        if (!plan_.is_stream)
            requeue(n, plan_.returns_to_tail);
    }

    void begin_try(consumer& c, slot message, std::size_t n)
    {
        auto const& j = plan_.jobs[n];
        ++seen_.jobs[n].tries;
        for (std::size_t earlier = 0; j.group != 0 && earlier < n; ++earlier)
            if (plan_.jobs[earlier].group == j.group && !seen_.jobs[earlier].has_left())
                ++seen_.passed_in_group;
        seen_.passed += n > 0 && !seen_.jobs[n - 1].has_left() ? 1 : 0;
        if (auto& blocked = seen_.jobs[n].blocked; c.policy.blocks_others(message))
            blocked = interval{blocked ? blocked->from : now_, now_};
        seen_.running_most = std::max(seen_.running_most, c.policy.running());
        at(now_ + j.takes, [this, &c, message, process = c.process] {
            if (process == c.process)
                end_try(c, message);
        });
    }

    void end_try(consumer& c, slot message)
    {
        auto const d = c.taken.at(message);
        auto const is_now = [&](interval const& o) { return o.from <= now_ && now_ < o.to; };
        auto const is_down =
            std::ranges::any_of(plan_.outages, is_now)
            || (d.job % 2 == 0 && std::ranges::any_of(plan_.partial_outages, is_now));
        if (is_down || plan_.jobs[d.job].is_bad
            || seen_.jobs[d.job].tries <= plan_.jobs[d.job].fails)
            return fail(c, message, d);
        if (!d.stale)
            leave(seen_.jobs[d.job].done);
        c.taken.erase(message);
        c.first_failures_in_a_row = 0;
        c.last_probe = -1h;
        c.policy.on_success(message, now_);
    }

    void fail(consumer& c, slot message, delivery const& d)
    {
        using verdict = consumer_policy::verdict;
        if (seen_.jobs[d.job].tries == plan_.rejects_at_try) {
            leave(seen_.jobs[d.job].rejected);
            c.taken.erase(message);
            return c.policy.on_declined(message, now_);
        }
        auto const where = d.stale            ? custody::lost
                           : plan_.is_stream  ? custody::only_here
                           : plan_.rolls_back ? custody::rolled_back
                                              : custody::here;
        c.taken.at(message).failed = true;
        c.first_failures_in_a_row += c.policy.has_failed(message) || d.count > 0 ? 0 : 1;
        auto const prefetched = c.inbox.size() + c.link.credit + c.prefetch.window();
        auto const what = c.policy.on_failure(message, identify(d), where, now_, prefetched).what;
        if (where == custody::rolled_back)
            requeue(d.job, plan_.returns_to_tail);
        if (what == verdict::reject)
            leave(seen_.jobs[d.job].rejected);
        if (what == verdict::release) {
            ++seen_.releases;
            requeue(d.job, plan_.returns_to_tail, plan_.counts_release);
        }
        if (what == verdict::reject || what == verdict::release || what == verdict::gone)
            c.taken.erase(message);
    }

    scenario const& plan_;
    observations seen_;
    clock_time now_{};
    clock_time progress_at_{};
    std::multimap<clock_time, std::function<void()>> events_;
    std::deque<std::size_t> queue_;
    std::deque<consumer> consumers_;
    std::size_t turn_ = 0;
    bool paused_ = false;
};

}  // namespace sluice::test::consumer_world
