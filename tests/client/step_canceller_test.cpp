// The cancellation of a call that the library composes from several steps.
#include "client/threads/library_reply.hpp"

#include <gtest/gtest.h>

#include <memory>

namespace sluice::test::step_canceller_test {
namespace {

struct step final : client::detail::canceller {
    void cancel() noexcept override { ++cancellations; }
    int cancellations = 0;
};

TEST(StepCanceller, CancelsTheCurrentStepAndEachLaterOne)
{
    client::detail::step_canceller call;
    auto const finished = std::make_shared<step>();
    auto const current = std::make_shared<step>();
    auto const later = std::make_shared<step>();
    call.on_step(finished);
    call.on_step(current);
    call.cancel();
    call.on_step(later);
    EXPECT_EQ(finished->cancellations, 0);
    EXPECT_EQ(current->cancellations, 1);
    EXPECT_EQ(later->cancellations, 1);
}

}  // namespace
}  // namespace sluice::test::step_canceller_test
