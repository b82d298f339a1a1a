// The messages of a consumer's queue, and what the handlers have done with them.
#pragma once

#include "forms/application.hpp"

#include <algorithm>
#include <deque>

namespace sluice::prop::forms {

struct job {
    std::string group{};
    milliseconds lifetime{};  ///< 0: it does not expire
    unsigned prior_deliveries = 0;

    unsigned id = 0;
    stopwatch age{};
    bool is_stored = false;
    unsigned tries = 0;
    bool is_running = false;
    bool has_succeeded = false;
    bool is_rejected = false;
    /// A rollback has used its last attempt, so its next delivery is rejected.
    bool is_doomed = false;

    bool is_open() const { return !has_succeeded && !is_rejected && !is_doomed; }
    bool expires_soon() const { return lifetime > 0ms && lifetime < 1h; }
};

/// The queue "q", whose dead letters go to "dead".
class job_queue {
public:
    explicit job_queue(world& in) : world_{in}
    {
        require(!in.broker().declare("q", {.dead_letter = "dead", .dead_letter_expired = true}),
                "The broker declares a queue");
    }

    void store(job added = {})
    {
        added.id = static_cast<unsigned>(jobs.size());
        auto m = numbered(added.id);
        m.properties.message_id = value{text("job ", added.id)};
        m.header.delivery_count = added.prior_deliveries;
        if (!added.group.empty())
            m.properties.group_id = added.group;
        if (added.lifetime > 0ms)
            m.header.ttl = static_cast<std::uint32_t>(added.lifetime.count());
        if (added.lifetime > 0ms && chance("messages also have an expiry time", 50))
            m.properties.absolute_expiry_time =
                timestamp::from(std::chrono::system_clock::now() + added.lifetime);
        auto& stored = jobs.emplace_back(added);
        require(!world_.broker().put("q", m), "The broker takes a message");
        stored.is_stored = true;
        note("stored ", added.id, " ", added.group);
    }

    bool is_exact() const { return world_.cuts() == 0 && !has_lost_outcomes; }
    bool is_empty() const
    {
        auto const queue = world_.broker().read("q");
        return !queue || queue->length == 0;
    }

    /// Requires that each message is where its handlers have put it. @returns those in the queue
    std::map<unsigned, message> check_places() const
    {
        auto left = left_in(world_, "q");
        auto const dead = left_in(world_, "dead");
        for (auto const& j : jobs) {
            auto const is_left = left.contains(j.id);
            auto const is_dead = dead.contains(j.id);
            require(j.has_succeeded || is_left || is_dead, "No message is lost", j.id);
            require(!is_dead || j.is_rejected || j.is_doomed || j.expires_soon(),
                    "A message is rejected only by its handler or attempts_max", j.id);
            if (!is_exact())
                continue;
            require(!j.has_succeeded || !(is_left || is_dead),
                    "A message whose handler returns is accepted", j.id);
            require(!j.is_rejected || is_dead, "A rejected message becomes a dead letter", j.id);
            require(!is_left || j.tries > 0 || j.expires_soon()
                        || left.at(j.id).header.prior_deliveries() == j.prior_deliveries,
                    "An unseen message does not count as failed", j.id);
        }
        return left;
    }

    std::deque<job> jobs;
    bool is_shared = false;  ///< by several consumers
    bool has_lost_outcomes = false;

private:
    world& world_;
};

}  // namespace sluice::prop::forms
