// A flow that was asked for goes out after one transfer frame at most, whatever else waits: the
// rest of a delivery, other links, other sessions. Every run of two engines checks that; these ask
// for many flows.
#include "support/steps.hpp"

namespace sluice::prop::deferral_test {
namespace {

TEST(Deferral, AFlowBetweenTwoEnginesWaitsForOneTransferFrameAtMost)
{
    shares met;
    wire_coverage wire;
    auto const w = usual_weights() + weights{{6, act::flow_link},     {6, act::flow_session},
                                             {10, act::stream},       {6, act::body_ready},
                                             {4, act::credit_window}, {4, act::exchange}};
    for_all(met, [&] {
        world it{some_options()};
        it.open();
        it.run(*steps_of(w));
        it.conclude();
        wire.count(it.books);
        met.met("wraps", it.books.met.transfer_id_wrapped);
        met.met("meets a shut window", it.books.met.window_shut);
        met.met("gets a flow in the middle of a frame", it.books.met.flow_in_mid_frame);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
    wire.expect_each();
}

}  // namespace
}  // namespace sluice::prop::deferral_test
