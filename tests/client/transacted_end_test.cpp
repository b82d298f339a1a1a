// What the end of a receiver means for its transactions, for every input.
#include "client/state/transacted_end.hpp"

#include <gtest/gtest.h>

#include <string>

namespace sluice::client::detail::transacted_end_test {
namespace {

/// One character for each end_progress: none, requested, written and over.
template <class Rule>
std::string over_an_end(Rule rule)
{
    using enum end_progress;
    std::string marks;
    for (auto const end : {none, requested, written, over}) marks += rule(end) ? 'x' : '-';
    return marks;
}

peer_profile peer_with(bool peer_profile::*quirk)
{
    peer_profile peer;
    peer.*quirk = true;
    return peer;
}

TEST(TransactedEnd, AnOutcomeMissesTheCommitIfThePeerWillNotCountIt)
{
    auto const forgetful = peer_with(&peer_profile::drops_transactional_outcomes_on_detach);
    EXPECT_EQ(over_an_end([](auto end) { return misses_commit({}, end, true); }), "--xx");
    EXPECT_EQ(over_an_end([](auto end) { return misses_commit({}, end, false); }), "---x");
    EXPECT_EQ(over_an_end([&](auto end) { return misses_commit(forgetful, end, true); }), "-xxx");
    EXPECT_EQ(over_an_end([&](auto end) { return misses_commit(forgetful, end, false); }), "---x");
}

TEST(TransactedEnd, DoomsATransactionOnlyIfItLosesAnOutcome)
{
    auto const forgetful = peer_with(&peer_profile::drops_transactional_outcomes_on_detach);
    EXPECT_FALSE(end_dooms_transactions({}, false));
    EXPECT_TRUE(end_dooms_transactions({}, true));
    EXPECT_TRUE(end_dooms_transactions(forgetful, false));
    EXPECT_TRUE(end_dooms_transactions(forgetful, true));
}

TEST(TransactedEnd, WritesNoDeferredOutcomeThatCouldRemoveItsMessage)
{
    auto const hasty = peer_with(&peer_profile::transacts_only_accepted);
    EXPECT_EQ(over_an_end([](auto end) { return writes_deferred_at_end({}, end); }), "xxx-");
    EXPECT_EQ(over_an_end([&](auto end) { return writes_deferred_at_end(hasty, end); }), "----");
}

}  // namespace
}  // namespace sluice::client::detail::transacted_end_test
