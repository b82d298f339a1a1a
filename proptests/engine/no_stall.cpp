// Two ends that keep granting never stand still: whatever was sent arrives, within a number of
// round trips that its frames and the windows set, and without any help of time.
#include "support/steps.hpp"

namespace sluice::prop::no_stall_test {
namespace {

TEST(NoStall, EverythingSentArrivesInBoundedRounds)
{
    shares met;
    // Every message has to arrive, so nothing is cancelled, fails, is refused or ends.
    wire_coverage wire{{"transfer.aborted true"}};
    auto const w = without(usual_weights(), {act::cancel, act::detach, act::end, act::close})
                   + weights{{6, act::send}, {3, act::stream}};
    for_all(met, [&] {
        auto options = some_options();
        options.refusals = options.streams_fail = false;
        world it{options};
        it.open();
        it.run(*steps_of(w));
        it.conclude();
        wire.count(it.books);
        std::size_t frames = 0;
        for (auto const& [number, p] : it.parcels) {
            if (p.arrived != 1 && !p.refused_half && it.objection.empty())
                it.object("parcel " + std::to_string(number) + " on " + p.link
                          + " has not arrived");
            frames += 1 + p.size.value_or(0) / it.options.max_frame_size;
        }
        met.met("wraps", it.books.met.transfer_id_wrapped);
        met.met("meets a shut window", it.books.met.window_shut);
        met.met("sends more frames than a window has", frames > 9);
        if (!it.objection.empty())
            RC_FAIL(it.objection);
    });
    met.expect_each(10);
    wire.expect_each();
}

}  // namespace
}  // namespace sluice::prop::no_stall_test
