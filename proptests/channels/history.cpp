// Six handles of three clients, whose requests and answers take their time: what they recorded has
// to be what channels of one process could have done, a whole step at a time. The search that says
// so has tests of its own here, for it must be able to say no.
#include "../support/possible_steps.hpp"
#include "../support/shares.hpp"
#include "clients.hpp"

#include <gtest/gtest.h>

namespace sluice::test::channels_history_test {
namespace {

using kind = channel_call::kind;
using outcome = channel_call::outcome;
using prop::any_below;
using world = channel_clients;

unsigned handle_of(unsigned variant) { return variant % world::handles_max; }
unsigned client_of(unsigned variant) { return variant % world::clients_max; }
unsigned rest_of(unsigned variant) { return variant / world::handles_max; }

bool select_two(channel_clients& w, unsigned handle, bool tries, unsigned shape)
{
    auto const other = (handle + channel_clients::clients_max) % channel_clients::handles_max;
    std::vector<channel_call::one_case> cases{{handle, (shape & 1) != 0, 1},
                                              {other, (shape & 2) != 0, 1}};
    if ((shape & 4) != 0)
        cases.push_back({handle, (shape & 8) != 0, 1});
    return w.select(std::move(cases), tries);
}

constexpr prop::weighted_step<world> steps[] = {
    {8, "send", [](world& w, unsigned v) { return w.send(handle_of(v), false); }},
    {2, "try to send", [](world& w, unsigned v) { return w.send(handle_of(v), true); }},
    {6, "receive", [](world& w, unsigned v) { return w.receive(handle_of(v), false, 1); }},
    {2, "try to receive", [](world& w, unsigned v) { return w.receive(handle_of(v), true, 1); }},
    {2, "receive a batch",
     [](world& w, unsigned v) { return w.receive(handle_of(v), false, 2 + rest_of(v) % 3); }},
    {3, "cancel", [](world& w, unsigned v) { return w.cancel(client_of(v), rest_of(v)); }},
    {24, "settle",
     [](world& w, unsigned v) { return w.answer(client_of(v), rest_of(v) / 8, rest_of(v) % 8); }},
    {60, "a request arrives", [](world& w, unsigned v) { return w.arrive(client_of(v)); }},
    {60, "a reply arrives", [](world& w, unsigned v) { return w.hear(client_of(v)); }},
    {6, "select",
     [](world& w, unsigned v) { return select_two(w, handle_of(v), false, rest_of(v)); }},
    {2, "select with otherwise",
     [](world& w, unsigned v) { return select_two(w, handle_of(v), true, rest_of(v)); }},
    {1, "close",
     [](world& w, unsigned v) {
         return rest_of(v) % 3 == 0 && w.end(handle_of(v), protocol::ending::close);
     }},
    {1, "destroy",
     [](world& w, unsigned v) {
         return rest_of(v) % 4 == 0 && w.end(handle_of(v), protocol::ending::destroy);
     }},
    {1, "stop",
     [](world& w, unsigned v) {
         return rest_of(v) % 2 == 0 && w.end(handle_of(v), protocol::ending::stop);
     }},
    {1, "a connection is lost", [](world& w, unsigned v) { return w.lose(client_of(v)); }},
    {2, "size", [](world& w, unsigned v) { return w.size(handle_of(v)); }},
    {3, "time passes", [](world& w, unsigned v) { return w.pass(20 + v % 60); }},
};

protocol::channel_options any_options()
{
    protocol::channel_options o;
    o.capacity = any_below(3) == 0 ? 0 : 1 + any_below(3);
    if (o.capacity != 0 && any_below(3) == 0)
        o.delivery = protocol::guarantee::at_most_once;
    o.visibility_timeout_ms = 50 * any_below(3);
    o.tries_max = any_below(3);
    return o;
}

void count_cases(channel_history const& h, prop::shares& usual, prop::shares& hard)
{
    auto const came = [&](outcome o) {
        return std::ranges::count(h.calls, o, &channel_call::came);
    };
    auto selects_met = false;
    auto is_retried = false;
    for (auto const& c : h.calls)
        for (auto const& v : c.values) {
            selects_met |= c.cases.size() > 1 && h.calls[v.sent_by].cases.size() > 1;
            is_retried |= v.tries > 0;
        }
    usual.one_case();
    usual.met("five receives had values", came(outcome::values) >= 5);
    hard.one_case();
    hard.met("a channel was destroyed", came(outcome::destroyed) > 0);
    hard.met("a handle was stopped", came(outcome::stopped) > 0);
    hard.met("a value expired", came(outcome::expired) > 0);
    hard.met("a value came again after a failed try", is_retried);
    hard.met("a call was repeated", std::ranges::any_of(h.calls, &channel_call::repeated));
    hard.met("two selects met", selects_met);
}

TEST(ChannelsHistory, OfAnyInterleavingIsLinearizable)
{
    prop::shares usual;
    prop::shares hard;
    EXPECT_TRUE(rc::check([&] {
        world w{{any_options(), any_options()}, any_below(1U << 31)};
        prop::take_possible_steps(w, steps, 180, [&] { return !w.fault.empty(); });
        count_cases(w.history, usual, hard);
        if (any_below(2) == 0)  // The end is where most calls wait for a close.
            w.end(any_below(world::handles_max), protocol::ending::close);
        w.rest();
        RC_ASSERT(w.fault == "");
        auto found = linearizable(channel_model{w.history}, w.history.times);
        if (found.verdict == linear::undecided)  // a few have very many orders to try
            found = linearizable(channel_model{w.history}, w.history.times, 4'000'000);
        if (found.verdict != linear::yes)
            RC_LOG() << w.text() << "explained, at best: " << found.furthest << ", after "
                     << found.states << " states\n";
        RC_ASSERT(found.verdict == linear::yes);
    }));
    usual.expect_each(70);
    hard.expect_each(10);
}

// ---- the search

/// One number that is written and read.
struct number_model {
    struct call {
        bool writes;
        int number;
    };
    std::vector<call> const* calls;
    int is = 0;

    std::string key() const { return std::to_string(is); }
    template <class F>
    void steps(std::size_t i, call_set, call_set, F f) const
    {
        auto const& c = (*calls)[i];
        if (c.writes || c.number == is)
            f(number_model{calls, c.number}, only(i));
    }
    static bool rests(call_set) { return true; }
};

linear of_numbers(std::vector<number_model::call> const& calls,
                  std::vector<call_times> const& times)
{
    return linearizable(number_model{&calls}, times).verdict;
}

TEST(ChannelsLinear, TakesCallsThatOverlapInAnyOrder)
{
    std::vector<number_model::call> const c{{true, 1}, {false, 0}, {true, 2}, {false, 1}};
    EXPECT_EQ(of_numbers(c, {{1, 8}, {2, 3}, {4, 7}, {5, 6}}), linear::yes);
    EXPECT_EQ(of_numbers(c, {{1, 8}, {2, 3}, {4, call_times::never}, {5, 6}}), linear::yes)
        << "what has no answer may have had its effect";
}

TEST(ChannelsLinear, RefusesAnOldNumberThatWasReadAfterANewOne)
{
    std::vector<number_model::call> const c{{true, 1}, {false, 1}, {false, 0}};
    EXPECT_EQ(of_numbers(c, {{1, 6}, {2, 3}, {4, 5}}), linear::no);
    EXPECT_EQ(of_numbers(c, {{1, 6}, {2, 5}, {3, 4}}), linear::yes);
    EXPECT_EQ(of_numbers(c, {{1, call_times::never}, {2, 3}, {4, 5}}), linear::no);
}

TEST(ChannelsLinear, SaysThatItHasNotLookedEverywhere)
{
    std::vector<number_model::call> c;
    std::vector<call_times> t;
    for (unsigned i = 0; i != 12; ++i) {
        c.push_back({true, static_cast<int>(i)});
        t.push_back({i, 100});
    }
    c.push_back({false, 99});
    t.push_back({50, 100});
    EXPECT_EQ(linearizable(number_model{&c}, t, 50).verdict, linear::undecided);
    EXPECT_EQ(linearizable(number_model{&c}, t, 1'000'000).verdict, linear::no);
}

/// Histories of channels that are written by hand; handles 0 and 1 are of the first channel.
struct ChannelsModel : testing::Test {
    channel_history h{.options = {{{.capacity = 1, .visibility_timeout_ms = 0}, {}}}};
    std::uint64_t clock = 0;

    std::size_t begin(channel_call c)
    {
        h.calls.push_back(std::move(c));
        h.times.push_back({.called = ++clock});
        return h.calls.size() - 1;
    }
    void end(std::size_t i, outcome o)
    {
        h.calls[i].came = o;
        h.times[i].answered = ++clock;
    }
    void end(std::size_t i, std::vector<channel_call::value> values)
    {
        h.calls[i].values = std::move(values);
        end(i, outcome::values);
    }
    std::size_t sends(unsigned handle, bool tries = false)
    {
        return begin({.cases = {{handle, true, 1}}, .otherwise = tries});
    }
    std::size_t receives(unsigned handle, bool tries = false)
    {
        return begin({.cases = {{handle, false, 1}}, .otherwise = tries});
    }
    std::size_t acknowledges(std::size_t of)
    {
        auto const i = begin({.what = kind::settle, .of = of});
        end(i, outcome::unknown);
        return i;
    }
    void whole(kind k, unsigned handle, std::uint64_t number = 0)
    {
        end(begin({.what = k, .client = handle % 3, .handle = handle, .number = number}),
            outcome::done);
    }
    linear verdict() const { return linearizable(channel_model{h}, h.times).verdict; }
};

TEST_F(ChannelsModel, TakesAValueThatGoesThrough)
{
    auto const s = sends(0);
    auto const r = receives(1);
    end(r, {{s, 0, 0, false}});
    end(s, outcome::done);
    acknowledges(r);
    whole(kind::size, 0, 0);
    EXPECT_EQ(verdict(), linear::yes);
}

TEST_F(ChannelsModel, RefusesAValueBeforeItsSend)
{
    auto const r = receives(1);
    end(r, {{1, 0, 0, false}});
    end(sends(0), outcome::done);
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesAValueThatComesTwice)
{
    auto const s = sends(0);
    end(s, outcome::done);
    auto const first = receives(1);
    end(first, {{s, 0, 0, false}});
    acknowledges(first);
    end(receives(1), {{s, 0, 0, false}});
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesAnotherOrderThanThatOfTheSends)
{
    h.options[0].capacity = 2;
    auto const s = sends(0);
    end(s, outcome::done);
    auto const t = sends(0);
    end(t, outcome::done);
    auto const r = receives(1);
    end(r, {{t, 0, 0, false}});
    EXPECT_EQ(verdict(), linear::no);
    h.calls[r].values = {{s, 0, 0, false}};
    EXPECT_EQ(verdict(), linear::yes);
}

TEST_F(ChannelsModel, RefusesASlotThatIsFreeBeforeTheReceive)
{
    end(sends(0), outcome::done);
    end(sends(0), outcome::done);
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesACapacityThatLimitsTheWorkingReceivers)
{
    for (unsigned worker = 0; worker != channel_history::clients; ++worker) {
        auto const s = sends(0);
        end(s, outcome::done);
        end(receives(worker), {{s, 0, 0, false}});
    }
    EXPECT_EQ(verdict(), linear::yes);
    sends(0);  // It waits, although the buffer is empty.
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesATryThatSeesNothingWhereSomethingIs)
{
    end(sends(0), outcome::done);
    end(receives(1, true), outcome::otherwise);
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesASendAfterTheClose)
{
    whole(kind::close, 1);
    end(sends(0), outcome::done);
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesTheEndBeforeWhatIsBufferedIsDone)
{
    auto const s = sends(0);
    end(s, outcome::done);
    whole(kind::close, 1);
    auto const r = receives(1);
    end(r, {{s, 0, 0, false}});
    auto const last = receives(1);
    end(last, outcome::closed);
    auto const a = acknowledges(r);
    EXPECT_EQ(verdict(), linear::no);
    h.times[a].called = h.times[last].called;
    EXPECT_EQ(verdict(), linear::yes) << "it was acknowledged while the receive waited";
}

TEST_F(ChannelsModel, RefusesARendezvousWithoutAPickup)
{
    h.options[0].capacity = 0;
    auto const s = sends(0);
    auto const r = receives(1);
    end(r, {{s, 0, 0, true}});
    EXPECT_EQ(verdict(), linear::yes);
    end(s, outcome::done);
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesWhoWaitsForWhatIsThere)
{
    end(sends(0), outcome::done);
    receives(1);
    EXPECT_EQ(verdict(), linear::no);
}

TEST_F(ChannelsModel, RefusesASelectThatTakesTwoCases)
{
    h.options[0].capacity = 2;
    auto const s = begin({.cases = {{0, true, 1}, {0, true, 1}}});
    end(s, outcome::done);
    auto const r = begin({.cases = {{1, false, 2}}});
    end(r, {{s, 0, 0, false}, {s, 1, 0, false}});
    EXPECT_EQ(verdict(), linear::no);
    h.calls[r].values.pop_back();
    EXPECT_EQ(verdict(), linear::yes);
}

TEST_F(ChannelsModel, RefusesAnAcknowledgementAfterTheTimeout)
{
    h.options[0].visibility_timeout_ms = 50;
    auto const s = sends(0);
    end(s, outcome::done);
    auto const r = receives(1);
    end(r, {{s, 0, 0, false}});
    whole(kind::pass, 0, 50);
    auto const late = begin({.what = kind::settle, .of = r});
    end(late, outcome::expired);
    auto const again = receives(1);
    end(again, {{s, 0, 1, false}});
    EXPECT_EQ(verdict(), linear::yes);
    h.calls[late].came = outcome::done;
    EXPECT_EQ(verdict(), linear::no);
    h.calls[late].came = outcome::expired;
    h.calls[again].values[0].tries = 0;
    EXPECT_EQ(verdict(), linear::no) << "a try that was not counted";
}

}  // namespace
}  // namespace sluice::test::channels_history_test
