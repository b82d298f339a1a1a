// The promises of plan_detach(), for every combination of facts.
#include "client/state/link_detach.hpp"

#include <gtest/gtest.h>

#include <array>
#include <string>
#include <utility>

namespace sluice::client::detail::link_detach_test {
namespace {

using offer = detach_plan::offer;
using ending = detach_plan::ending;

struct flag {
    bool detach_facts::* member;
    char const* name;
};
constexpr std::array flags{flag{&detach_facts::has_error, "has_error"},
                           flag{&detach_facts::is_closed, "is_closed"},
                           flag{&detach_facts::names_message, "names_message"},
                           flag{&detach_facts::is_receiver, "is_receiver"},
                           flag{&detach_facts::is_control, "is_control"},
                           flag{&detach_facts::is_abandoned, "is_abandoned"},
                           flag{&detach_facts::is_stopping, "is_stopping"},
                           flag{&detach_facts::unsubscribes, "unsubscribes"},
                           flag{&detach_facts::has_refusal, "has_refusal"},
                           flag{&detach_facts::parent_closes, "parent_closes"},
                           flag{&detach_facts::session_is_over, "session_is_over"},
                           flag{&detach_facts::carrier_is_over, "carrier_is_over"},
                           flag{&detach_facts::reconnects, "reconnects"}};

std::string text_of(detach_facts const& link)
{
    auto text = link.code.message() + ", phase " + std::to_string(static_cast<int>(link.phase))
                + ", recovery " + std::to_string(static_cast<int>(link.recovery));
    for (auto const& [member, name] : flags)
        if (link.*member)
            text += std::string{", "} + name;
    return text;
}

/// @returns the number of a promise that is broken, or 0
int broken_promise(detach_facts const& link)
{
    auto const first = plan_detach(link, {});
    auto later = link;
    later.has_waited = true;
    auto const second = first.awaits_reason ? plan_detach(later, {}) : detach_plan{};

    auto const is_offered = first.recovery != offer::none || second.recovery != offer::none;
    auto const is_leaving =
        link.phase >= phase::closing || link.is_stopping || link.is_control || link.session_is_over;
    if (is_leaving && is_offered)
        return 1;
    if (!is_leaving && !link.is_abandoned && !link.parent_closes && !is_offered)
        return 2;
    if (first.end == ending::closed_locally
        && ((link.phase != phase::closing && !link.parent_closes) || (link.code && link.has_error)))
        return 3;
    if (first.has_unsubscribed && (!link.unsubscribes || !link.is_closed || link.code))
        return 4;
    if (second.awaits_reason || (first.awaits_reason && link.has_error && !link.carrier_is_over))
        return 5;
    for (auto const how : {first.recovery, second.recovery})
        if ((how > offer::detach && link.recovery != recovery_state::attached
             && link.recovery != recovery_state::renewing)
            || (how == offer::suspected_message && !link.reconnects))
            return 6;
    return 0;
}

void expect_promises_with_any_flags(detach_facts link)
{
    for (unsigned bits = 0; bits < 1U << flags.size(); ++bits) {
        auto rest = bits;
        for (auto const& each : flags) link.*each.member = std::exchange(rest, rest / 2) % 2 != 0;
        if (link.names_message && link.recovery != recovery_state::attached)
            continue;
        if (auto const number = broken_promise(link))
            FAIL() << "promise " << number << ": " << text_of(link);
    }
}

TEST(LinkDetach, KeepsItsPromisesInEveryState)
{
    using enum recovery_state;
    for (auto const code :
         {std::error_code{}, make_error_code(error::link_detached_by_peer),
          make_error_code(error::link_refused), make_error_code(error::session_ended_by_peer),
          make_error_code(error::message_size_exceeded)})
        for (auto const at : {phase::opening, phase::open, phase::closing, phase::ended})
            for (auto const recovery : {attaching, attached, suspending, renewing})
                expect_promises_with_any_flags({.code = code, .phase = at, .recovery = recovery});
}

// Broker-J detaches each link without an error before it closes the connection with one.
TEST(LinkDetach, ACloseWithoutAnErrorIsRetriedOnlyAfterTheWaitForItsReason)
{
    detach_facts link{.code = make_error_code(error::link_detached_by_peer), .is_closed = true};
    EXPECT_EQ(plan_detach(link, {}).recovery, offer::none);
    EXPECT_TRUE(plan_detach(link, {}).awaits_reason);
    link.has_waited = true;
    EXPECT_EQ(plan_detach(link, {}).recovery, offer::detach);
}

TEST(LinkDetach, ADroppedSenderRecoversForItsSendsButADroppedReceiverEnds)
{
    detach_facts link{.code = make_error_code(error::link_detached_by_peer),
                      .has_error = true,
                      .is_abandoned = true};
    EXPECT_EQ(plan_detach(link, {}).recovery, offer::detach);
    link.is_receiver = true;
    EXPECT_EQ(plan_detach(link, {}).recovery, offer::none);
}

TEST(LinkDetach, APeerWithoutSubscriptionsNeedNotCloseTheLinkToUnsubscribe)
{
    detach_facts const link{.phase = phase::closing, .is_receiver = true, .unsubscribes = true};
    EXPECT_FALSE(plan_detach(link, {}).has_unsubscribed);
    EXPECT_TRUE(plan_detach(link, {.lacks_subscriptions = true}).has_unsubscribed);
}

TEST(LinkDetach, AWaitingOpenReportsARefusal)
{
    detach_facts link{.code = make_error_code(error::session_ended_by_peer), .has_error = true};
    EXPECT_EQ(plan_detach(link, {}).end, ending::detached);
    link.open_waits = true;
    EXPECT_EQ(plan_detach(link, {}).end, ending::refused);
}

TEST(LinkDetach, AConsequenceDoesNotReplaceItsCause)
{
    detach_facts link{.code = make_error_code(error::link_detached_by_peer), .has_error = true};
    EXPECT_TRUE(plan_detach(link, {}).explains_later_ends);
    link.is_consequence = true;
    EXPECT_FALSE(plan_detach(link, {}).explains_later_ends);
}

}  // namespace
}  // namespace sluice::client::detail::link_detach_test
