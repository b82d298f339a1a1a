// After each call of two clients on two channels, the results, the waiting calls, the channels and
// their dead letters are exactly what guides/channels.md says.
#include "forms/channel_calls.hpp"
#include "forms/channel_ledger.hpp"
#include "forms/stepwise.hpp"

#include <gtest/gtest.h>

#include <array>
#include <list>

namespace sluice::prop::forms::channel_forms::steps {
namespace {

/// An idle node looks at its timers this often.
constexpr auto node_tick = 250ms;
/// No step begins this close to a timer.
constexpr auto step_time_max = 500ms;

class program {
public:
    void run()
    {
        for (std::size_t i = 0; i < handles_.size(); ++i) {
            handles_[i] = {.book = &books_[i % 2], .is_remote = i < 2};
            open(handles_[i], text("handle ", i));
        }
        for (auto const steps = 50 - number("steps left out", 0, 15); number_ < steps;) {
            take_step();
            rest_and_check();
        }
        for (std::size_t i = 0; i < books_.size(); ++i) {
            note("destroy ", books_[i].name);
            books_[i].is_destroyed = true;
            handles_[3 * i].channel.destroy();
            rest_and_check();
        }
        for (auto const& h : handles_)
            require_result(errc::channel_destroyed, "A destroyed channel stays destroyed",
                           [&] { h.channel.send(0); });
    }

private:
    struct handle {
        channel_ledger* book = nullptr;
        bool is_remote = false;  // its line is slow, and can be cut
        id_channel channel{};
        unsigned passed_over = 0;
    };
    struct pending : call {
        std::vector<handle*> on;
        std::error_code due;  // the error that a step has caused
        std::size_t ready_before = 0;
        unsigned cuts_before = 0;
        bool is_booked = false;
    };
    struct holding {
        held_id value;
        handle* by;
        channels::options options;
        unsigned delivery;

        bool is_valid() const
        {
            auto const& v = by->book->values.at(*value);
            return v.at == stage::held && v.deliveries == delivery;
        }
    };

    void open(handle& h, std::string const& name)
    {
        auto options = drawn_handle(name, h.book->options);
        if (number_ > 0 && chance(name + " does not create", 50)) {
            options.create = false;
            options.capacity = 99;
            options.delivery = guarantee::at_least_once;
            options.visibility_timeout = 1h;
        }
        h.channel = id_channel::open(h.is_remote ? remote_ : local_, h.book->name, options);
        require(h.channel.capacity() == h.book->options.capacity, "A channel keeps its options");
    }

    std::string named(std::string_view what) const { return text("step ", number_, " ", what); }

    // ---- steps

    void take_step()
    {
        ++number_;
        auto const index = 2 * number(named("client"), 0, 1) + chance(named("on b"), 25);
        auto& h = handles_[index];
        auto const has_room = calls_.size() < 6;
        take_one_step(
            text("step ", number_),
            {
                {"send", 20, has_room || waiting(*h.book, true) == 0, [&] { make({{&h, true}}); }},
                {"receive", 24, waiting(*h.book, false) < 3, [&] { make({{&h, false}}); }},
                {"select", 8, has_room,
                 [&] {
                     make({{&h, chance(named("sends first"), 50)},
                           {&handles_[index ^ 1], chance(named("sends second"), 50)}});
                 }},
                {"settle", 24, !holdings_.empty(), [&] { settle(); }},
                {"cancel", 3, !calls_.empty(), [&] { cancel(); }},
                {"time passes", 8, h.book->count(stage::held) + h.book->count(stage::delayed) > 0,
                 [&] { sleep(pick(named("for"), {1'200ms, 3'500ms})); }},
                {"cut", 4, true, [&] { cut(handles_[index % 2]); }},
                {"stop", 2, true, [&] { stop(h); }},
                {"close", 3, number_ > 25,
                 [&] {
                     h.channel.close();
                     h.book->is_closed = true;
                 }},
            });
    }

    pending& add_call(std::vector<std::pair<handle*, bool>> const& cases)
    {
        auto& c = calls_.emplace_back();
        c.cuts_before = world_.cuts();
        c.ready_before = cases[0].first->book->count(stage::ready);
        for (auto const& [h, sends] : cases) {
            c.on.push_back(h);
            c.cases.push_back({h->channel});
            if (sends)
                c.cases.back().sends =
                    ++last_id_ + (chance(named("is undecodable"), 8) ? first_undecodable : 0);
        }
        return c;
    }

    void make(std::vector<std::pair<handle*, bool>> const& cases)
    {
        auto& c = add_call(cases);
        c.tries = chance(named("tries"), 15);
        c.otherwise_at = c.tries && cases.size() > 1 ? number(named("otherwise at"), 0, 2) : 0;
        if (!c.tries && cases.size() == 1 && !cases[0].second) {
            auto const is_refused = is_at_most_once(c.on[0]->book->options);
            c.holds = chance(named("holds"), is_refused ? 5 : 65);
            c.batch = c.holds ? 0 : number(named("batch"), 0, 3);
            if (c.holds && is_refused)
                c.due = errc::at_most_once_refused;
        }
        note(c.on[0]->is_remote ? "remote " : "local ", c.description());
        auto const blocks = chance(named("blocks"), 30);
        if (!c.tries && (blocks || chance(named("has a timeout"), 10)))
            c.timeout = pick(named("timeout"), {60ms, 1ms});
        stopwatch const took;
        blocks ? c.wait() : c.start();
        if (!c.tries && c.timeout == no_timeout)
            return;
        require(eventually([&] { return c.ended.has_value(); }, 60ms + world_.rest_time()),
                "A try, or a call with a timeout, ends on time");
        if (c.code == error::timed_out) {
            c.due = c.code;
            world_.require_duration(took, c.timeout);
        }
    }

    void settle()
    {
        auto const at =
            std::next(holdings_.begin(),
                      number(named("value"), 0, static_cast<unsigned>(holdings_.size() - 1)));
        auto const how = pick(named("by"), {"ack", "ack", "release", "fail", "fail", "reject",
                                            "drop", "exception", "exception"});
        auto& value = at->value;
        auto const id = *value;
        note(how, " ", id);
        auto const is_valid = at->is_valid();
        met("an expired value is settled", !is_valid);
        if (is_valid)
            book_settlement(*at->by->book, id, how, at->options);
        if (how == "exception") {
            destroy_by_exception(value);
        } else if (how != "drop") {
            auto const succeeds = is_valid || (how == "ack" && at->options.async_ack);
            require_result(succeeds ? std::error_code{} : errc::expired,
                           "Settling fails if, and only if, the value was requeued", [&] {
                               if (how == "ack")
                                   value.ack();
                               else if (how == "release")
                                   value.release();
                               else
                                   how == "fail" ? value.fail() : value.reject("not UTF-8: \xff");
                           });
            require_result(error::already_settled, "A value is settled once", [&] { value.ack(); });
        }
        holdings_.erase(at);
    }

    /// The table of "Acknowledgements".
    static void book_settlement(channel_ledger& book, unsigned id, std::string_view how,
                                channels::options const& o)
    {
        if (how == "fail" || (how == "exception" && o.counts_exceptions))
            book.count_try(id, o.retry_delay.value_or(1s));
        else if (how == "reject")
            book.bury(id);
        else
            book.move_to(id, how == "ack" ? stage::gone : stage::ready);
    }

    void cancel()
    {
        auto& c = *std::next(calls_.begin(),
                             number(named("call"), 0, static_cast<unsigned>(calls_.size() - 1)));
        c.due = error::operation_aborted;
        c.cancel();
    }

    void requeue_values_of(handle const& h)
    {
        for (auto const& held : holdings_)
            if (held.by == &h && held.is_valid())
                h.book->count_try(*held.value);
    }

    void cut(handle& remote)
    {
        for (auto& h : handles_)
            if (h.is_remote)
                requeue_values_of(h);
        for (auto& c : calls_)
            for (std::size_t i = 0; i < c.on.size(); ++i) {
                if (!c.on[i]->is_remote || !c.cases[i].sends)
                    continue;
                if (is_at_most_once(c.on[i]->book->options))
                    c.due = error::outcome_unknown;
                met(c.due ? "an at-most-once send is cut" : "a send is repeated");
            }
        world_.cut(50ms);
        last_cut_ = number_;
        sleep(20ms);
        if (chance(named("sends in the outage"), 40))
            add_call({{&remote, true}}).start();
        remote.channel.state();
        sleep(100ms);  // A port that is lost sooner comes back with a delay.
    }

    void stop(handle& h)
    {
        requeue_values_of(h);
        for (auto& c : calls_)
            if (std::ranges::count(c.on, &h) > 0)
                c.due = errc::channel_stopped;
        h.channel.stop();
        require_result(errc::channel_stopped, "A stopped handle stays stopped",
                       [&] { h.channel.send(0); });
        open(h, named("handle"));
    }

    // ---- checks

    void rest_and_check()
    {
        for (auto& book : books_) book.has_fired = false;
        do {
            for (std::ptrdiff_t before = -1; std::exchange(before, count_ended()) != count_ended();)
                sleep(world_.rest_time() + 10ms);
            book_results();
        } while (wait_for_near_timer());
        for (auto const& c : calls_) c.ended ? check_result(c) : check_waiting(c);
        check_turns();
        calls_.remove_if([](pending const& c) { return c.ended.has_value(); });
        for (auto const& h : handles_) {
            auto const& book = *h.book;
            if (h.is_remote || book.is_destroyed)
                continue;
            auto const state = h.channel.state();
            book.check_state(state);
            require(state.handles == 2 && state.waiting_senders == waiting(book, true)
                        && state.waiting_receivers == waiting(book, false),
                    "state() counts the handles and the waiting calls");
            if (!book.dead.empty() || number_ % 8 == 0)
                require(dead_letters(world_, book.name, book.options) == book.dead,
                        "Exactly the documented values become dead letters");
        }
    }

    std::ptrdiff_t count_ended() const
    {
        return std::ranges::count_if(calls_, [](pending const& c) { return c.ended.has_value(); });
    }

    bool wait_for_near_timer()
    {
        auto is_near = false;
        for (auto& book : books_)
            for (auto const& [id, v] : book.values) {
                if (v.due && *v.due + node_tick + world_.rest_time() < now())
                    book.on_timer(id);
                is_near |= v.due && *v.due < now() + step_time_max;
            }
        if (is_near)
            sleep(node_tick);
        return is_near;
    }

    void book_results()
    {
        std::multimap<microseconds, pending*> receives;
        for (auto& c : calls_) {
            if (!c.ended || std::exchange(c.is_booked, true))
                continue;
            auto const id = c.cases[c.chosen].sends;
            if (!id || c.code) {
                receives.emplace(*c.ended, &c);
            } else if (c.was_ready) {
                auto& book = *c.on[c.chosen]->book;
                require(!book.is_closed, "A closed channel takes no value");
                book.values[*id] = {.sender = c.on[c.chosen], .step = number_};
            }
        }
        for (auto const& [time, c] : receives) book_values(*c);
        for (auto& h : handles_) book_undecodable(h, receives);
    }

    void book_values(pending& c)
    {
        auto& h = *c.on[c.chosen];
        for (auto const id : c.values) {
            auto& v = h.book->on_delivery(id, *c.ended + world_.rest_time());
            if (!c.held)
                continue;
            require(c.held->tries() == v.tries, "tries() counts the failed deliveries",
                    c.held->tries(), " instead of ", v.tries);
            v.at = stage::held;
            auto const& options = h.channel.options_used();
            if (auto const timeout = h.book->options.visibility_timeout;
                timeout > 0ms && !options.renews)
                v.due = *c.ended + timeout;
            holdings_.push_back({std::move(*c.held), &h, options, v.deliveries});
        }
    }

    void book_undecodable(handle& h, std::multimap<microseconds, pending*> const& receives)
    {
        while (auto const bad = h.channel.take_undecodable()) {
            auto const id = id_in(bad->octets);
            h.book->on_delivery(id, {});
            if (!is_at_most_once(h.book->options))
                h.book->bury(id);
            auto const reports = std::ranges::find_if(receives, [&](auto const& r) {
                return r.second->code == errc::undecodable && !r.second->due
                       && has_case(*r.second, h, false);
            });
            for (auto const& [time, c] : receives) c->ready_before = 0;
            if (reports != receives.end())
                reports->second->due = errc::undecodable;
            else
                require_result(errc::undecodable,
                               "The next receive reports a value that a batch has left out", [&] {
                                   if (chance(named("selects next"), 50))
                                       channels::select(on_recv(h.channel), otherwise()).wait();
                                   else
                                       h.channel.try_recv();
                               });
        }
    }

    static bool has_case(pending const& c, handle const& h, bool sends)
    {
        for (std::size_t i = 0; i < c.on.size(); ++i)
            if (c.on[i] == &h && c.cases[i].sends.has_value() == sends)
                return true;
        return false;
    }
    static bool has_case(pending const& c, channel_ledger const& book, bool sends)
    {
        return std::ranges::any_of(
            c.on, [&](handle const* h) { return h->book == &book && has_case(c, *h, sends); });
    }
    std::size_t waiting(auto const& where, bool sends) const
    {
        std::size_t found = 0;
        for (auto const& c : calls_) found += !c.ended && has_case(c, where, sends);
        return found;
    }

    void check_not_ready(pending const& c) const
    {
        for (std::size_t i = 0; i < c.on.size(); ++i) {
            auto const& book = *c.on[i]->book;
            auto const sends = c.cases[i].sends.has_value();
            auto const is_ready = sends ? book.is_closed || book.must_have_room()
                                        : book.is_drained() || book.count(stage::ready) > 0;
            auto const has_partner = book.options.capacity == 0 && waiting(book, !sends) > 0;
            require(!is_ready && !has_partner && !book.is_destroyed,
                    "A call completes if its channel is ready", c.description());
        }
    }

    void check_waiting(pending const& c) const
    {
        require(!c.due, "A call fails as soon as it has a reason", c.description(), ": ", c.due);
        check_not_ready(c);
    }

    void check_result(pending const& c) const
    {
        auto is_documented = c.code == c.due;
        for (auto const* h : c.on)
            is_documented |=
                (c.code == errc::channel_destroyed && h->book->is_destroyed)
                || (c.code == errc::channel_closed && h->book->is_closed && has_case(c, *h, true));
        require(is_documented, "A call has its documented result", c.description(), ": ", c.code,
                " instead of ", c.due);
        if ((!c.was_ready || c.code == error::timed_out) && !books_[0].has_fired
            && !books_[1].has_fired)
            check_not_ready(c);
        if (c.code || !c.was_ready)
            return;
        auto const& h = *c.on[c.chosen];
        auto const sends = c.cases[c.chosen].sends.has_value();
        for (auto earlier = calls_.begin(); &*earlier != &c; ++earlier)
            require(earlier->ended
                        || !(sends ? has_case(*earlier, h, true)
                                   : has_case(*earlier, *h.book, false)
                                         && earlier->cuts_before == world_.cuts()),
                    "A handle's sends, and a channel's receives, are served in order",
                    c.description());
        if (sends)
            return;
        require(!c.values.empty() || h.book->is_drained(),
                "A channel ends only when it is closed and every value is acknowledged");
        std::size_t const most = std::max(c.batch, 1U);
        require(c.values.size() <= most
                    && (c.batch == 0 || c.values.size() >= std::min(most, c.ready_before)),
                "A batch has the values that are there, up to its size");
        h.book->check_order(c.values);
    }

    void check_turns()
    {
        for (auto& h : handles_) {
            auto waits = waiting(h, true) > 0 && last_cut_ != number_;
            for (auto const& [id, v] : h.book->values) {
                h.passed_over += v.step == number_;
                waits &= v.step != number_ || v.sender != &h;
            }
            if (!waits || books_[0].is_destroyed)
                h.passed_over = 0;
            require(h.passed_over <= 1, "Waiting senders are served in turn");
        }
    }

    stepwise_world world_;
    client::container container_{drawn_container("client")};
    client::connection remote_ = container_.connect(world_.url(), drawn_connection("remote", true));
    client::connection local_ =
        container_.connect(world_.broker().url(), drawn_connection("local", false));
    std::array<channel_ledger, 2> books_{{{"a"}, {"b"}}};
    std::array<handle, 4> handles_;
    std::list<pending> calls_;
    std::list<holding> holdings_;
    unsigned number_ = 0;  // of the step
    unsigned last_cut_ = 0;
    unsigned last_id_ = 0;
};

TEST(FormsChannels, EachStepHasItsDocumentedEffect)
{
    check_programs(100,
                   {{"a value uses up its tries", 12},
                    {"a visibility timeout ends", 5},
                    {"a retry delay ends", 5},
                    {"an expired value is settled", 15},
                    {"an at-most-once send is cut", 1},
                    {"a send is repeated", 15}},
                   [] { program{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::channel_forms::steps
