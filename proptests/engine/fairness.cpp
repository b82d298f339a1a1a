// Links and sessions take turns. Every run of two engines checks that with support/turns.hpp; these
// runs keep many links ready to send.
#include "support/steps.hpp"

namespace sluice::prop::fairness_test {
namespace {

void compete(world& it)
{
    static weights const w = usual_weights()
                             + weights{{40, act::send},
                                       {10, act::send_settled},
                                       {12, act::cancel},
                                       {30, act::write_some},
                                       {25, act::grant}};
    it.open();
    it.run(*steps_of(w, 6));
    it.conclude();
    if (!it.objection.empty())
        RC_FAIL(it.objection);
}

TEST(Fairness, NoLinkWaitsForMoreThanATurnOfEachOther)
{
    shares met;
    for_all(met, [&] {
        auto options = some_options();
        options.sessions = 1;      // The test below has two.
        options.tuning_seed |= 1;  // Without tuning, no link keeps its turn.
        options.links_each_way = 2 + any_below(2);
        world it{options};
        compete(it);
        auto const& client = it.books.turns_of[0].met;
        met.met("has a link that waits", client.link_waited);
        met.met("has a link that keeps its turn while another waits", client.turn_was_kept);
    });
    met.expect_each(10);
}

TEST(Fairness, NoSessionWaitsForMoreThanAFrameOfTheOther)
{
    shares met;
    for_all(met, [&] {
        auto options = some_options();
        options.sessions = 2;
        world it{options};
        compete(it);
        met.met("has a session that waits", it.books.turns_of[0].met.session_waited);
    });
    met.expect_each(10);
}

}  // namespace
}  // namespace sluice::prop::fairness_test
