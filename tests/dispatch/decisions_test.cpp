// Single decisions of the dispatcher's core, in situations that the models do not generate.
#include "dispatch/recorded_core.hpp"

#include <gtest/gtest.h>

namespace sluice::test::decisions_test {
namespace {

using namespace recorded;

// ---- credit

// ActiveMQ Classic miscounts credit unless two consecutive renewals add up to the prefetch.
TEST(DispatcherCredit, IsRenewedOnlyWhenHalfOfThePrefetchIsFreeAlsoAcrossCommits)
{
    for (auto const listens : {false, true})
        for (auto const prefetch : {1U, 2U, 3U, 5U, 10U}) {
            recorded_core c;
            c.add(1, {.prefetch = prefetch, .listens = listens});
            EXPECT_EQ(c.said(), "credit 1=" + std::to_string(prefetch));
            auto const half = (prefetch + 1) / 2;
            for (auto n = 1U; n <= 2 * prefetch; ++n) {
                c.arrive("a");
                ASSERT_EQ(listens ? c.call_listener() : c.receive(), "a");
                EXPECT_FALSE(c.run(request_kind::commit));
                if (listens)
                    c->returned(false);
                auto const renewal = n % half == 0 ? "credit 1+" + std::to_string(half) + "; " : "";
                ASSERT_EQ(c.said(), renewal + "retire a; commit") << n << " of " << prefetch;
            }
        }
}

TEST(DispatcherCredit, ThatDeliveredMaxHasWithheldFollowsTheCommit)
{
    recorded_core c{{.automatic = false, .transacted = true, .delivered_max = 1}};
    c.add(1, {.prefetch = 3, .listens = false});
    c.arrive("abc");
    EXPECT_EQ(c.receive(), "abc");
    EXPECT_FALSE(c.run(request_kind::commit));
    EXPECT_EQ(c.said(), "credit 1=3; retire a; retire b; retire c; commit; credit 1+3");
}

}  // namespace
}  // namespace sluice::test::decisions_test
