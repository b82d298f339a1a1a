// How a failing property is reported. A writer of stale flows stands in for a faulty engine.
#include "support/books.hpp"
#include "support/property.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest-spi.h>

namespace sluice::prop::counterexamples_test {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::Not;

void never_counts_its_transfers()
{
    wire_books books;
    bytes written;
    put_frame(written, 0, begin{});
    books.written(0, written);
    written.clear();
    put_frame(written, 0, begin{.remote_channel = std::uint16_t{0}, .incoming_window = 100'000});
    books.written(1, written);
    books.arrived(1, written.size());
    for (auto const sends : *rc::gen::arbitrary<std::vector<bool>>()) {
        transcript::step(sends ? "send" : "request a flow");
        written.clear();
        if (sends)
            put_frame(written, 0, transfer{});
        put_frame(written, 0, flow{});
        put_frame(written, 0, disposition{});
        books.written(0, written);
    }
    if (!books.objection.empty())
        RC_FAIL(books.objection);
}

TEST(Counterexample, IsTheSmallestCaseUpToItsWrongFrame)
{
    auto const report = counterexample_of(never_counts_its_transfers, {});
    EXPECT_EQ(report.substr(report.find("step")),
              "step   send\n"
              "         -> [0] transfer handle=0\n"
              "WRONG    -> [0] flow incoming-window=0 next-outgoing-id=0 outgoing-window=0\n"
              "Reason: the flow has next-outgoing-id 0, but 1 is due\n");
}

TEST(Counterexample, IsTheOnlyCaseThatIsRecorded)
{
    auto recorded = 0;
    auto const count = [&] { recorded += transcript::is_recording() ? 1 : 0; };
    EXPECT_EQ(counterexample_of(count, {}), "");
    auto const fail = [&] {
        count();
        never_counts_its_transfers();
    };
    EXPECT_NE(counterexample_of(fail, {}), "");
    EXPECT_EQ(recorded, 1);
}

TEST(Counterexample, MarksAFrameThatIsBlamedLaterAndNoneForAnotherReason)
{
    transcript recorded;
    bytes written;
    put_frame(written, 0, begin{});
    auto const offset = written.size();
    put_frame(written, 0, end{});
    put_frame(written, 0, close{});
    transcript::frames(0, written);
    transcript::frames(1, written);
    transcript::blame_frame_at(1, offset, "too early");
    EXPECT_THAT(recorded.text("too early"), EndsWith("WRONG    <- [0] end\nReason: too early\n"));
    EXPECT_THAT(recorded.text("stuck"), Not(HasSubstr("WRONG")));
}

TEST(Counterexample, ThatFailsOnlyOnceIsStillReported)
{
    auto runs = 0;
    EXPECT_THAT(counterexample_of([&] { RC_ASSERT(++runs > 1); }, {}), HasSubstr("Falsifiable"));
}

TEST(Counterexample, NamesItsCommandAndIsNotFollowedByAFailureAboutCoverage)
{
    auto const check = [] {
        shares met;
        for_all(met, [&] {
            met.met("a hard case", false);
            RC_FAIL("wrong");
        });
        met.expect_each(10);
    };
    EXPECT_NONFATAL_FAILURE(check(), "Repeat: ./dev proptest --seed ");
}

}  // namespace
}  // namespace sluice::prop::counterexamples_test
