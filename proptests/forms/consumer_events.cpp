// A consumer keeps the promises of consumer_promises.hpp whatever its handlers do, while it is
// paused, stopped and cut off, and beside a second instance.
#include "forms/consumer_service.hpp"

#include <gtest/gtest.h>

namespace sluice::prop::forms::consumer_events {
namespace {

class events {
public:
    void run()
    {
        queue_.is_shared = chance("a second instance", 15);
        store(number("backlog", 0, 8));
        for (auto n = queue_.is_shared ? 2 : 1; n > 0; --n) {
            auto& added = services_.emplace_back(world_, app_, queue_, options_,
                                                 [this](job const& j) { return plan(j); });
            if (transacts_)
                added.transactions = app_.connection.begin();
            added.start();
        }
        std::jthread line{[this] {
            app_.disturb();
            for (auto& s : services_) s.promises.review();
        }};
        for (unsigned i = 0; i < number("steps", 1, 7); ++i) step(text("step ", i));
        line.join();
        // The growing waits after seven counted returns of one message add up to 273 s.
        if (!chance("it ends early", 40))
            require(eventually([this] { return is_done(); }, 400s), "Every message is handled");
        end();
    }

private:
    static client::consumer_options drawn_options()
    {
        auto o = drawn_consumer();
        o.attempts_max = pick("attempts_max", {0U, 0U, 0U, 0U, 1U, 2U, 3U});
        o.skip_expired = chance("skip_expired", 25);
        o.ordered_groups = chance("ordered_groups", 40);
        return o;
    }

    void store(unsigned count)
    {
        for (; count > 0; --count) {
            auto const name = text("message ", queue_.jobs.size());
            job j;
            if (chance("messages expire", options_.skip_expired ? 90 : 10))
                j.lifetime = pick(name + " lifetime", {0ms, 100ms, 100ms, 3'600'000ms});
            if (!j.expires_soon()
                && chance("messages have groups", options_.ordered_groups ? 95 : 15))
                j.group = pick(name + " group", {"", "a", "a", "b"});
            if (options_.attempts_max > 1 && chance(name + " was delivered before", 25))
                j.prior_deliveries = 1;
            queue_.store(j);
            for (auto& s : services_) s.promises.review();
        }
    }

    planned_try plan(job const& j) const
    {
        auto const message = text("message ", j.id);
        auto const name = text(message, " try ", j.tries + 1);
        planned_try next;
        if (takes_time_)
            next.duration = pick(name + " takes", {0ms, 0ms, 2ms, 20ms, 300ms});
        if (chance(message + " fails", 25)
            && j.tries < pick(message + " failures", {1U, 1U, 2U, 3U, 7U})) {
            // The attempts of a message that moves between workers are not exact.
            auto const may_return =
                j.tries < 3 && j.prior_deliveries == 0
                && (options_.attempts_max == 0 || (options_.concurrency == 1 && !queue_.is_shared));
            next.result = may_return && transacts_ ? "rolls back"
                          : may_return && chance("handlers return messages", 30)
                              ? pick(name + " fails and", {"throws", "releases", "modifies"})
                              : "throws";
        } else if (transacts_) {
            next.result = "commits";
        } else if (chance(name + " is special", 25)) {
            next.result = pick(name, {"accepts", "rejects", "rejects", "accepts and throws",
                                      "rejects and throws", "pauses"});
        } else if (takes_time_ && chance(name + " stops the consumer", 2)) {
            next.result = "stops";
        }
        return next;
    }

    void step(std::string const& name)
    {
        auto& first = services_.front();
        sleep(pick(name + " comes after", {0ms, 0ms, 2ms, 60ms, 400ms}));
        auto const what = pick(name, {"store", "store", "store", "pause", "resume", "status"});
        if (what == "store")
            store(number(name + " messages", 1, 5));
        else if (what == "pause")
            pause(first, name);
        else if (what == "resume")
            first.resume();
        else
            first.promises.check_status(first.handle);
    }

    void pause(service& paused, std::string const& name)
    {
        met("a pause meets a failed message", !paused.promises.failed().empty());
        paused.pause();
        if (!chance(name + " lasts long", 40))
            return;
        rest(1s);
        auto const before = paused.handle.status();
        sleep(8s);
        auto const after = paused.handle.status();
        require(paused.promises.is_stopped() || !queue_.is_exact()
                    || after.released + after.modified == before.released + before.modified,
                "A paused consumer keeps its messages");
        paused.promises.check_status(paused.handle);
        paused.resume();
    }

    bool is_done()
    {
        for (auto& s : services_)
            if (s.handle.status().paused)
                s.resume();
        return app_.is_lost() || queue_.is_empty()
               || std::ranges::all_of(services_,
                                      [](service const& s) { return s.promises.is_stopped(); });
    }

    void end()
    {
        auto how = pick("it ends by", {"stop", "stop", "stop", "last handle", "connection",
                                       "hasty stop", "deleted queue"});
        if (transacts_ || queue_.is_shared || (how == "deleted queue" && app_.line_fails()))
            how = "stop";
        for (auto& s : services_) {
            s.promises.check_status(s.handle);
            app_.is_lost() ? s.await_failure() : s.end(how);
        }
        if (how == "deleted queue")
            return;
        auto const left = queue_.check_places();
        if (!queue_.is_exact() || queue_.is_shared || !options_.keep_failed || how == "connection")
            return;
        for (auto const& [id, past] : services_.front().promises.failed())
            if (left.contains(id) && !past.was_ever_counted && !queue_.jobs[id].expires_soon())
                require(left.at(id).header.prior_deliveries() == queue_.jobs[id].prior_deliveries,
                        "With keep_failed, a stop does not count as a delivery", id);
    }

    bool const takes_time_ = chance("handlers take time", 70);
    bool const transacts_ = !service::uses_coroutines() && chance("handlers use transactions", 20);
    client::consumer_options const options_ = drawn_options();
    world world_;
    application app_{world_,
                     {.pool = transacts_ || (takes_time_ && !service::uses_coroutines()),
                      .sound_line = transacts_}};
    job_queue queue_{world_};
    std::deque<service> services_;
};

TEST(FormsConsumer, KeepsItsPromisesWhateverItsUsersDo)
{
    check_programs(400,
                   {{"handlers overlap", 20},
                    {"a message is retried", 20},
                    {"a handler runs after a cut", 10},
                    {"attempts_max rejects a message", 10},
                    {"a pause meets a failed message", 8},
                    {"a redelivery arrives during a run of failures", 5},
                    {"the end meets a running handler", 5},
                    {"a handler stops its consumer", 3}},
                   [] { events{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::consumer_events
