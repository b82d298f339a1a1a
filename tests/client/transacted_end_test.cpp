// What the end of a receiver means for its transactions, for every input.
#include "client/state/transacted_end.hpp"
#include "client/state/unconfirmed_accepts.hpp"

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

peer_profile peer_with(bool peer_profile::* quirk)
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
    // The bits of each position: would repeat, mode second, ended by the peer, confirmed.
    auto const losses = [](peer_profile const& peer) {
        std::string marks;
        for (unsigned i = 0; i < 16; ++i)
            marks += may_lose(peer, {(i & 8U) != 0, (i & 4U) != 0, (i & 2U) != 0, (i & 1U) != 0})
                         ? 'x'
                         : '-';
        return marks;
    };
    EXPECT_EQ(losses({}), "----------x---x-");
    EXPECT_EQ(losses(peer_with(&peer_profile::undoes_unsettled_accepts)), "----------x-xxxx");
}

TEST(TransactedEnd, OnlyTheOutcomeOfALaterSendConfirmsAnAccept)
{
    int const first = 1;
    int const second = 2;
    unconfirmed_accepts accepts;
    auto const earlier = accepts.mark_for_send();
    accepts.on_accept(&first);
    auto const between = accepts.mark_for_send();
    accepts.on_accept(&second);
    accepts.on_outcome(earlier);
    EXPECT_TRUE(accepts.contains(&first));
    accepts.on_outcome(between);
    EXPECT_FALSE(accepts.contains(&first));
    EXPECT_TRUE(accepts.contains(&second));
    accepts.on_accept(&first);
    accepts.on_outcome(between);
    EXPECT_TRUE(accepts.contains(&first));
}

TEST(TransactedEnd, WritesNoDeferredOutcomeThatCouldRemoveItsMessage)
{
    auto const hasty = peer_with(&peer_profile::transacts_only_accepted);
    EXPECT_EQ(over_an_end([](auto end) { return writes_deferred_at_end({}, end); }), "xxx-");
    EXPECT_EQ(over_an_end([&](auto end) { return writes_deferred_at_end(hasty, end); }), "----");
}

}  // namespace
}  // namespace sluice::client::detail::transacted_end_test
