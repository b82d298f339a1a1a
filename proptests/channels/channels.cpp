// Any interleaving of sends, receives, batches, selects, tries, cancels, closes and lost ports of
// three clients with six handles, against a model of Go's channels: the same results in the same
// order, the same who waits, and nothing left.
#include "../support/possible_steps.hpp"
#include "../support/shares.hpp"
#include "support/channel_world.hpp"

#include <gtest/gtest.h>

namespace sluice::test::channels_test {
namespace {

using prop::any_below;
using world = channel_world;

unsigned handle_of(unsigned variant) { return variant % world::handles_max; }
unsigned client_of(unsigned variant) { return variant % world::clients_max; }
unsigned rest_of(unsigned variant) { return variant / world::handles_max; }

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
    {6, "select", [](world& w, unsigned v) { return w.select(handle_of(v), false, rest_of(v)); }},
    {2, "select with otherwise",
     [](world& w, unsigned v) { return w.select(handle_of(v), true, rest_of(v)); }},
    {1, "close",
     [](world& w, unsigned v) {
         if (rest_of(v) % 4 != 0)
             return false;
         w.close(handle_of(v));
         return true;
     }},
    {1, "a connection is lost",
     [](world& w, unsigned v) {
         w.lose(client_of(v));
         return true;
     }},
};

TEST(Channels, AnyInterleavingIsOneOfGos)
{
    prop::shares usual;
    prop::shares hard;
    EXPECT_TRUE(rc::check([&] {
        std::uint32_t const capacities[] = {0, 1, 3};
        world w{capacities[any_below(3)], capacities[any_below(2)], any_below(1U << 31)};
        prop::take_possible_steps(w, steps, 300, [&] { return !w.fault.empty(); });
        usual.one_case();
        usual.met("five values were delivered", w.delivered() >= 5);
        usual.met("a value was requeued", w.returned > 0);
        hard.one_case();
        hard.met("more values were held than the capacity", w.more_workers_than_slots > 0);
        hard.met("a rendezvous", w.rendezvous > 0);
        hard.met("two selects met", w.selects_met > 0);
        hard.met("a cancel crossed the reply", w.crossed_cancels > 0);
        hard.met("a pickup failed", w.lost_pickups > 0);
        hard.met("a close met waiting sends", w.parked_closes > 0);

        for (unsigned i = 0; i < 200; ++i) w.arrive(client_of(i));
        RC_ASSERT(w.fault == "");
        RC_ASSERT(w.left() == "");
        RC_ASSERT(w.fault == "");
    }));
    usual.expect_each(80);
    hard.expect_each(20);
}

}  // namespace
}  // namespace sluice::test::channels_test
