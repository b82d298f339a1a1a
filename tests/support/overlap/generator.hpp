// Generates programs whose calls overlap.
#pragma once

#include "aimed_waits.hpp"

#include <algorithm>
#include <optional>
#include <random>

namespace sluice::test::overlap {

/// Starts from ordinary jobs, and leaves out, swaps and inserts steps. Each program draws its own
/// mix of jobs, forms and disturbances, so that rare ones meet. The same seed gives the same
/// program with every standard library. proptests/README.md lists what is not drawn.
class generator {
public:
    /// @param is_simulated the test controls the peer, and sees the frames
    generator(unsigned seed, bool is_simulated) : random_{seed}, is_simulated_{is_simulated}
    {
        using enum operation;
        for (auto what = 0U; what <= static_cast<unsigned>(publish); ++what)
            insertions_.push_back(static_cast<operation>(what));
        std::erase(insertions_, read);
        if (!one_in(3))
            std::erase_if(insertions_, [](auto what) {
                return what == end_session || what == close_connection;
            });
        stalls_ = one_in(5);
        insertions_.insert(insertions_.end(), stalls_ ? 5 : 0, stall);
        for (auto what = 1U; what <= static_cast<unsigned>(form::with_error); ++what)
            if (one_in(2))
                forms_.push_back(static_cast<form>(what));
        if (!is_simulated)  // Artemis can stop answering if an end with an error follows an attach.
            std::erase_if(forms_, [](auto how) {
                return how == form::detached || how == form::oversized || how == form::with_error;
            });
        refuses_ = is_simulated && one_in(3);
        patience_ = any_of({4U, 8U, 8U, 30U});
        usual_job_ = below(job_count);
    }

    program next()
    {
        program p{.is_hasty = stalls_ && !one_in(4),
                  .has_long_messages = one_in(2),
                  .has_small_windows = is_simulated_ && one_in(5),
                  .reconnects = is_simulated_ && one_in(2)};
        auto const connections = 1 + below(2);
        auto const usual_source = any_source();
        for (auto n = 1 + below(4); n > 0; --n) {
            auto const connection = below(connections);
            p.tasks.push_back(any_task(connection, one_in(3) ? any_source() : usual_source));
            for (auto jobs = 1 + below(3); jobs > 0; --jobs) add_job(p.tasks.back());
        }
        if (is_simulated_)
            disturb(p);
        // On a real broker, the reader of the leftovers would not find the subscriptions.
        p.has_two_container_ids = is_simulated_ && one_in(2);
        if (!is_simulated_)
            return p;
        add_options(p);
        if (!p.is_hasty && std::ranges::none_of(p.tasks, has_loss) && one_in(5))
            repeat_after_a_loss(p);
        if (one_in(16))
            for (auto& t : p.tasks) prefer(t, operation::receive, form::unless_empty);
        return p;
    }
    /// One of the aimed_waits, sometimes beside an ordinary task. @pre is_simulated
    program next_with_wait()
    {
        program p{.has_long_messages = one_in(2),
                  .has_small_windows = one_in(8),
                  .reconnects = !one_in(3)};
        p.tasks = aimed_waits{random_}.next(any_task(0, any_source()));
        if (auto const connection = below(2); one_in(4))
            add_job(p.tasks.emplace_back(any_task(connection, any_source())));
        add_options(p);
        if (p.reconnects && std::ranges::any_of(p.tasks, has_loss))
            allow_time_to_reattach(p);
        return p;
    }
    /// Every job has a transaction, and many messages are streamed. @pre is_simulated
    program next_with_transactions()
    {
        using enum operation;
        program p{.is_hasty = stalls_ && !one_in(4),
                  .has_long_messages = !one_in(4),
                  .has_small_windows = one_in(5),
                  .reconnects = one_in(2),
                  .has_huge_frames = one_in(3)};
        for (auto n = 1 + below(2); n > 0; --n) {
            auto& t = p.tasks.emplace_back(any_task(0, source_kind::queue));
            t.reads_streams = !t.adapts && one_in(2);
            t.settles_early = t.reads_streams && one_in(2);
            if (one_in(3))
                fill_the_prefetch(t);
            else
                for (auto jobs = 1 + below(2); jobs > 0; --jobs)
                    add_job(t, any_of({1U, 2U, 3U, 4U, 12U, 13U}));
            if (one_in(2))
                prefer(t, post,
                       any_of({form::streamed, form::streamed, form::streamed, form::stream_aborted,
                               form::stream_dropped}));
        }
        if (one_in(2))
            disturb(p);
        add_options(p);
        return p;
    }
    /// One task, whose jobs are divided by a failover. Often it does the same jobs again.
    program next_with_failover()
    {
        program p{
            .has_long_messages = one_in(2), .has_small_windows = one_in(5), .reconnects = true};
        auto& t = p.tasks.emplace_back(any_task(0, any_source()));
        add_options(p);
        t.sends_durable = !one_in(3);
        auto const of_sends = any_form(operation::send);
        auto const of_settlements = any_form(operation::settle);
        auto const some_jobs = [&] {
            t.steps = {{operation::send}};
            for (auto jobs = 1 + below(2); jobs > 0; --jobs) add_job(t);
            prefer(t, operation::send, of_sends);
            prefer(t, operation::settle, of_settlements);
            return t.steps;
        };
        auto const before = some_jobs();
        auto const after = one_in(2) ? before : some_jobs();
        t.steps = before;
        t.steps.push_back({operation::fail_over});
        t.steps.insert(t.steps.end(), after.begin(), after.end());
        t.adapts = t.adapts || (t.prefetch > 0 && !t.reads_streams && one_in(6));
        return p;
    }

private:
    static constexpr unsigned job_count = 14;

    unsigned below(std::size_t limit) { return static_cast<unsigned>(random_() % limit); }
    bool one_in(unsigned count) { return below(count) == 0; }
    template <class T>
    T any_of(std::initializer_list<T> values)
    {
        return values.begin()[below(values.size())];
    }

    source_kind any_source() { return static_cast<source_kind>(below(6)); }
    task any_task(unsigned connection, source_kind source)
    {
        task t{.connection = connection,
               .place = static_cast<placement>(below(5) / 2),
               .source = source,
               .sends = static_cast<route>(below(3)),
               .prefetch = any_of({0U, 1U, 1U, 2U, 3U, 3U, 6U}),
               .reads_streams = one_in(5),
               .receives_presettled = is_simulated_ && one_in(12),
               .has_small_inbox = one_in(8),
               .settles_second = is_simulated_ && one_in(6),
               .limits_sends = one_in(6),
               .requires_accepted = one_in(2),
               .sends_durable = is_simulated_ && one_in(8),
               .has_hasty_sender = is_simulated_ && one_in(5)};
        t.adapts = t.prefetch > 0 && !t.reads_streams && one_in(8);
        t.settles_early = is_simulated_ && t.reads_streams && one_in(2);
        return t;
    }

    void add_options(program& p)
    {
        p.has_larger_frames = one_in(4);
        p.has_heartbeats = one_in(6);  // They would hide a missed wake-up.
        p.is_observed = one_in(6);     // Its sends never take the short path.
        p.has_rare_options = one_in(3);
        for (auto& t : p.tasks) {
            t.sends_transient = one_in(8);
            t.presettles_all = one_in(12);
            t.labels_sends = one_in(5);
            t.limits_inbox_bytes = t.has_small_inbox && one_in(2);
        }
    }
    /// What a link learns from one call often shows only in a second of the same form.
    void prefer(task& t, operation what, form how)
    {
        for (auto& s : t.steps)
            if (s.what == what && !one_in(3)) {
                s.how = how;
                s.peer = how == form::presettled ? reply::accepts : s.peer;
            }
    }

    std::vector<operation> any_job(std::optional<unsigned> number)
    {
        using enum operation;
        auto const open = open_receiver;
        auto const transact = settle_in_transaction;
        auto const leave = any_of({drop_receiver, drop_receiver, stop_receiver, close_receiver});
        auto const end = any_of({commit, commit, commit, rollback, drop_transaction});
        auto const grant = any_of({add_credit, set_prefetch});
        auto const last = any_of({leave, leave, pause, pause, end_session, close_connection});
        if (!number)
            number = one_in(3) ? usual_job_ : below(job_count);
        switch (*number) {
        case 0: return {open, send, publish, receive, settle, leave};
        case 1: return {begin, post, pause, post, end};
        case 2: return {open, publish, begin, receive, transact, receive, transact, post, end};
        case 3: return {open, publish, receive, begin, transact, post, drop_receiver, end};
        case 4: return {begin, open, publish, receive, transact, leave, post, end};
        case 5:
            return {send,          send, send,
                    wait_for_room, send, any_of({close_sender, open_sender, pause}),
                    send};
        case 6:
            return {open,    publish, publish, receive, settle,
                    receive, receive, settle,  last,    settle};
        case 7:
            return {open, publish, grant, receive, settle, drain, grant, publish, receive, receive};
        case 8:
            return {open,   publish, set_handler, pause,
                    settle, publish, settle,      any_of({leave, remove_handler}),
                    receive};
        case 9:
            return {open, publish, receive, settle, leave, publish, open, send, receive, settle};
        case 10: return {send, send, withhold_credit, any_of({pause, send}), send, send};
        case 11:
            return {open,
                    abort_delivery,
                    publish,
                    grant,
                    publish,
                    pause,
                    any_of({receive, set_handler})};
        case 12: return {begin, post, post, pause, commit};
        default: return {open, publish, receive, begin, any_of({leave, post}), transact, end, open};
        }
    }
    void add_job(task& to, std::optional<unsigned> number = {})
    {
        auto& steps = to.steps;
        for (auto const what : any_job(number)) {
            if (one_in(10))
                steps.push_back(any_step(insertions_.at(below(insertions_.size()))));
            if (!one_in(16) && (what != operation::publish || to.subscribes())
                && (what < operation::withhold_credit || is_simulated_))
                steps.push_back(any_step(what));
            if (what == operation::open_receiver && to.prefetch == 0)
                steps.push_back(any_step(operation::add_credit));
            if (steps.size() > 1 && one_in(16))
                std::swap(steps.back(), steps[steps.size() - 2]);
        }
    }
    /// A transaction settles more messages than the prefetch, while the client may hold the
    /// outcomes back for the discharge, or for a send.
    void fill_the_prefetch(task& t)
    {
        using enum operation;
        t.prefetch = 1 + below(2);
        t.steps = {{open_receiver}, {begin}};
        if (one_in(3))
            t.steps.insert(
                t.steps.end(),
                {{withhold_credit}, {.what = pause, .amount = 4}, {.what = post, .awaits = false}});
        auto const how = one_in(2) ? form::plain : any_form(settle_in_transaction);
        for (auto n = t.prefetch + 1; n > 0; --n)
            t.steps.insert(t.steps.end(), {{receive}, {settle_in_transaction, how}});
        t.steps.push_back(any_step(any_of({commit, commit, rollback})));
    }
    /// More than two losses would be a reason for long backoffs.
    void disturb(program& p)
    {
        using enum operation;
        auto const insert = [&](operation what) {
            auto& steps = p.tasks[below(p.tasks.size())].steps;
            auto const at = below(steps.size() + 1);
            steps.insert(steps.begin() + at, any_step(what));
            if (one_in(2))
                steps.insert(steps.begin() + at, {.what = pause, .amount = 1 + below(5)});
        };
        for (auto n = any_of({0, 0, 0, 1, 2}); n > 0; --n)
            insert(any_of({withhold_credit, withhold_credit, abort_delivery, expire_transactions}));
        auto const losses = any_of({0, 0, 0, 1, 1, 2});
        if (losses > 0 && p.reconnects)
            allow_time_to_reattach(p);
        for (auto n = losses; n > 0; --n)
            insert(any_of({close_control_link, close_control_link, detach_sender, detach_receiver,
                           end_session_by_peer, close_by_peer, cut, cut, cut}));
        if (losses == 0 && one_in(3))
            add_race(p);
        else if (losses == 0 && one_in(12))
            share_a_session(p);
        else if (losses == 0 && one_in(3))
            (this
                 ->*any_of({&generator::give_up_a_drain, &generator::give_up_a_commit,
                            &generator::change_connections}))(p);
    }

    static bool has_loss(task const& t)
    {
        return std::ranges::any_of(
            t.steps, [](step const& s) { return s.what >= operation::close_control_link; });
    }
    /// A task does its work again on the links that have come back.
    void repeat_after_a_loss(program& p)
    {
        using enum operation;
        p.reconnects = true;
        allow_time_to_reattach(p);
        auto& t = p.tasks[below(p.tasks.size())];
        prefer(t, send, any_form(send));
        std::erase_if(t.steps, [](step const& s) {
            return (s.what >= stop_receiver && s.what <= close_connection)
                   || s.what == drop_receiver || s.what == drop_sender;
        });
        auto again = t.steps;
        std::erase_if(again, [](step const& s) { return s.what <= open_sender; });
        t.steps.push_back({.what = pause, .amount = below(8)});
        t.steps.push_back(
            {any_of({detach_sender, detach_receiver, end_session_by_peer, close_by_peer, cut})});
        t.steps.push_back({.what = pause, .amount = below(24)});
        t.steps.insert(t.steps.end(), again.begin(), again.end());
    }

    /// Random insertions hardly ever put a loss or a cancellation between just the right steps.
    /// The race comes last in its task, so that the checks at rest see its receiver.
    void add_race(program& p)
    {
        auto& t = p.tasks[below(p.tasks.size())];
        if (one_in(2))
            t.steps.clear();
        auto const race = any_race(t);
        t.steps.insert(t.steps.end(), race.begin(), race.end());
        if (p.reconnects)
            allow_time_to_reattach(p);
    }
    /// Transactions of two sessions send on the session of a receiver, which ends during a commit.
    void share_a_session(program& p)
    {
        using enum operation;
        p.tasks = {{.source = source_kind::queue}, {.place = placement::own_control}};
        p.tasks[0].steps = {{open_receiver},
                            {receive},
                            {begin},
                            {post},
                            {.what = pause, .amount = below(12)},
                            {settle_in_transaction},
                            {.what = commit, .awaits = false},
                            {.what = pause, .amount = below(4)},
                            {any_of({close_receiver, stop_receiver, drop_receiver})}};
        p.tasks[1].steps = {{.what = pause, .amount = below(16)},
                            {begin},
                            {post},
                            {.what = pause, .amount = 30},
                            {any_of({commit, rollback})}};
    }
    /// The credit changes while the answer to a drain travels. The drain has more credit than the
    /// source has messages.
    void give_up_a_drain(program& p)
    {
        using enum operation;
        auto& t = p.tasks[below(p.tasks.size())];
        t.adapts = false;
        t.steps = {{open_receiver},
                   {.what = add_credit, .amount = 9 + below(6)},
                   {.what = pause, .amount = 4 + below(12)},
                   {.what = drain, .awaits = false, .gives_up = giving_up::cancels, .amount = 1},
                   {.what = pause, .amount = below(3)},
                   {.what = set_prefetch, .amount = 1 + below(3)}};
        for (auto n = 1 + below(2); n > 0; --n)
            t.steps.push_back({.what = any_of({add_credit, add_credit, add_credit, publish, drain}),
                               .amount = 1 + below(6)});
    }
    /// A commit times out and then succeeds. Its receiver stays open.
    void give_up_a_commit(program& p)
    {
        using enum operation;
        p.is_hasty = true;
        auto& t = p.tasks[below(p.tasks.size())];
        t.prefetch = std::max(t.prefetch, 1U);
        t.steps = {{open_receiver},
                   {publish},
                   {receive},
                   {begin},
                   {settle_in_transaction, any_form(settle_in_transaction)},
                   {stall},
                   {commit}};
    }
    /// A receiver opens at about the time when one on the other connection ends.
    void change_connections(program& p)
    {
        using enum operation;
        auto const first = below(2);
        p.tasks = {any_task(first, source_kind::queue), any_task(1 - first, source_kind::queue)};
        p.tasks[0].steps = {{.what = open_receiver, .awaits = false},
                            {.what = pause, .amount = 10},
                            {any_of({close_receiver, stop_receiver, drop_receiver})}};
        p.tasks[1].steps = {{.what = pause, .amount = 10 + below(4)}, {open_receiver}, {receive}};
    }
    std::vector<step> any_race(task& t)
    {
        using enum operation;
        auto const wait = [this](unsigned most) {
            return step{.what = pause, .amount = one_in(3) ? 0 : 1 + below(most)};
        };
        auto const start = [](operation what) { return step{.what = what, .awaits = false}; };
        auto const loss = [this](operation of_link) {
            return step{any_of({of_link, of_link, end_session_by_peer, close_by_peer, cut})};
        };
        std::vector<step> steps{{open_receiver}, {publish}, {publish}, {publish}};
        auto const add = [&](std::initializer_list<step> more) { steps.insert(steps.end(), more); };
        auto const add_crossing = [&](step first, step second) {
            if (one_in(2))
                std::swap(first, second);
            add({first, wait(6), second});
        };
        if (t.prefetch == 0)
            add({{.what = add_credit, .amount = 1 + below(6)}});
        switch (below(5)) {
        case 0:
            return {{send},      {withhold_credit}, {.what = pause, .amount = 4},
                    start(send), wait(4),           loss(detach_sender)};
        case 1:
            add({wait(6),
                 {.what = drain,
                  .awaits = false,
                  .gives_up = giving_up::cancels,
                  .amount = below(3)},
                 {.what = any_of({set_prefetch, set_prefetch, add_credit}),
                  .amount = 1 + below(12)}});
            break;
        case 2:
            add({wait(6), {.what = any_of({add_credit, pause}), .amount = 1 + below(6)}});
            add_crossing(start(drain), loss(detach_receiver));
            break;
        case 3:
            add({{receive}, {begin}, {post}});
            add_crossing({settle_in_transaction},
                         {any_of({detach_receiver, detach_receiver, end_session_by_peer})});
            add({wait(15), {commit}});
            break;
        default:
            t.has_small_inbox = one_in(2);
            add({{.what = pause, .amount = 12}});
            if (one_in(3))
                add_crossing({set_handler}, loss(detach_receiver));
            else
                steps.insert(steps.end(), 3, {receive, any_of({form::polled, form::batch})});
        }
        return steps;
    }

    /// A link or session whose timeout is shorter than a round trip could never come back.
    static void allow_time_to_reattach(program& p)
    {
        p.is_hasty = false;
        for (auto& t : p.tasks) {
            t.has_hasty_sender = false;
            for (auto& s : t.steps)
                if (s.what <= operation::open_sender && s.gives_up == giving_up::times_out)
                    s.gives_up = giving_up::cancels;
        }
    }

    form any_form(operation what)
    {
        using enum form;
        switch (what) {
        case operation::send:
            return any_of({tried, presettled, streamed, stream_aborted, stream_dropped, pipelined,
                           oversized});
        case operation::post:
            return any_of(
                {tried, presettled, streamed, stream_aborted, stream_dropped, detached, oversized});
        case operation::receive: return any_of({batch, batch, polled});
        case operation::settle:
            return any_of({released, rejected, failed, undeliverable, dropped, thrown, confirmed,
                           all, twice});
        case operation::settle_in_transaction:
            return any_of({released, rejected, failed, undeliverable, twice});
        case operation::commit:
        case operation::rollback: return twice;
        case operation::set_handler: return accepting;
        case operation::stop_receiver: return any_of({keeping, finishing, finishing});
        case operation::close_receiver:
        case operation::close_sender: return any_of({keeping, keeping, with_error});
        case operation::end_session:
        case operation::close_connection: return any_of({plain, with_error});
        default: return plain;
        }
    }
    reply any_reply(step const& s)
    {
        using enum operation;
        if (is_send(s.what) && s.how != form::presettled)
            return static_cast<reply>(one_in(3) ? 1 + below(3) : 0);
        if (s.what == commit)
            return static_cast<reply>(one_in(3) ? any_of({1, 1, 3}) : 0);
        auto const opens = s.what == open_receiver || s.what == open_sender || s.what == begin;
        return opens && one_in(12) ? reply::rejects : reply::accepts;
    }
    step any_step(operation what)
    {
        step s{.what = what, .amount = what == operation::pause ? below(16) : below(2)};
        s.amount *= what == operation::pause ? 1 : 1 + below(6);
        if (auto const how = any_form(what); !one_in(3) && std::ranges::count(forms_, how) > 0)
            s.how = how;
        if (!has_result(what))
            return s;
        s.awaits = one_in(2);
        if (one_in(patience_))
            s.gives_up = static_cast<giving_up>(1 + below(is_send(what) ? 3 : 2));
        if (refuses_)
            s.peer = any_reply(s);
        return s;
    }

    std::mt19937 random_;
    bool is_simulated_;
    std::vector<operation> insertions_;
    std::vector<form> forms_;
    bool stalls_ = false;
    bool refuses_ = false;
    unsigned patience_ = 0;  // one of so many calls gives up
    unsigned usual_job_ = 0;
};

}  // namespace sluice::test::overlap
