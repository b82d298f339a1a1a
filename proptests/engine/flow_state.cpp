// Flow state between two engines under any interleaving: sends, multi-frame and streamed bodies,
// credit, windows, drains, echoes, aborts, failed sources, detaches, ends, and octets that move in
// pieces. The judges are an auditor at either end and the books of what was sent.
#include "support/steps.hpp"

namespace sluice::prop::flow_state_test {
namespace {

TEST(FlowState, IsExactBetweenTwoEnginesUnderAnyInterleaving)
{
    shares met;
    wire_coverage wire;
    auto const w = usual_weights() + weights{{3, act::attach}, {4, act::detach}, {1, act::begin},
                                             {1, act::end},    {6, act::send},   {1, act::hurry}};
    for_all(met, [&] {
        world it{some_options()};
        it.open();
        it.run(*steps_of(w));
        it.conclude();
        wire.count(it.books);
        met.met("wraps", it.books.met.transfer_id_wrapped);
        met.met("meets a shut window", it.books.met.window_shut);
        met.met("gets a flow in the middle of a frame", it.books.met.flow_in_mid_frame);
        met.met("aborts a delivery on the wire", it.books.met.aborted);
        met.met("has a flow that crosses a delivery", it.books.model.met.transfer_crossed_flow);
        met.met("has credit before the attach is answered",
                it.books.model.met.flow_preceded_answer);
        met.met("has ends that cross", it.books.met.crossing());
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
    wire.expect_each();
}

TEST(FlowState, IsExactWhileOptionsChangeAndTimePasses)
{
    shares met;
    wire_coverage wire;
    auto const w = usual_weights() + weights{{10, act::tune}, {4, act::pass_time}, {4, act::grant}};
    for_all(met, [&] {
        world it{some_options()};
        it.open();
        it.run(*steps_of(w));
        it.conclude();
        wire.count(it.books);
        met.met("wraps", it.books.met.transfer_id_wrapped);
        met.met("meets a shut window", it.books.met.window_shut);
        met.met("lets frames wait for room", it.books.met.frames_waited);
        met.met("has a name in both directions", it.books.met.name_in_both_directions);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
    wire.expect_each();
}

}  // namespace
}  // namespace sluice::prop::flow_state_test
