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

constexpr std::size_t sends = 0;
constexpr std::size_t receives = 1;

TEST(FlowState, IsExactIfCreditAndAMessageComeBeforeADrainIsAnswered)
{
    using enum act;
    shares met;
    for_all(met, [&] {
        auto options = some_options();
        options.sessions = options.links_each_way = 1;
        world it{options};
        it.open();
        // If the stream pauses after the session's flow, a transfer has the next turn.
        run_scene(it, {{grant, receives},
                       {credit, receives},
                       {exchange},
                       {stream, sends},
                       {flow_session, sends},
                       {write_all, sends},
                       {drain, receives},
                       {write_all, receives},
                       {deliver_all, sends},
                       {credit, receives},
                       {write_all, receives},
                       {body_ready, sends},
                       {send, sends},
                       {deliver_all, sends},
                       {write_all, sends}});
        it.conclude();
        met.met("has new credit before a drain's answer is written",
                it.books.model.met.grant_preceded_drain_answer);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
}

TEST(FlowState, LeavesNothingUnsettledIfAnOutcomePrecedesTheLastFrame)
{
    using enum act;
    std::vector<step> scene{{grant, receives}, {credit, receives},  {exchange},
                            {stream, sends},   {write_some, sends}, {deliver_all, receives}};
    scene.insert(scene.end(), 10, {settle, receives});  // Few of them choose a partial delivery.
    scene.insert(scene.end(), {{write_all, receives}, {deliver_all, sends}});
    shares met;
    for_all(met, [&] {
        auto options = some_options();
        options.sessions = options.links_each_way = 1;
        world it{options};
        it.open();
        run_scene(it, scene);
        it.conclude();
        met.met("has an outcome in mode second before the last frame", it.books.met.early_outcome);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(2);
}

}  // namespace
}  // namespace sluice::prop::flow_state_test
