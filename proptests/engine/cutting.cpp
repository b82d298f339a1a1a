// Where octets are cut changes nothing: neither what an engine reports, nor what it writes, nor
// what an auditor finds.
#include "support/steps.hpp"

namespace sluice::prop::cutting_test {
namespace {

struct outcome_of_a_run {
    std::array<bytes, 2> octets;
    std::string log;
    hard_cases met;
};

/// A trace has one line for each frame and protocol header, wherever its input is cut.
void expect_same_trace(bytes_view octets, std::size_t frames)
{
    std::string whole;
    std::string pieces;
    e::frame_trace{""}.feed(octets, whole);
    e::frame_trace trace{""};
    for (std::size_t at = 0; at < octets.size(); at += 7)
        trace.feed(octets.subspan(at, std::min<std::size_t>(7, octets.size() - at)), pieces);
    RC_ASSERT(pieces == whole);
    auto const headers = whole.starts_with("header SASL") ? 2u : 1u;
    RC_ASSERT(static_cast<std::size_t>(std::ranges::count(whole, '\n')) == frames + headers);
    RC_ASSERT(whole.find("secret") == std::string::npos);
    RC_ASSERT(whole.find("736563726574") == std::string::npos);  // the same in hexadecimal
}

outcome_of_a_run run(world_options options, std::vector<step> const& steps)
{
    options.keep_octets = true;
    world it{options};
    it.open();
    it.run(steps);
    it.conclude();
    if (!it.objection.empty())
        RC_FAIL(it.objection);
    if (options.cut == cutting::as_they_come && options.seed % 16 == 1)
        for (std::size_t side : {0u, 1u})
            expect_same_trace(it.octets[side], it.books.frames_of(side));
    return {it.octets, it.log, it.books.met};
}

void expect_same_output(std::size_t side, bytes const& pieces, bytes const& whole)
{
    if (pieces == whole)
        return;
    auto const* const reason = "the output differs from that of the run with uncut input";
    auto const offset = std::ranges::mismatch(pieces, whole).in1 - pieces.begin();
    transcript::blame_frame_at(side, static_cast<std::uint64_t>(offset), reason);
    RC_FAIL(reason);
}

TEST(Cutting, ChangesNeitherEventsNorOutput)
{
    shares met;
    auto const w = usual_weights();
    for_all(met, [&] {
        auto const steps = *steps_of(w, 3.0);
        auto options = some_options();
        options.cut = cutting::as_they_come;
        auto const whole = run(options, steps);
        for (auto const cut : {cutting::one_by_one, cutting::at_random}) {
            auto other = options;
            other.cut = cut;
            other.write_room = options.max_frame_size + (cut == cutting::one_by_one ? 0u : 1200u);
            auto const pieces = run(other, steps);
            for (std::size_t side : {0u, 1u})
                expect_same_output(side, pieces.octets[side], whole.octets[side]);
            RC_ASSERT(pieces.log == whole.log);
        }
        met.met("wraps", whole.met.transfer_id_wrapped);
        met.met("meets a shut window", whole.met.window_shut);
        met.met("gets a flow in the middle of a frame", whole.met.flow_in_mid_frame);
        met.met("aborts a delivery on the wire", whole.met.aborted);
    });
    met.expect_each(10);
}

}  // namespace
}  // namespace sluice::prop::cutting_test
