// Runs a generated program against a peer, and checks three promises:
//  - Progress. While the peer answers, no call ends by a timer that it has not asked for.
//  - Isolation. A call fails only if it gives up, or if something that it uses has been ended.
//  - Truth. Each call completes once, results agree with the queues, and nothing stays locked.
// It uses only the interface of version 1.6, so that it also runs on earlier releases.
#pragma once

#include "overlap_task.hpp"

#include <boost/asio/use_future.hpp>

#include <future>

namespace sluice::test::overlap {

class runner {
public:
    runner(peer& with, peer_settings settings) : on_{with, std::move(settings)} {}

    /// The runner must outlive the container.
    void run(client::container& container, program const& p)
    {
        try {
            prepare(container, p);
            tick_until([&] { return std::ranges::all_of(tasks_, &task_runner::is_done); },
                       10 * on_.settings.timeout);
            for (auto& t : tasks_) {
                on_.faults += t.pending();
                t.drop_handles();
            }
            tick_until([&] { return on_.now() >= on_.stalled_until; }, on_.settings.slow);
            check_sessions();
            check_queues();
        } catch (boost::system::system_error const& e) {
            on_.faults +=
                std::string{"isolation: a call outside the tasks fails: "} + e.what() + '\n';
        }
        close();
    }
    /// A line for each broken promise, which starts with its name.
    std::string const& faults() const { return on_.faults; }
    std::string const& history() const { return on_.history; }

private:
    /// A cancellation can come between an answer and its handler.
    void tick()
    {
        auto const before = on_.now();
        on_.other_end.tick();
        ++on_.ticks;
        if (before < on_.stalled_until)
            on_.stalled += on_.now() - before;
        for (auto& t : tasks_) t.cancel_due_calls();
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

    session_use& add_session(connection_use& to)
    {
        client::session_options const options{.timeout = on_.is_hasty ? stage::hasty_timeout
                                                                      : on_.settings.timeout};
        for (auto const due = on_.now() + on_.settings.timeout;;) {
            try {
                auto begun = await(to.handle.async_begin(options, boost::asio::use_future));
                return sessions_.emplace_back(session_use{.on = &to, .handle = std::move(begun)});
            } catch (boost::system::system_error const& e) {  // A busy machine is too slow for it.
                if (e.code() != net::to_boost(error::timed_out) || on_.now() > due)
                    throw;
            }
        }
    }
    client::connection const& observer() const { return connections_.back().handle; }
    std::future<client::outcome> enqueue(client::sender const& to, std::size_t number)
    {
        return to.async_send(on_.message_for(to.address(), number), boost::asio::use_future);
    }
    void prepare(client::container& container, program const& p)
    {
        using boost::asio::use_future;
        on_.is_hasty = p.is_hasty;
        auto options = on_.settings.connection;
        options.timeout = on_.settings.timeout;
        for (auto& c : connections_)
            c.handle = await(container.async_connect(on_.settings.url, options, use_future));
        auto jobs = observer().async_open_sender(client::queue_address(on_.jobs), use_future);
        auto output = observer().async_open_sender(client::queue_address(on_.output), use_future);
        on_.publisher =
            await(observer().async_open_sender(client::topic_address(on_.topic), use_future));
        queues_ = {await(std::move(jobs)), await(std::move(output))};
        std::array<std::future<client::outcome>, 8> sends;
        for (auto& s : sends) s = enqueue(queues_[0], on_.messages.add({.sent = effect::yes}));
        for (auto& s : sends) await(std::move(s)).or_throw();

        std::array<session_use*, 2> shared{};
        std::vector<std::pair<session_use*, session_use*>> used;
        for (auto const& t : p.tasks) {
            auto& common = shared.at(t.connection);
            if (!common && t.place != placement::own)
                common = &add_session(connections_.at(t.connection));
            auto* const links =
                t.place == placement::shared ? common : &add_session(connections_.at(t.connection));
            used.emplace_back(links, t.place == placement::own ? links : common);
        }
        for (unsigned i = 0; i < used.size(); ++i)
            tasks_.emplace_back(on_, p.tasks[i], i, *used[i].first, *used[i].second);
    }

    void check_sessions()
    {
        for (auto& c : connections_)
            if (c.has_given_up_end && on_.settings.keeps_locks_if_end_is_given_up) {
                c.is_closed = true;
                await(c.handle.async_close(boost::asio::use_future));
            }
        if (!tick_until([&] { return on_.other_end.open_transactions() == 0; }, on_.settings.slow))
            on_.faults += "truth: a transaction stays open at the peer\n";
        for (auto const& s : sessions_)
            if (auto const why = s.is_gone() ? nullptr : s.handle.error())
                on_.faults += "isolation: a session has ended: " + why->text + '\n';
        // A peer that closes a control link without a rollback keeps its locks until then.
        for (auto const& c : connections_)
            if (c.is_disturbed)
                await(c.handle.async_close(boost::asio::use_future));
    }
    /// The tasks' sessions are still open. A last message shows that nothing else is left.
    void check_queues()
    {
        std::vector<client::receiver> readers;
        for (auto const& address : {on_.jobs, on_.output})
            readers.push_back(await(observer().async_open_receiver(client::queue_address(address),
                                                                   boost::asio::use_future)));
        auto const has_all = [&] {
            for (auto const& from : readers)
                while (auto const d = from.try_receive()) {
                    ++on_.on_received(d).left;
                    d.accept();
                }
            return on_.messages.is_complete();
        };
        if (tick_until(has_all, on_.settings.slow)) {
            for (auto const& to : queues_) enqueue(to, on_.messages.add({.sent = effect::yes}));
            tick_until(has_all, on_.settings.slow);
        }
        on_.faults += on_.messages.faults();
    }
    void close()
    {
        std::vector<std::future<void>> closes;
        for (auto& c : connections_)
            if (c.handle)
                closes.push_back(std::exchange(c.handle, {}).async_close(boost::asio::use_future));
        for (auto& c : closes)
            while (c.wait_for(milliseconds{0}) != std::future_status::ready) tick();
        for (auto& t : tasks_) t.drop_handles();
        for (auto& s : sessions_) s.handle = {};
        queues_ = {};
        on_.publisher = {};
        tick();
    }

    stage on_;
    std::array<connection_use, 3> connections_;  // the last one fills and reads the queues
    std::deque<session_use> sessions_;
    std::array<client::sender, 2> queues_;
    std::deque<task_runner> tasks_;
};

}  // namespace sluice::test::overlap
