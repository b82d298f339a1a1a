// Blocking callers that write and read the socket themselves. tests/schedules/ checks their delays.
#include "client/state/caller_loop.hpp"
#include "support/looping_caller.hpp"
#include "support/seed_range.hpp"

#include <gtest/gtest.h>

#include <chrono>

namespace sluice::test::writing_callers_test {
namespace {

using namespace std::chrono_literals;
using client::detail::caller_loop;
using client::detail::connection_loan;

struct timed_loop {
    bool holds_after(connection_loan const& loan, unsigned commands, std::chrono::microseconds each)
    {
        for (unsigned i = 0; i < commands; ++i) {
            now += each;
            loop.add(loan, [this] { return now; });
        }
        return loop.holds(loan);
    }

    caller_loop loop;
    caller_loop::time_point now;
};

TEST(WritingCallers, HoldALoanOnlyWhileTheirOwnLoopIsFast)
{
    connection_loan loan;
    loan.begin();
    timed_loop caller;
    EXPECT_FALSE(caller.holds_after(loan, 1'280, 8us));
    EXPECT_FALSE(caller.holds_after(loan, 127, 7us));
    EXPECT_TRUE(caller.holds_after(loan, 1, 7us));
    loan.review();
    EXPECT_TRUE(caller.holds_after(loan, 1, 1ms));
    loan.review();  // Another holder may keep the loan.
    EXPECT_FALSE(caller.holds_after(loan, 1, 1ms));
}

TEST(WritingCallers, HoldNoLoanThatIsOverOrOfAnotherConnection)
{
    connection_loan first;
    connection_loan second;
    second.begin();
    timed_loop caller;
    EXPECT_FALSE(caller.holds_after(first, 256, 1us));
    first.begin();
    EXPECT_TRUE(caller.holds_after(first, 1, 1us));
    EXPECT_FALSE(caller.holds_after(second, 1, 1us));
    EXPECT_FALSE(caller.holds_after(first, 1, 1us));
}

TEST(WritingCallers, LeaveNothingBehindWhenTheyStop)
{
    auto const now = [] { return std::chrono::steady_clock::now().time_since_epoch(); };
    auto const seeds = seeds_from_environment(9);
    for (auto seed = seeds.first; seed - seeds.first < seeds.count; ++seed) {
        looping_caller program{seed, static_cast<looping_caller::form>(seed % 3), {now, 120s}};
        EXPECT_NO_THROW(program.run()) << "SLUICE_SEED=" << seed << " repeats the program";
    }
}

}  // namespace
}  // namespace sluice::test::writing_callers_test
