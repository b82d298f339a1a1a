// The order of a session's message handlers, for generated arrivals and handler speeds.
#include "client/state/handler_order.hpp"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <deque>
#include <vector>

namespace sluice::test::handler_order_properties {
namespace {

using client::detail::handler_order;

struct receiver : handler_order::link {
    std::deque<delivery_number> inbox;
    std::size_t slices_waited = 0;
};

struct session {
    session(std::size_t count, delivery_number first) : links(count), next{first} {}
    session(session const&) = delete;
    session& operator=(session const&) = delete;
    ~session()
    {
        order.clear([](handler_order::link*) {});
    }

    void arrive(std::size_t on)
    {
        links[on].inbox.push_back(next);
        if (links[on].inbox.size() == 1)
            order.add(links[on], next);
        ++next;
    }

    /// @returns the deliveries that ran
    std::vector<delivery_number> run_slice(std::size_t size, bool out_of_time)
    {
        std::vector<delivery_number> ran;
        for (auto& l : links) l.slices_waited += l.inbox.empty() ? 0 : 1;
        order.begin_slice();
        while (ran.size() < size) {
            auto const turn = order.take();
            if (!turn)
                break;
            auto& l = static_cast<receiver&>(turn->whose);
            l.slices_waited = 0;
            do {
                ran.push_back(l.inbox.front());
                l.inbox.pop_front();
            } while (ran.size() < size && !l.inbox.empty()
                     && !(turn->until && precedes(*turn->until, l.inbox.front())));
            if (!l.inbox.empty())
                order.put_back(l, l.inbox.front());
        }
        order.end_slice(out_of_time);
        return ran;
    }

    std::vector<receiver> links;
    handler_order order;
    delivery_number next;
};

delivery_number any_first_id() { return delivery_number{*rc::gen::element(0U, 0xffff'fff0U)}; }

RC_GTEST_PROP(HandlerOrder, DeliveriesThatFitIntoASliceRunInTheOrderOfArrival, ())
{
    auto const first = any_first_id();
    session s{*rc::gen::inRange<std::size_t>(1, 10), first};
    auto const count = *rc::gen::inRange<std::uint32_t>(1, 65);
    for (std::uint32_t i = 0; i < count; ++i)
        s.arrive(*rc::gen::inRange<std::size_t>(0, s.links.size()));
    auto const ran = s.run_slice(64, false);
    RC_ASSERT(ran.size() == count);
    for (std::uint32_t i = 0; i < count; ++i) RC_ASSERT(ran[i] == first + i);
    RC_ASSERT(s.order.empty());
}

RC_GTEST_PROP(HandlerOrder, NoLinkWaitsForMoreThanTwoRoundsOfTheOthers, ())
{
    session s{*rc::gen::inRange<std::size_t>(2, 6), any_first_id()};
    std::size_t left = 0;
    for (int step = 0; step < 60 || left > 0; ++step) {
        if (step < 60) {
            auto const on = *rc::gen::inRange<std::size_t>(0, s.links.size());
            auto const count = *rc::gen::element<std::size_t>(0, 1, 1, 300);
            for (std::size_t i = 0; i < count; ++i) s.arrive(on);
            left += count;
        }
        RC_ASSERT(s.order.empty() == (left == 0));
        if (left == 0)
            continue;
        auto const slow = step < 60 && *rc::gen::arbitrary<bool>();
        left -= s.run_slice(slow ? 1 : 64, slow).size();
        for (auto const& l : s.links) RC_ASSERT(l.slices_waited <= 2 * (s.links.size() - 1));
    }
}

TEST(HandlerOrder, ALinkThatGetsAMessageAfterEverySliceDoesNotStarveABacklog)
{
    for (bool const slow : {false, true}) {
        session s{2, delivery_number{0}};
        for (int i = 0; i < 100; ++i) s.arrive(0);
        for (int i = 0; i < 200; ++i) {
            s.run_slice(1, slow);
            if (s.links[1].inbox.empty())
                s.arrive(1);
        }
        EXPECT_EQ(s.links[0].inbox.size(), 0u) << "slow: " << slow;
    }
}

}  // namespace
}  // namespace sluice::test::handler_order_properties
