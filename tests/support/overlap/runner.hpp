// Runs a program against a peer, and checks what can be seen from outside it:
//  - Progress. While the peer answers, no call ends by a timer that it has not asked for.
//  - Isolation. A call fails only for a reason in excuses.hpp, and with that reason's code.
//  - Truth. Each call completes once, results agree with the queues, and nothing stays locked.
//  - Integrity. A message arrives as it was sent.
#pragma once

#include "ledger.hpp"
#include "task.hpp"

#include <sluice/client/observer.hpp>

#include <boost/asio/use_future.hpp>

#include <future>

namespace sluice::test::overlap {

class runner {
public:
    runner(peer& with, peer_settings settings, excuse_counts& counts)
        : on_{with, std::move(settings)}, trial_{on_.log, counts, on_.log.faults}
    {
    }

    /// The runner must outlive the container.
    void run(client::container& container, program p)
    {
        log_.plan = std::move(p);
        try {
            connect(container);
            start_tasks();
            finish_tasks();
            check_results(trial_);
            check_final_states(trial_);
            check_seen_messages(trial_);
            if (log_.faults.empty())
                check_queues();
        } catch (boost::system::system_error const& e) {
            trial_.fail("isolation", std::string{"a call outside the tasks fails: "} + e.what());
        }
        close();
    }
    stage& shared() { return on_; }
    record const& log() const { return log_; }
    trial& checks() { return trial_; }

private:
    struct leftovers {
        client::receiver reader;
        ledger claims;
    };

    /// A cancellation can come between an answer and its handler.
    void tick()
    {
        on_.other_end.tick();
        ++on_.ticks;
        for (auto& t : tasks_) t.run_due_actions();
        on_.handlers.restart();
        on_.handlers.poll();
        for (auto& t : tasks_) t.advance();
    }
    bool tick_until(std::function<bool()> const& done, milliseconds limit)
    {
        for (auto const due = on_.now() + limit; !done(); tick())
            if (on_.now() > due)
                return false;
        return true;
    }
    template <class Result>
    Result await(std::future<Result> call)
    {
        while (call.wait_for(milliseconds{0}) != std::future_status::ready) tick();
        return call.get();
    }

    // ---- before the tasks

    client::connection const& observer() const { return connections_.back(); }
    std::future<client::outcome> enqueue(client::sender const& to, std::string const& address)
    {
        auto const number = on_.add_message(address);
        log_.messages.at(number).is_confirmed = true;
        return to.async_send(on_.message_of(number), boost::asio::use_future);
    }
    void connect(client::container& container)
    {
        using boost::asio::use_future;
        for (unsigned i = 0; i < connections_.size(); ++i) {
            auto options = on_.settings.connection;
            options.timeout = log_.peer.timeout;
            if (log_.plan.reconnects)
                options.reconnect = client::reconnect_options{
                    .initial_delay = milliseconds{10}, .jitter = 0, .keep_links = {}};
            // A durable subscription needs an id that is set. A simulated Broker-J admits several
            // connections of one id although they ask to be sole.
            options.container_id =
                i == 1 && log_.plan.has_two_container_ids ? "second" : container.id();
            if (log_.peer.is_simulated && log_.peer.kind == engine::known_peer::broker_j)
                options.desired_capabilities = {"sole-connection-for-container"};
            on_.add_capabilities(options);
            if (log_.plan.is_observed)
                options.observer = std::make_shared<client::observer>();
            on_.other_end.prepare(i, options);
            log_.connections.push_back({.number = i});
            if (i + 1 == connections_.size()
                || std::ranges::count(log_.plan.tasks, i, &task::connection) > 0)
                connections_.at(i) =
                    await(container.async_connect(on_.settings.url, options, use_future));
        }
        auto jobs = observer().async_open_sender(client::queue_address(log_.jobs), use_future);
        auto output = observer().async_open_sender(client::queue_address(log_.output), use_future);
        on_.publisher =
            await(observer().async_open_sender(client::topic_address(log_.topic), use_future));
        queues_ = {await(std::move(jobs)), await(std::move(output))};
        std::array<std::future<client::outcome>, record::first_jobs> sends;
        for (auto& s : sends) s = enqueue(queues_[0], log_.jobs);
        for (auto& s : sends) await(std::move(s)).or_throw();
    }
    session_handle& add_session(unsigned connection)
    {
        auto& parent = log_.connections.at(connection);
        auto& use = log_.sessions.emplace_back(endpoint_use{log_.sessions.size(), &parent});
        client::session_options options{.timeout = log_.plan.is_hasty ? record::hasty_timeout
                                                                      : log_.peer.timeout,
                                        .properties = on_.properties_of(use)};
        if (log_.plan.has_small_windows)
            options.incoming_window = 3;
        on_.add_capabilities(options);
        auto const& on = connections_.at(connection);
        for (auto const due = on_.now() + log_.peer.timeout;;) {
            try {
                auto begun = await(on.async_begin(options, boost::asio::use_future));
                return sessions_.emplace_back(session_handle{&use, &parent, std::move(begun), on});
            } catch (boost::system::system_error const& e) {  // A busy machine is too slow for it.
                if (e.code() != net::to_boost(error::timed_out) || on_.now() > due)
                    throw;
            }
        }
    }
    void start_tasks()
    {
        std::array<session_handle*, 2> shared{};
        std::vector<std::pair<session_handle*, session_handle*>> used;
        for (auto const& t : log_.plan.tasks) {
            auto& common = shared.at(t.connection);
            if (!common && t.place != placement::own)
                common = &add_session(t.connection);
            auto* const own = t.place == placement::shared ? common : &add_session(t.connection);
            used.emplace_back(t.place == placement::own_control ? common : own,
                              t.place == placement::split ? common : own);
        }
        for (unsigned i = 0; i < used.size(); ++i)
            tasks_.emplace_back(on_, i, *used[i].first, *used[i].second);
    }

    // ---- after the tasks

    /// A backoff, or the wait for the reason of a detach, is longer than a round trip.
    void wait_for_quiet()
    {
        auto const has_timers = std::ranges::any_of(log_.calls, [](call const& c) {
            return c.what >= operation::close_control_link || c.how == form::dropped
                   || c.how == form::thrown || c.how == form::rejected;
        });
        auto const silence =
            log_.peer.is_simulated ? (has_timers ? 36 : 12) * log_.peer.tick : milliseconds{0};
        auto const since = on_.now();
        auto const is_quiet = [&] {
            return on_.now() >= std::max({since, on_.stalled_until(), log_.wire.last_frame.time})
                                    + silence
                   && std::ranges::all_of(tasks_, &task_runner::is_done);
        };
        if (!tick_until(is_quiet, 10 * log_.peer.timeout))
            trial_.fail("progress", "the program does not come to rest");
    }
    void finish_tasks()
    {
        tick_until([&] { return std::ranges::all_of(tasks_, &task_runner::is_done); },
                   10 * log_.peer.timeout);
        wait_for_quiet();
        for (auto& t : tasks_) t.note_state();
        for (auto const& s : sessions_) {
            note_final_state(s.session, *s.use);
            note_final_state(s.connection, *s.connection_use);
        }
        log_.checkpoint = on_.mark();
        for (auto& t : tasks_) t.drop_handles();
        wait_for_quiet();
        log_.cleared = on_.mark();
    }

    void free_locks()
    {
        for (auto const& c : log_.connections)
            if (trial_.excuses(charge::locks, {.connection = &c}))
                await(connections_.at(c.number).async_close(boost::asio::use_future));
        if (!tick_until([&] { return on_.other_end.open_transactions() == 0; }, log_.peer.slow))
            trial_.fail("truth", "a transaction stays open at the peer");
    }
    std::deque<leftovers> open_readers()
    {
        using boost::asio::use_future;
        std::deque<leftovers> all;
        for (auto const& address : {log_.jobs, log_.output})
            all.push_back(
                {await(observer().async_open_receiver(client::queue_address(address), use_future)),
                 {trial_, address, nullptr}});
        for (unsigned i = 0; i < log_.plan.tasks.size(); ++i)
            if (auto const& t = log_.plan.tasks[i]; t.source == source_kind::durable)
                all.push_back({await(observer().async_open_receiver(
                                   log_.topic, source_options(t, i), use_future)),
                               {trial_, log_.topic, &t}});
        return all;
    }
    /// The tasks' sessions are still open. A last message shows that nothing else is left.
    void check_queues()
    {
        free_locks();
        auto all = open_readers();
        auto const has_all = [&] {
            for (auto& [reader, claims] : all)
                while (auto const d = reader.try_receive()) {
                    if (auto const number = on_.check_message(d.body()))
                        claims.on_left(*number);
                    d.accept();
                }
            return std::ranges::all_of(all, &ledger::is_complete, &leftovers::claims);
        };
        if (tick_until(has_all, log_.peer.slow)) {
            for (std::size_t i = 0; i < all.size(); ++i) {
                if (i <= queues_.size())
                    enqueue(i < queues_.size() ? queues_.at(i) : on_.publisher,
                            all[i].claims.address());
                all[i].claims.expect_last(log_.messages.size() - 1);
            }
            tick_until(has_all, log_.peer.slow);
        }
        for (auto const& each : all) each.claims.check();
    }
    void close()
    {
        std::vector<std::future<void>> closes;
        for (auto& c : connections_)
            if (c)
                closes.push_back(std::exchange(c, {}).async_close(boost::asio::use_future));
        for (auto& c : closes)
            while (c.wait_for(milliseconds{0}) != std::future_status::ready) tick();
        for (auto& t : tasks_) t.drop_handles();
        for (auto& s : sessions_) s = {s.use, s.connection_use};
        queues_ = {};
        on_.publisher = {};
        tick();
    }

    stage on_;
    record& log_ = on_.log;
    trial trial_;
    std::array<client::connection, 3> connections_;  // the last one fills and reads the queues
    std::deque<session_handle> sessions_;
    std::array<client::sender, 2> queues_;
    std::deque<task_runner> tasks_;
};

}  // namespace sluice::test::overlap
