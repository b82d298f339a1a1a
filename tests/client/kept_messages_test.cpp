// The limits on kept messages, without a connection.
#include "client/state/kept_messages.hpp"
#include "support/seed.hpp"

#include <gtest/gtest.h>

#include <random>
#include <set>

namespace sluice::client::detail::kept_messages_test {
namespace {

/// A receiver that gets a message whenever its prefetch has room.
struct receiver_model {
    std::uint32_t prefetch;
    kept_messages kept;
    std::set<kept_messages::key> in_prefetch{};
    std::uint64_t arrived = 0;
    std::uint64_t finished = 0;
    int stalls = 0;

    /// @returns how many messages have arrived
    template <class Fails>
    std::uint64_t run_until_review(Fails fails)
    {
        auto const before = arrived;
        for (; in_prefetch.size() < prefetch; ++arrived) {
            if (fails()) {
                kept.on_kept(arrived, 10);
                in_prefetch.insert(arrived);
            } else {
                ++finished;
            }
        }
        auto const due = kept.review({.prefetch = prefetch, .finished = finished});
        for (auto const key : due.exclude) EXPECT_EQ(in_prefetch.erase(key), 1U);
        stalls += due.reports_stall ? 1 : 0;
        return arrived - before;
    }
};

TEST(KeptMessages, AnOutageTakesOneMessageForEachReviewUpToTheLimit)
{
    receiver_model r{.prefetch = 100, .kept = kept_messages{SIZE_MAX}};
    auto const always = [] { return true; };
    EXPECT_EQ(r.run_until_review(always), 100U);
    for (int review = 0; review < 2'000; ++review) ASSERT_LE(r.run_until_review(always), 1U);
    EXPECT_EQ(r.arrived, 1'024U);
    EXPECT_EQ(r.stalls, 1);
    r.kept.on_gone(0);
    r.run_until_review(always);
    EXPECT_EQ(r.run_until_review(always), 1U);
    EXPECT_EQ(r.stalls, 2);
}

TEST(KeptMessages, ASuccessRestoresTheWholePrefetch)
{
    receiver_model r{.prefetch = 100, .kept = kept_messages{SIZE_MAX}};
    r.run_until_review([] { return true; });
    r.run_until_review([first = true]() mutable { return !std::exchange(first, false); });
    EXPECT_TRUE(r.in_prefetch.empty());
}

TEST(KeptMessages, MessagesFlowUntilAStallIsReportedWithinTheLimits)
{
    std::mt19937 random{test::test_seed()};
    for (int run = 0; run < 200; ++run) {
        auto const prefetch = static_cast<std::uint32_t>(1 + random() % 50);
        std::size_t const messages_max = 1 + random() % 1'500;
        auto const one_in = 1 + random() % 4;
        receiver_model r{.prefetch = prefetch, .kept = kept_messages{10 * messages_max}};
        while (r.stalls == 0)
            ASSERT_GT(r.run_until_review([&] { return random() % one_in == 0; }), 0U);
        auto const limit = prefetch == 1 ? 1 : std::min<std::size_t>(messages_max, 1'024);
        ASSERT_GE(r.arrived - r.finished, limit);
        ASSERT_LT(r.arrived - r.finished, limit + prefetch);
    }
}

}  // namespace
}  // namespace sluice::client::detail::kept_messages_test
