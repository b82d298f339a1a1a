// The small rules with which the links read a broker's switches, without a connection.
#include "client/retries/failure_memory.hpp"
#include "client/state/discharge_state.hpp"
#include "client/state/link_end.hpp"
#include "client/state/link_recovery.hpp"
#include "client/state/prefetch_policy.hpp"
#include "client/state/send_recovery.hpp"
#include "client/state/subscription_rules.hpp"

#include <sluice/codec/codec.hpp>

#include <gtest/gtest.h>

namespace sluice::client::detail::link_switches_test {
namespace {

using namespace std::chrono_literals;

constexpr peer_profile standard_peer{};

TEST(LinkSwitches, OnlyTheDetachOfASourceThatNeverExpiresNeedsAnError)
{
    peer_profile const locking{.locks_messages_after_detach = true};
    end_plan const keeps{.detach = end_plan::frame::non_closing};
    terminus const lasting{.expiry_policy = "never"};
    EXPECT_TRUE(detach_needs_error(keeps, lasting, locking));
    EXPECT_FALSE(detach_needs_error(keeps, lasting, standard_peer));
    EXPECT_FALSE(detach_needs_error(keeps, {}, locking));
    EXPECT_FALSE(detach_needs_error({.detach = end_plan::frame::closing}, lasting, locking));
}

TEST(LinkSwitches, ASuspectEndangersItsSessionOnlyIfThePeerRefusesByEndingIt)
{
    for (auto const ends : {false, true}) {
        peer_profile const peer{.ends_session_to_refuse = ends};
        link_recovery link{nullptr, peer, 10s};
        send_recovery sends;
        EXPECT_FALSE(link.endangers_session({}) || sends.endangers_session(peer));
        link.on_session_lost(true);
        sends.on_objection({.ends_session = true}, {.count = 2, .first = 1, .last = 2});
        EXPECT_EQ(link.endangers_session({}), ends);
        EXPECT_EQ(sends.endangers_session(peer), ends);
        EXPECT_EQ(link.is_refusal_by_end({.condition = condition::internal_error}), ends);
        EXPECT_FALSE(link.is_refusal_by_end({}));
    }
}

TEST(LinkSwitches, AnOpenAfterALossLeavesTimeForANewConnectionIfOnlyThatEndsASilence)
{
    for (auto const timeout : {1s, 10s, 600s})
        for (auto const needs_new : {false, true}) {
            peer_profile const peer{.silence_needs_new_connection = needs_new};
            link_recovery link{nullptr, peer, timeout};
            link.on_lost();
            auto const patience = link.on_attach({});
            auto const waits = link.limits_open(patience) ? patience : timeout;
            EXPECT_GE(waits, 1s) << "a slow peer gets time to answer";
            EXPECT_EQ(waits < timeout, needs_new && timeout >= 10s) << timeout.count();
        }
}

TEST(LinkSwitches, OnlyAReceiversOwnTemporaryQueueCanBeDoubled)
{
    peer_profile const peer{.expires_subscription_queues = true, .keeps_dynamic_nodes = true};
    terminus source{.expiry_policy = "link-detach"};
    EXPECT_TRUE(may_double_queue(source, true, peer));
    EXPECT_FALSE(may_double_queue(source, true, standard_peer));
    source.capabilities = {"shared"};
    EXPECT_FALSE(may_double_queue(source, true, peer));
    EXPECT_TRUE(may_double_queue({.dynamic = true}, false, peer));
    EXPECT_FALSE(may_double_queue({.dynamic = true}, true, peer));
}

TEST(LinkSwitches, ADynamicSourceStallsNoSessionAndKeepsWhatTheApplicationHasSet)
{
    peer_profile const peer{.keeps_dynamic_nodes = true,
                            .needs_temporary_queue_capability = true,
                            .attach_can_stall_session = true};
    terminus source{.dynamic = true};
    EXPECT_FALSE(can_stall_session(source, peer));
    EXPECT_TRUE(can_stall_session({}, peer));
    source = source_for(standard_peer, source);
    EXPECT_TRUE(source.capabilities.empty() && source.dynamic_node_properties.empty());
    source = source_for(peer, source);
    auto const once = source;
    source = source_for(peer, source);
    EXPECT_EQ(source.capabilities, std::vector<std::string>{"temporary-queue"});
    EXPECT_FALSE(once.dynamic_node_properties.empty());
    EXPECT_EQ(source.dynamic_node_properties, once.dynamic_node_properties);
}

TEST(LinkSwitches, ASurplusIsReleasedInOrderOnlyIfTheSourceAndThePeerKeepIt)
{
    using enum prefetch_policy::releasing;
    peer_profile const draining{.completes_drains = true};
    source_profile const ordered{.is_shared = true, .keeps_order = true};
    EXPECT_EQ(prefetch_facts(surplus_release::in_order, ordered, draining).releases, in_order);
    EXPECT_EQ(prefetch_facts(surplus_release::in_order, ordered, standard_peer).releases, never);
    EXPECT_EQ(prefetch_facts(surplus_release::in_order, {.is_shared = true}, draining).releases,
              never);
    EXPECT_EQ(prefetch_facts(surplus_release::any_order, ordered, standard_peer).releases,
              any_order);
    EXPECT_EQ(prefetch_facts(surplus_release::any_order, {}, draining).releases, never);
}

TEST(LinkSwitches, DefersOutcomesAgreesWithTheDischarge)
{
    for (auto const& peer : {standard_peer, peer_profile{.mixes_transactions = true},
                             peer_profile{.rolls_back_only_accepted = true}})
        EXPECT_EQ(defers_outcomes(peer),
                  discharge_state{}.at_settlement(peer, false, true) == outcome_action::defer);
}

TEST(LinkSwitches, TheFirstAcquirerCountsOnlyIfThePeerSetsIt)
{
    EXPECT_FALSE(identity_of({}, standard_peer, true).redelivered.has_value());
    EXPECT_FALSE(identity_of({}, standard_peer, true).came_before);
    EXPECT_EQ(identity_of({}, {.sets_first_acquirer = true}, false).redelivered, true);
    peer_profile const counting{.counts_returned_messages = true};
    EXPECT_TRUE(identity_of({}, counting, true).return_was_counted);
    EXPECT_FALSE(identity_of({}, counting, false).return_was_counted);
}

}  // namespace
}  // namespace sluice::client::detail::link_switches_test
