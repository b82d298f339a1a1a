// Competing consumers and their broker in virtual time, with the real retry_queue and prefetch
// controller.
#pragma once

#include "client/retries/retry_status.hpp"

#include <sluice/engine/prefetch_controller.hpp>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace sluice::test::consumer_world {

using namespace std::chrono_literals;
using client::detail::retry_queue;
using client::detail::retry_rules;
using io::clock_time;

struct job {
    bool is_bad = false;
    std::size_t group = 0;    ///< 0: none
    std::size_t content = 0;  ///< jobs without ids can have the same
    std::size_t size = 1;
    clock_time takes{1};
    std::uint32_t fails = 0;             ///< so many of its first tries
    std::uint32_t delivered_before = 0;  ///< to a predecessor
};
struct interval {
    clock_time from{};
    clock_time to{};
};
struct scenario {
    retry_rules rules{};
    bool ordered_groups = true;
    std::size_t consumers = 1;
    std::uint32_t fixed_window = 0;  ///< 0: adaptive
    bool rolls_back = false;         ///< a failed try returns its message, as a transaction does
    clock_time round_trip{1};
    bool is_stream = false;
    clock_time seems_a_stream_until{};  ///< the broker has not said yet that it is a queue
    bool returns_to_tail = false;
    bool shows_count = false;
    bool has_ids = false;
    std::uint32_t delivery_limit = 0;  ///< 0: none
    std::vector<job> jobs{};
    std::vector<interval> outages{};
    std::vector<interval> pauses{};
    std::vector<clock_time> reconnects{};
    std::vector<interval> partial_outages{};       ///< of the jobs with an even number
    std::vector<clock_time> restarts{};            ///< of the first consumer, as by a crash
    std::optional<clock_time> takes_back_after{};  ///< the broker, each delivery by itself
    std::uint32_t rejects_at_try = 0;              ///< the handler gives up by itself; 0: never
    bool is_sampled = false;
    clock_time sent_every{};  ///< 0: all jobs are there at the start
};

struct job_record {
    bool done = false;
    bool rejected = false;
    bool dead_lettered = false;
    std::uint32_t tries = 0;
    std::uint32_t given_back = 0;
    std::uint32_t failed_deliveries = 0;
    clock_time left_at{};
    std::optional<clock_time> away_since{};  ///< if it is back at the broker
    clock_time away_longest{};
    bool has_succeeded = false;  ///< also if the broker had taken it back by then

    bool has_left() const { return done || rejected || dead_lettered; }
};
struct try_record {
    std::size_t job = 0;
    std::uint32_t number = 1;  ///< among the tries of its job
    clock_time start{};
    clock_time end = clock_time::max();
    /// All starts and ends are numbered, because several can have the same time.
    std::size_t start_event = 0;
    std::size_t end_event = SIZE_MAX;
    bool has_failed = false;
    bool has_succeeded = false;
};
/// The first consumer, after an event.
struct sample {
    clock_time now{};
    bool is_stalled = false;
    std::size_t held = 0;  ///< what it has taken and not finished, without running first tries
    std::size_t held_bytes = 0;
    bool has_taken = false;                         ///< it took a message after the previous sample
    clock_time oldest_try = clock_time::max();      ///< the first try of any message that it has
    clock_time oldest_arrival = clock_time::max();  ///< of those that are not running
};
struct observations {
    std::vector<job_record> jobs;
    std::vector<try_record> tries;
    std::vector<sample> samples;  ///< if scenario::is_sampled
    /// The job and the time of each message that the consumer itself has returned.
    std::vector<std::pair<std::size_t, clock_time>> returns;
    std::size_t running_most = 0;
    std::size_t taken_most = 0;
    std::size_t taken_bytes_most = 0;
    std::size_t passed_in_stream = 0;
    std::size_t passed_in_group = 0;
    std::size_t passed_early_in_group = 0;  ///< before the other had been away for 30 s
    std::size_t passed = 0;
    std::size_t taken_back = 0;
    bool was_full = false;
};

class world {
public:
    explicit world(scenario const& plan) : plan_{plan}
    {
        seen_.jobs.resize(plan.jobs.size());
        for (std::size_t i = 0; i < plan.jobs.size(); ++i) {
            if (plan.sent_every == 0ms)
                queue_.push_back(i);
            else
                at(static_cast<long>(i) * plan.sent_every, [this, i] { queue_.push_back(i); });
            seen_.jobs[i].failed_deliveries = plan.jobs[i].delivered_before;
        }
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
    using action = retry_queue::action;
    using custody = client::detail::custody;
    using slot = retry_queue::slot;
    struct delivery {
        std::size_t job = 0;
        std::uint32_t count = 0;
        bool stale = false;
        bool is_withdrawn = false;
        bool failed = false;
        std::size_t serial = 0;
        clock_time arrived{};
        std::optional<std::size_t> running{};  ///< its try_record
    };
    struct consumer {
        explicit consumer(retry_rules const& rules) : policy{rules} {}
        retry_queue policy;
        engine::prefetch_controller prefetch;
        engine::prefetch_observation link;
        std::deque<delivery> in_flight;
        std::deque<delivery> inbox;
        std::map<slot, delivery> taken;
        unsigned connection = 0;
        unsigned process = 0;
        clock_time timer{};
    };

    void at(clock_time time, std::function<void()> event)
    {
        events_.emplace(time, std::move(event));
    }
    void set_paused(bool paused)
    {
        paused_ = paused;
        for (auto& c : consumers_) c.policy.set_halted(paused);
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
                auto& d = c.inbox.emplace_back(c.in_flight.front());
                d.arrived = now_;
                auto& record = seen_.jobs[n];
                record.away_longest = time_away(record);
                record.away_since.reset();
                d.serial = ++serials_;
                if (auto const after = plan_.takes_back_after)
                    at(now_ + *after, [this, &c, serial = d.serial] { take_back(c, serial); });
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
            return leave(n, &job_record::dead_lettered);
        seen_.jobs[n].away_since = now_;
        auto const later = std::ranges::find_if(queue_, [n](auto other) { return other > n; });
        queue_.insert(to_tail ? queue_.end() : later, n);
    }

    clock_time time_away(job_record const& of) const
    {
        return std::max(of.away_longest, now_ - of.away_since.value_or(now_));
    }

    void leave(std::size_t n, bool job_record::* how)
    {
        seen_.jobs[n].*how = true;
        seen_.jobs[n].left_at = now_;
        progress_at_ = std::max(progress_at_, now_);
    }

    void take_back(consumer& c, std::size_t serial)
    {
        if (auto const unread = std::ranges::find(c.inbox, serial, &delivery::serial);
            unread != c.inbox.end()) {
            requeue(unread->job, false, false);
            c.inbox.erase(unread);
        }
        auto const held = std::ranges::find_if(
            c.taken, [&](auto const& each) { return each.second.serial == serial; });
        if (held == c.taken.end() || held->second.stale)
            return;
        auto& [message, d] = *held;
        d.stale = d.is_withdrawn = true;
        ++seen_.taken_back;
        requeue(d.job, false, false);
        if (d.running)
            return;
        c.policy.on_taken_back(message, identify(d), now_);
        c.taken.erase(held);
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
        c.policy = retry_queue{plan_.rules};
        c.policy.set_halted(paused_);
    }

    // ---- the workers

    /// As on a broker, a message's group is part of its content.
    client::detail::message_identity identify(delivery const& d) const
    {
        auto const& j = plan_.jobs[d.job];
        return {.fingerprint = 1 + (plan_.has_ids ? d.job : j.content) + (j.group << 32U),
                .delivery_count = d.count,
                .has_id = plan_.has_ids,
                .came_before = d.count > 0};
    }

    void work(consumer& c)
    {
        auto step = c.policy.next(now_);
        for (; step.what != action::wait; step = c.policy.next(now_)) {
            if (step.what != action::take)
                carry_out(c, step);
            else if (!c.inbox.empty())
                take(c);
            else if (!c.policy.on_no_message(now_))
                break;
        }
        if (auto const due = c.policy.deadline(now_);
            due != clock_time::max() && (c.timer <= now_ || due < c.timer))
            at(c.timer = due, [] {});
        c.link.now = now_;
        c.link.queued = static_cast<std::uint32_t>(c.inbox.size());
        c.link.waiting = step.what == action::take;
        c.link.credit = plan_.fixed_window == 0 ? c.prefetch.update(c.link).value_or(c.link.credit)
                                                : plan_.fixed_window - c.link.queued;
        seen_.was_full |= c.policy.is_full();
        take_sample(c, false);
    }

    void take_sample(consumer const& c, bool has_taken)
    {
        if (!plan_.is_sampled || &c != &consumers_.front())
            return;
        sample s{.now = now_,
                 .is_stalled = status_of(c.policy, now_).is_stalled,
                 .has_taken = has_taken};
        for (auto const& [message, d] : c.taken) {
            if (auto const first = first_tries_.find(d.job); first != first_tries_.end())
                s.oldest_try = std::min(s.oldest_try, first->second);
            if (!d.running)
                s.oldest_arrival = std::min(s.oldest_arrival, d.arrived);
            if (d.running && seen_.tries[*d.running].number == 1)
                continue;
            ++s.held;
            s.held_bytes += plan_.jobs[d.job].size;
        }
        seen_.samples.push_back(s);
    }

    void take(consumer& c)
    {
        take_sample(c, false);
        auto const d = c.inbox.front();
        c.inbox.pop_front();
        auto const& j = plan_.jobs[d.job];
        auto const group = std::to_string(j.group);
        retry_queue::arrival facts{
            .size = j.size, .arrived = d.arrived, .can_return = !plan_.is_stream};
        if (j.group != 0 && plan_.ordered_groups)
            facts.group = group;
        facts.repeats_running = std::ranges::any_of(c.taken, [&](auto const& each) {
            return each.second.job == d.job && each.second.is_withdrawn;
        });
        if (c.policy.needs_identity() || facts.repeats_running)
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
            carry_out(c, step);
        take_sample(c, true);
    }

    void carry_out(consumer& c, retry_queue::step step)
    {
        auto const d = c.taken.at(step.message);
        if (step.what == action::run)
            return begin_try(c, step.message, d.job);
        c.taken.erase(step.message);
        if (step.what == action::reject)
            return leave(d.job, &job_record::rejected);
        c.policy.on_taken_back(step.message, identify(d), now_);
        give_back(d.job, false);
    }

    void give_back(std::size_t n, bool counts)
    {
        ++seen_.jobs[n].given_back;
        seen_.returns.emplace_back(n, now_);
        if (!plan_.is_stream)
            requeue(n, plan_.returns_to_tail, counts);
    }

    void begin_try(consumer& c, slot message, std::size_t n)
    {
        auto const& j = plan_.jobs[n];
        first_tries_.emplace(n, now_);
        c.taken.at(message).running = seen_.tries.size();
        seen_.tries.push_back({.job = n,
                               .number = ++seen_.jobs[n].tries,
                               .start = now_,
                               .start_event = ++try_events_});
        for (std::size_t earlier = 0; j.group != 0 && earlier < n; ++earlier) {
            auto const& other = seen_.jobs[earlier];
            if (plan_.jobs[earlier].group != j.group || other.has_left())
                continue;
            ++seen_.passed_in_group;
            seen_.passed_early_in_group += time_away(other) < 30s && !other.has_succeeded ? 1 : 0;
        }
        seen_.passed += n > 0 && !seen_.jobs[n - 1].has_left() ? 1 : 0;
        seen_.running_most = std::max(seen_.running_most, c.policy.running());
        at(now_ + j.takes, [this, &c, message, process = c.process] {
            if (process == c.process)
                end_try(c, message);
        });
    }

    void end_try(consumer& c, slot message)
    {
        auto& record = seen_.tries[*std::exchange(c.taken.at(message).running, std::nullopt)];
        auto const d = c.taken.at(message);
        auto const is_now = [&](interval const& o) { return o.from <= now_ && now_ < o.to; };
        auto const is_down =
            std::ranges::any_of(plan_.outages, is_now)
            || (d.job % 2 == 0 && std::ranges::any_of(plan_.partial_outages, is_now));
        auto const& j = plan_.jobs[d.job];
        record.end = now_;
        record.end_event = ++try_events_;
        record.has_succeeded = !is_down && !j.is_bad && record.number > j.fails;
        record.has_failed = !record.has_succeeded && record.number != plan_.rejects_at_try;
        seen_.jobs[d.job].has_succeeded |= record.has_succeeded;
        if (record.has_failed)
            return fail(c, message, d);
        if (!d.stale)
            leave(d.job, record.has_succeeded ? &job_record::done : &job_record::rejected);
        c.taken.erase(message);
        if (record.has_succeeded)
            c.policy.on_success(message, now_);
        else
            c.policy.on_declined(message, now_);
    }

    custody custody_of(delivery const& d) const
    {
        if (d.stale)
            return d.is_withdrawn ? custody::withdrawn : custody::lost;
        if (plan_.is_stream || now_ < plan_.seems_a_stream_until)
            return custody::in_log;
        return plan_.rolls_back ? custody::rolled_back : custody::here;
    }

    void fail(consumer& c, slot message, delivery const& d)
    {
        using verdict = client::detail::failure_verdict;
        c.taken.at(message).failed = true;
        c.policy.set_prefetched(c.inbox.size() + c.link.credit + c.prefetch.window());
        auto const what = c.policy.on_failure(message, identify(d), custody_of(d), now_);
        if (custody_of(d) == custody::rolled_back)
            requeue(d.job, plan_.returns_to_tail);
        if (what == verdict::reject)
            leave(d.job, &job_record::rejected);
        if (what == verdict::give_back)
            give_back(d.job, true);
        if (what != verdict::keep)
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
    std::size_t serials_ = 0;
    std::size_t try_events_ = 0;
    std::map<std::size_t, clock_time> first_tries_;  // by job
    bool paused_ = false;
};

}  // namespace sluice::test::consumer_world
