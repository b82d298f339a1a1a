// Hours of a service in virtual time: the real retry_queue, steady traffic and a queue without
// prefetch.
#pragma once

#include "client/retries/retry_queue.hpp"

#include <functional>
#include <map>
#include <optional>
#include <queue>
#include <vector>

namespace sluice::test::service_world {

using namespace std::chrono_literals;
using client::detail::retry_queue;
using io::clock_time;

struct attempt {
    std::int64_t message = 0;
    std::size_t instance = 0;
    clock_time now{};
};
struct restart {
    clock_time at{};
    std::size_t instance = 0;
};
/// What a stop's releases cost, as on a quorum queue and on Artemis.
enum class releases : std::uint8_t { counted, free };

struct service {
    std::int64_t backlog = 0;
    std::int64_t rate = 10;  ///< messages per second
    clock_time lasts = 1h;   ///< the traffic; the run has another 15 minutes if `drains`
    bool drains = false;
    std::function<bool(std::int64_t)> is_bad = [](std::int64_t) { return false; };
    std::function<bool(attempt const&)> is_down = [](attempt const&) { return false; };
    clock_time failure_takes{1};
    std::size_t size = 100;
    std::size_t workers = 8;
    std::size_t instances = 1;
    std::vector<restart> restarts{};  ///< each takes a second
    releases release = releases::counted;
    clock_time success_takes{1};
};

/// Only good messages count.
struct figures {
    std::int64_t lost = 0;
    std::int64_t unhandled = 0;  ///< and not lost
    std::int64_t wait_s = 0;     ///< the longest, for a first try
};

class world {
public:
    /// @param delivery_limit 0: none
    world(service const& plan, std::uint32_t delivery_limit)
        : plan_{plan},
          rules_{.workers = plan.workers},
          delivery_limit_{delivery_limit},
          total_{plan.backlog + plan.rate * plan.lasts.count() / 1'000},
          instances_(plan.instances, instance{retry_queue{rules_}})
    {
    }

    figures run()
    {
        auto const end = plan_.lasts + (plan_.drains ? 15min : 1s);
        for (auto due = plan_.restarts.begin(); now_ < end;) {
            for (; due != plan_.restarts.end() && due->at <= now_; ++due)
                replace(instances_[due->instance]);
            auto next = due == plan_.restarts.end() ? end : due->at;
            for (std::size_t i = 0; i < instances_.size(); ++i) end_tries(i);
            // The broker serves its consumers in turn.
            for (std::size_t idle = 0, i = turn_; idle < instances_.size(); ++i)
                idle = take_step(i % instances_.size()) ? 0 : idle + 1;
            for (auto const& each : instances_) next = std::min(next, next_event(each));
            now_ = std::max(next, now_ + 1ms);
        }
        if (fresh_ < total_)
            note_wait(fresh_);
        for (std::int64_t n = 0; n < total_; ++n) seen_.unhandled += plan_.is_bad(n) ? 0 : 1;
        seen_.unhandled -= handled_ + seen_.lost;
        return seen_;
    }

private:
    using action = retry_queue::action;
    using slot = retry_queue::slot;
    struct delivery {
        std::int64_t message = 0;
        std::uint32_t count = 0;
        bool fails = false;  ///< the running try
    };
    using try_end = std::pair<clock_time, slot>;
    struct instance {
        retry_queue policy;
        clock_time starts_at{};
        bool wants_message = false;
        std::vector<std::optional<delivery>> taken{};
        std::priority_queue<try_end, std::vector<try_end>, std::greater<>> tries{};
    };

    clock_time sent_at(std::int64_t n) const
    {
        return clock_time{n < plan_.backlog ? 0 : (n - plan_.backlog) * 1'000 / plan_.rate};
    }
    void note_wait(std::int64_t n)
    {
        seen_.wait_s = std::max<std::int64_t>(seen_.wait_s, (now_ - sent_at(n)) / 1s);
    }
    clock_time next_event(instance const& of) const
    {
        if (now_ < of.starts_at)
            return of.starts_at;
        auto next = of.policy.deadline(now_);
        if (!of.tries.empty())
            next = std::min(next, of.tries.top().first);
        return of.wants_message && fresh_ < total_ ? std::min(next, sent_at(fresh_)) : next;
    }

    std::optional<delivery> dequeue()
    {
        if (!returned_.empty())
            return returned_.extract(returned_.begin()).mapped();
        if (fresh_ == total_ || sent_at(fresh_) > now_)
            return std::nullopt;
        if (!plan_.is_bad(fresh_))
            note_wait(fresh_);
        return delivery{fresh_++};
    }
    void requeue(std::optional<delivery>& taken, bool counts)
    {
        auto d = *std::exchange(taken, std::nullopt);
        if (counts && ++d.count == delivery_limit_)
            seen_.lost += plan_.is_bad(d.message) ? 0 : 1;
        else
            returned_.emplace(d.message, d);
    }
    void replace(instance& old)
    {
        for (auto& d : old.taken)
            if (d)
                requeue(d, plan_.release == releases::counted);
        old = instance{retry_queue{rules_}, now_ + 1s};
    }

    client::detail::message_identity identify(delivery const& d) const
    {
        return {.fingerprint = static_cast<std::uint64_t>(d.message),
                .delivery_count = d.count,
                .has_id = true,
                .came_before = d.count > 0};
    }

    bool take_step(std::size_t index)
    {
        auto& c = instances_[index];
        auto step = now_ < c.starts_at ? retry_queue::step{} : c.policy.next(now_);
        c.wants_message = step.what == action::take;
        if (auto const d = c.wants_message ? dequeue() : std::nullopt) {
            turn_ = index + 1;
            retry_queue::arrival facts{.size = plan_.size};
            if (c.policy.needs_identity())
                facts.identity = identify(*d);
            step = c.policy.on_arrival(facts, now_);
            c.taken.resize(std::max(c.taken.size(), step.message + 1));
            c.taken[step.message] = d;
        } else if (c.wants_message || step.what == action::wait) {
            return false;
        }
        auto& d = c.taken[step.message];
        if (step.what == action::run) {
            d->fails = plan_.is_bad(d->message) || plan_.is_down({d->message, index, now_});
            c.tries.emplace(now_ + (d->fails ? plan_.failure_takes : plan_.success_takes),
                            step.message);
        }
        return true;
    }

    void end_tries(std::size_t index)
    {
        for (auto& c = instances_[index]; !c.tries.empty() && c.tries.top().first <= now_;
             c.tries.pop()) {
            auto const message = c.tries.top().second;
            auto& d = c.taken[message];
            if (!d->fails) {
                ++handled_;
                d.reset();
                c.policy.on_success(message, now_);
                continue;
            }
            c.policy.on_failure(message, identify(*d), client::detail::custody::here, now_);
        }
    }

    service const& plan_;
    client::detail::retry_rules rules_;
    std::uint32_t delivery_limit_;
    std::int64_t total_;
    std::vector<instance> instances_;
    std::size_t turn_ = 0;
    std::map<std::int64_t, delivery> returned_;
    std::int64_t fresh_ = 0;
    std::int64_t handled_ = 0;
    clock_time now_{};
    figures seen_;
};

}  // namespace sluice::test::service_world
