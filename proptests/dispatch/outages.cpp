// A transacted listener forwards each message once and in order, and each commit's result is true,
// with any kind of broker and any sequence of faults.
#include "../support/possible_steps.hpp"
#include "../support/shares.hpp"
#include "dispatch/outage_model.hpp"

#include <gtest/gtest.h>

#include <iterator>

namespace sluice::test::dispatcher_outages_test {
namespace {

using outages::fault;
using prop::any_below;

struct world {
    outages::outage_model model;
    std::set<fault> met{};
    bool is_done = false;
};

template <fault What>
bool inject(world& w, unsigned)
{
    if (!w.model.inject(What))
        return false;
    w.met.insert(What);
    return true;
}

bool advance(world& w, unsigned)
{
    w.is_done = !w.model.step();
    return true;
}

constexpr prop::weighted_step<world> steps[] = {
    {200, "the run advances", advance},
    {3, "the connection is cut", inject<fault::cut>},
    {30, "the connection is restored", inject<fault::restore>},
    {5, "a deadline passes", inject<fault::deadline>},
    {40, "the peer will refuse the commit", inject<fault::refusal>},
    {8, "the listener throws", inject<fault::exception>},
    {16, "the listener rolls back", inject<fault::rollback>},
    {1, "the consumer is registered again", inject<fault::register_again>},
};

outages::situation any_situation()
{
    constexpr outages::situation brokers[] = {
        {},
        {.resumes_links = true},
        {.sends_after_drain = true},
        {.ignores_drain = true},
        {.sends_after_drain = true, .deletes_released = true},
        {.deletes_released = true},
    };
    auto is = brokers[any_below(std::size(brokers))];
    is.local = is.deletes_released || any_below(3) == 0;
    is.accepts_itself = any_below(3) == 0;
    is.batch = any_below(2) == 0 ? 1 : 2;
    is.fast_network = any_below(2) == 0;
    is.loses_accepts = any_below(2) == 0;
    return is;
}

TEST(DispatcherModel, AListenerForwardsEachMessageOnceOnAnyBroker)
{
    prop::shares hard;
    EXPECT_TRUE(rc::check([&] {
        world w{outages::outage_model{any_situation()}};
        prop::take_possible_steps(w, steps, 200, [&] { return w.is_done; });
        for (int left = 2'000; left > 0 && !w.is_done; --left) advance(w, 0);
        RC_ASSERT(w.is_done);
        RC_ASSERT(w.model.verdict() == std::string{});

        hard.one_case();
        hard.met("a cut and a missed deadline",
                 w.met.contains(fault::cut) && w.met.contains(fault::deadline));
        hard.met("a refusal and a rollback",
                 w.met.contains(fault::refusal) && w.met.contains(fault::rollback));
        hard.met("an exception", w.met.contains(fault::exception));
        hard.met("a new registration", w.met.contains(fault::register_again));
    }));
    hard.expect_each(20);
}

TEST(DispatcherModel, TwoRegistrationsAfterARollbackKeepTheOrderOnABrokerThatNeedsADetach)
{
    constexpr int gap_max = 16;
    for (int run = 0; run < 4 * gap_max * gap_max * gap_max; ++run) {
        outages::outage_model model{{.sends_after_drain = true,
                                     .deletes_released = true,
                                     .local = true,
                                     .accepts_itself = true,
                                     .batch = 1 + run % 2,
                                     .fast_network = run % 4 >= 2}};
        auto gaps = run / 4;
        for (auto const what : {fault::rollback, fault::register_again, fault::register_again}) {
            for (auto n = gaps % gap_max; n > 0; --n) model.step();
            gaps /= gap_max;
            model.inject(what);
        }
        for (int left = 2'000; left > 0 && model.step(); --left) {}
        ASSERT_EQ(model.verdict(), "") << "run " << run;
    }
}

}  // namespace
}  // namespace sluice::test::dispatcher_outages_test
