// Detaches, ends and closes that cross, with deliveries on their way: everything ends once, at both
// ends, and what has ended can begin again.
#include "support/steps.hpp"

namespace sluice::prop::crossing_test {
namespace {

TEST(Crossing, OfDetachesEndsAndClosesLeavesNothingBehind)
{
    shares met;
    auto const w =
        usual_weights() + weights{{14, act::attach}, {22, act::detach},    {8, act::begin},
                                  {10, act::end},    {10, act::write_all}, {8, act::deliver_all},
                                  {7, act::hurry}};
    for_all(met, [&] {
        world it{some_options()};
        it.open();
        it.run(*steps_of(w));
        // Half of the runs end in closes of both sides at once, and a quarter in that of one side.
        if (*rc::gen::arbitrary<bool>()) {
            for (std::size_t side : {0u, 1u}) it.apply({act::close, side, any_below(1u << 20)});
        } else if (*rc::gen::arbitrary<bool>()) {
            it.apply({act::close, any_below(2), any_below(1u << 20)});
        }
        it.run(*steps_of({{1, act::hurry}, {1, act::write_some}, {1, act::deliver_some}}, 0.1));
        it.conclude();
        met.met("uses a name again", it.books.met.name_reused);
        met.met("has attaches that cross", it.books.met.crossing_attach);
        met.met("has detaches that cross", it.books.met.crossing_detach);
        met.met("has ends that cross", it.books.met.crossing_end);
        met.met("has closes that cross", it.books.met.crossing_close);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
}

/// Long deliveries meet small windows, so an end often has to wait for one.
TEST(Crossing, OfEndsAndBegunDeliveriesFinishesThem)
{
    shares met;
    for_all(met, [&] {
        world it{some_options()};
        it.open();
        it.apply({act::grant, 0});
        it.apply({act::grant, 1});
        it.run(*steps_of({{5, act::stream}, {3, act::send}, {3, act::write_some}}, 0.5));
        it.run(*steps_of(usual_weights()
                             + weights{{40, act::detach},
                                       {30, act::attach},
                                       {8, act::end},
                                       {4, act::close},
                                       {20, act::write_all}},
                         0.6));
        it.conclude();
        met.met("ends with a begun delivery", it.books.met.ending_waited);
        met.met("has a name in both directions", it.books.met.name_in_both_directions);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
}

}  // namespace
}  // namespace sluice::prop::crossing_test
