// Histories of three clients of a real Redis server, checked against the model of the node's tests.
// Polling is off, so a missed notification shows as a call that waits although it could complete.
#include "../support/shares.hpp"
#include "model.hpp"
#include "support/redis_server.hpp"

#include <sluice/channel/channel.hpp>
#include <sluice/redis/connection.hpp>

#include <gtest/gtest.h>
#include <rapidcheck.h>

#include <mutex>
#include <set>

namespace sluice::test::channels_redis_test {
namespace {

#ifdef SLUICE_HAVE_REDIS

using namespace std::chrono_literals;
namespace inner = channels::detail;
using kind = channel_call::kind;
using outcome = channel_call::outcome;
using text_channel = channel<std::string>;

outcome outcome_of(client::error_code code, inner::came what)
{
    using channels::errc;
    if (code == errc::channel_closed || what == inner::came::drained)
        return outcome::closed;
    if (code == errc::channel_destroyed)
        return outcome::destroyed;
    if (code == errc::channel_stopped)
        return outcome::stopped;
    if (code == errc::expired)
        return outcome::expired;
    if (code)
        return code == error::timed_out ? outcome::withdrawn : outcome::none;
    if (what == inner::came::otherwise)
        return outcome::otherwise;
    return what == inner::came::values ? outcome::values : outcome::done;
}

unsigned below(unsigned n)
{
    return *rc::gen::noShrink(rc::gen::resize(100, rc::gen::inRange(0U, n)));
}

/// Makes overlapping calls, and records when each begins and ends.
class recorder : public std::enable_shared_from_this<recorder> {
public:
    recorder(std::vector<redis::connection> const& clients, std::string const& name)
    {
        for (auto& o : history_.options) {
            o.capacity = *rc::gen::element(0U, 0U, 1U, 2U, 3U);
            if (o.capacity != 0 && *rc::gen::element(false, false, true))
                o.delivery = channels::guarantee::at_most_once;
            o.visibility_timeout_ms = 0;
            o.tries_max = *rc::gen::element(0U, 1U, 2U);
            auto const full_name = name + "-" + std::to_string(handles_.size());
            for (auto const& on : clients)
                handles_.push_back(text_channel::open(on, full_name,
                                                      {.capacity = o.capacity,
                                                       .delivery = o.delivery,
                                                       .visibility_timeout = 0ms,
                                                       .tries_max = o.tries_max,
                                                       .retry_delay = 0ms}));
        }
    }

    void step(unsigned what, unsigned handle, unsigned bits)
    {
        auto const bit = [bits](unsigned n) { return ((bits >> n) & 1) != 0; };
        auto const other = (handle + channel_history::clients) % channel_history::handles;
        channel_call c{.otherwise = bit(0) && bit(1), .cancelled = !bit(0) && bit(1)};
        if (what < 8) {
            c.cases = {{handle, what < 4, bit(2) ? 3U : 1U}};
        } else if (what < 12) {
            c.cases = {{handle, bit(2), 1}, {other, bit(3), 1}};
            if (bit(4))
                c.cases.push_back({handle, bit(5), 1});
        } else if (what < 18) {
            if (!settle(bits))
                step(what % 2 == 0 ? 0 : 4, handle, bits);  // a send or a receive
            return;
        } else if (what == 18 || bit(0)) {
            return handles_[handle].core()->state(record({.what = kind::size, .handle = handle}));
        } else {
            return end(handle, kind::close, channel_protocol::ending::close);
        }
        select(c);
    }
    void end(unsigned handle, kind what, channel_protocol::ending how)
    {
        handles_[handle].core()->end(how, record({.what = what, .handle = handle}));
    }

    /// Replies may still be in transit, so only a verdict that persists is a failure.
    bool becomes_linearizable()
    {
        for (auto pause = 2ms; pause < 20s; pause *= 2) {
            std::this_thread::sleep_for(pause);
            std::unique_lock lock{mutex_};
            auto const h = history_;
            lock.unlock();
            auto const is_due = [](auto const& c) {
                return c.came == outcome::none && (c.cases.empty() || c.otherwise || c.cancelled);
            };
            if (std::ranges::none_of(h.calls, is_due)
                && linearizable(channel_model{h}, h.times, 2'000'000).verdict == linear::yes)
                return true;
        }
        std::lock_guard const lock{mutex_};
        // Not RC_LOG: RapidCheck reports a second run of the case, whose timing differs.
        ADD_FAILURE() << describe(history_);
        return false;
    }

    void count_cases(prop::shares& met)
    {
        std::lock_guard const lock{mutex_};
        auto const& calls = history_.calls;
        met.one_case();
        met.met("three receives had values",
                std::ranges::count(calls, outcome::values, &channel_call::came) >= 3);
        met.met("two values were settled",
                std::ranges::count(calls, kind::settle, &channel_call::what) >= 2);
    }

private:
    struct held {
        inner::lease value;
        std::size_t call = 0;
        std::size_t position = 0;
    };

    inner::raw_reply record(channel_call const& c)
    {
        std::lock_guard const lock{mutex_};
        latest_ = history_.calls.size();
        history_.calls.push_back(c);
        history_.times.push_back({.called = ++clock_, .hint = call_times::never});
        auto handler = [self = shared_from_this(), i = latest_](client::error_code code,
                                                                inner::raw_answer raw) {
            self->finish(i, code, raw);
        };
        return client::detail::handler_reply<decltype(handler), inner::raw_answer>::make(
            std::move(handler), handles_[0].get_executor());
    }
    void select(channel_call const& c)
    {
        auto reply = record(c);
        std::vector<inner::case_request> cases(c.cases.size());
        for (std::size_t k = 0; k < cases.size(); ++k)
            cases[k] = {handles_[c.cases[k].handle].core(), c.cases[k].sends, c.cases[k].max,
                        inner::octets_of(std::to_string(latest_ * 10 + k))};
        inner::channel_core::select(std::move(cases),
                                    c.otherwise ? std::optional<std::size_t>{0} : std::nullopt,
                                    c.cancelled ? 1ms : channels::no_timeout, std::move(reply));
    }
    bool settle(unsigned bits)
    {
        std::unique_lock lock{mutex_};
        if (held_.empty())
            return false;
        std::swap(held_[bits / 4 % held_.size()], held_.back());
        auto one = std::move(held_.back());
        held_.pop_back();
        lock.unlock();
        auto const verdict = static_cast<channel_protocol::verdict>(bits % 4);
        one.value.owner()->settle(one.value.rest(), verdict, {},
                                  record({.what = kind::settle,
                                          .of = one.call,
                                          .position = one.position,
                                          .verdict = verdict}));
        return true;
    }
    void finish(std::size_t i, client::error_code code, inner::raw_answer& raw)
    {
        auto const is_rendezvous = !raw.held.empty() && raw.held.owner()->options().capacity == 0;
        std::lock_guard const lock{mutex_};
        history_.times[i].answered = history_.times[i].hint = ++clock_;
        history_.calls[i].came = outcome_of(code, raw.what);
        history_.calls[i].index = raw.index;
        history_.calls[i].number = raw.state.size;
        for (auto const& v : std::exchange(raw.held.values(), {})) {
            auto const number = std::stoul(channels::codec<std::string>::decode(v.octets));
            auto const position = history_.calls[i].values.size();
            auto const picks_up = is_rendezvous && seen_.insert(number).second;
            history_.calls[i].values.push_back({number / 10, number % 10, v.tries, picks_up});
            if (v.token != 0)
                held_.push_back({{raw.held.owner(), raw.held.generation(), {v}}, i, position});
            if (picks_up) {  // on Redis, the receive includes the pickup
                history_.calls.push_back(
                    {.what = kind::pickup, .of = i, .position = position, .came = outcome::done});
                history_.times.push_back(history_.times[i]);
            }
        }
    }

    std::vector<text_channel> handles_;
    std::size_t latest_ = 0;
    std::mutex mutex_;  // guards the members below
    channel_history history_;
    std::vector<held> held_;
    std::set<std::size_t> seen_;
    std::uint64_t clock_ = 0;
};

TEST(ChannelsRedis, RecordedHistoriesAreLinearizable)
{
    if (redis_server::program().empty())
        GTEST_SKIP() << needs_redis;
    redis_server const server;
    client::container container;
    std::vector<redis::connection> clients(channel_history::clients);
    for (auto& c : clients) c = redis::connect(container, server.url(), {.poll_interval = 1h});
    auto round = 0;
    prop::shares met;
    EXPECT_TRUE(rc::check([&] {
        auto const r = std::make_shared<recorder>(clients, std::to_string(++round));
        for (int burst = 0; burst < 5; ++burst) {  // with pickups, at most the checker's 64 calls
            for (int i = 0; i < 6; ++i) {
                r->step(below(20), below(channel_history::handles), below(64));
                if (below(3) == 0)
                    clients[0].ping();
            }
            RC_ASSERT(r->becomes_linearizable());
        }
        r->count_cases(met);
        r->end(1, kind::stop, channel_protocol::ending::stop);
        RC_ASSERT(r->becomes_linearizable());
        for (auto const handle : {0U, channel_history::clients})
            r->end(handle, kind::destroy, channel_protocol::ending::destroy);
        RC_ASSERT(r->becomes_linearizable());
    }));
    met.expect_each(30);
}

// Only the first waiter is woken. If its select takes another case, it has to wake the next one.
TEST(ChannelsRedis, AWaiterThatLeavesPassesItsNotificationOn)
{
    if (redis_server::program().empty())
        GTEST_SKIP() << needs_redis;
    redis_server const server;
    client::container container;
    std::vector<redis::connection> clients(channel_history::clients);
    for (auto& c : clients) c = redis::connect(container, server.url(), {.poll_interval = 1h});
    auto round = 0;
    EXPECT_TRUE(rc::check([&] {
        auto const r = std::make_shared<recorder>(clients, std::to_string(++round));
        auto const waiters_send = below(3) == 0;
        for (auto const waiter : {2U, 1U, below(3)}) {
            if (waiter == 2 || below(3) == 0)
                r->step(8, waiter, waiters_send ? 12 : 0);  // a select over both channels
            else
                r->step(waiters_send ? 0 : 4, waiter, 0);
            clients[waiter].ping();
        }
        for (auto const handle : {0U, channel_history::clients})
            r->step(waiters_send ? 4 : 0, handle, 0);
        RC_ASSERT(r->becomes_linearizable());
        for (int i = 0; i < 5; ++i) r->step(below(20), below(channel_history::handles), below(64));
        RC_ASSERT(r->becomes_linearizable());
        for (auto const handle : {0U, channel_history::clients})
            r->end(handle, kind::destroy, channel_protocol::ending::destroy);
        RC_ASSERT(r->becomes_linearizable());
    }));
}

TEST(ChannelsRedis, ACallBehindAnotherChannelsStateRequestIsNotForgotten)
{
    if (redis_server::program().empty())
        GTEST_SKIP() << needs_redis;
    redis_server const server;
    client::container container;
    auto const on = redis::connect(container, server.url(), {.poll_interval = 1h});
    std::vector<redis::connection> const clients(channel_history::clients, on);
    auto round = 0;
    EXPECT_TRUE(rc::check([&] {
        constexpr unsigned without_waiting = 3;
        auto const r = std::make_shared<recorder>(clients, std::to_string(++round));
        r->step(18, 0, 0);  // keeps the handle busy, so that the next three calls gather
        r->step(8, 0, without_waiting);                         // a select over both channels
        r->step(18, 0, 0);                                      // the state of the first
        r->step(4, channel_history::clients, without_waiting);  // a receive from the second
        RC_ASSERT(r->becomes_linearizable());
    }));
}

#else

TEST(ChannelsRedis, RecordedHistoriesAreLinearizable)
{
    GTEST_SKIP() << "needs a build with SLUICE_REDIS";
}

#endif

}  // namespace
}  // namespace sluice::test::channels_redis_test
