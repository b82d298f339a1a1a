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
        world it{{.first_id = some_first_id(),
                  .seed = *rc::gen::arbitrary<unsigned>(),
                  .cut = static_cast<cutting>(*rc::gen::inRange(0, 3)),
                  .max_frame_size = *rc::gen::inRange(512u, 1200u),
                  .sessions = *rc::gen::inRange(1u, 3u),
                  .links_each_way = *rc::gen::inRange(1u, 3u)}};
        it.open();
        it.run(*steps_of(w));
        it.conclude();
        wire.count(it.books);
        met.met("wraps", it.books.met.transfer_id_wrapped);
        met.met("meets a shut window", it.books.met.window_shut);
        met.met("gets a flow in the middle of a frame", it.books.met.flow_in_mid_frame);
        met.met("aborts a delivery on the wire", it.books.met.aborted);
        met.met("has ends that cross", it.books.met.crossing());
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
    wire.expect_each();
}

TEST(FlowState, IsExactWithAnyOptionsAndWorkarounds)
{
    shares met;
    wire_coverage wire;
    auto const w = usual_weights() + weights{{10, act::tune}, {2, act::attach}, {1, act::detach}};
    for_all(met, [&] {
        world it{{.first_id = some_first_id(),
                  .seed = *rc::gen::arbitrary<unsigned>(),
                  .cut = cutting::at_random,
                  .tuning_seed = some_tuning()}};
        it.open();
        it.run(*steps_of(w));
        it.conclude();
        wire.count(it.books);
        met.met("wraps", it.books.met.transfer_id_wrapped);
        met.met("meets a shut window", it.books.met.window_shut);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
    wire.expect_each();
}

}  // namespace
}  // namespace sluice::prop::flow_state_test
