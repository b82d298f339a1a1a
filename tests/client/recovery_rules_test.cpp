// The rules that decide whether recovery gives up, tries the same host again, or moves to another.
#include "client/state/failure_rules.hpp"
#include "client/state/host_list.hpp"
#include "client/state/link_recovery.hpp"

#include <gmock/gmock.h>

#include <chrono>
#include <string>
#include <vector>

namespace sluice::client::detail::recovery_rules_test {
namespace {

using namespace std::chrono_literals;
using kind = recovery_action::kind;

failure failing(error code, std::string_view condition = {}, std::string description = {})
{
    failure why;
    why.code = code;
    why.error.condition = condition;
    why.error.description = std::move(description);
    return why;
}

TEST(RecoveryRules, AFailedPreconditionIsFinalOnlyIfItRefusesASetting)
{
    auto const refusal = [](std::string text) {
        return failing(error::link_refused, condition::precondition_failed, std::move(text));
    };
    EXPECT_TRUE(is_final(refusal("inequivalent arg 'x-queue-type' for queue 'orders'"), false));
    EXPECT_FALSE(is_final(refusal("stream 'orders' does not have a running replica"), false));
    EXPECT_FALSE(is_final(refusal("inequivalent arg 'x-queue-type' for queue 'orders'"), true));
}

TEST(RecoveryRules, ALimitOfThisSideIsNotTriedAgain)
{
    for (auto const code : {error::frame_too_large, error::message_size_exceeded}) {
        EXPECT_TRUE(is_final(failing(code), true));
        EXPECT_EQ(scope_of(failing(code), true), fault_scope::all);
        EXPECT_EQ(scope_of(failing(code), false), fault_scope::host);
    }
}

TEST(RecoveryRules, ARefusedOpenLeavesTheOtherHostsUnlessAnotherInstanceHasTakenOver)
{
    auto const refused = [](std::string_view condition) {
        return scope_of(failing(error::connection_closed_by_peer, condition), false);
    };
    EXPECT_EQ(refused(condition::not_found), fault_scope::host);
    EXPECT_EQ(refused(condition::link_stolen), fault_scope::all);
    EXPECT_EQ(refused(condition::connection_forced), fault_scope::moment);
}

TEST(RecoveryRules, AHostThatHasWorkedIsTriedAgainAfterATlsFailure)
{
    EXPECT_EQ(scope_of(failing(error::tls_handshake_failed), true), fault_scope::moment);
    EXPECT_EQ(scope_of(failing(error::tls_handshake_failed), false), fault_scope::host);
}

TEST(RecoveryRules, OnlyAPermanentFailureOfTheLoginSystemRulesOutAHost)
{
    EXPECT_EQ(scope_of(failing(error::sasl_system_error, {}, "outcome sys-perm"), false),
              fault_scope::host);
    EXPECT_EQ(scope_of(failing(error::sasl_system_error, {}, "outcome sys-temp"), false),
              fault_scope::moment);
}

TEST(RecoveryRules, AContainerIdInUseIsRecognisedByItsDescriptionToo)
{
    auto const is_in_use = [](std::string text) {
        return is_container_id_in_use(
            failing(error::connection_closed_by_peer, condition::invalid_field, std::move(text))
                .error);
    };
    EXPECT_TRUE(is_in_use("Client: shop already connected from tcp://127.0.0.1:40000"));
    EXPECT_FALSE(is_in_use("the idle timeout is too short"));
}

// ---- a link

failed_attempt detached(std::string_view condition)
{
    auto why = failing(error::link_detached_by_peer, condition);
    return {.is_link = true, .why = std::make_shared<failure const>(std::move(why))};
}

/// Whether a link asks for another host while the peer refuses 20 attaches with `condition`.
bool leaves_host_for(std::string_view condition)
{
    reconnect_options const options;
    peer_profile const peer;
    link_recovery link{&options, peer, 30s};
    link.on_attach({});
    link.on_attached({});
    for (clock_time now{}; now < 20s; now += 1s) {
        EXPECT_EQ(link.on_detached(detached(condition), now).what, kind::retry);
        if (link.on_timer(detached({}), false, now).what == kind::attach_elsewhere)
            return true;
        link.on_attach({});
    }
    return false;
}

TEST(RecoveryRules, ALinkLeavesAHostThatKeepsRefusingItButNotForAnotherInstancesLock)
{
    EXPECT_TRUE(leaves_host_for(condition::internal_error));
    EXPECT_FALSE(leaves_host_for(condition::resource_locked));
}

TEST(RecoveryRules, AFinalErrorInTheAnswerToItsOwnDetachIsNotRecoveredFrom)
{
    reconnect_options const options;
    peer_profile const peer;
    for (auto const how : {recovery_state::renewing, recovery_state::suspending}) {
        link_recovery link{&options, peer, 30s};
        link.on_attach({});
        link.on_attached({});
        link.on_interrupt(how);
        EXPECT_EQ(link.on_detached(detached(condition::resource_deleted), {}).what, kind::none);
    }
}

TEST(RecoveryRules, WithoutReconnectsALinkGivesUpIfItsRenewalCannotAttach)
{
    peer_profile const peer;
    link_recovery link{nullptr, peer, 30s};
    EXPECT_EQ(link.on_failed(detached(condition::resource_limit_exceeded), {}).what, kind::give_up);
}

// ---- the hosts that a peer advertises

value advertised(std::string host, value port, std::string scheme = {})
{
    return value_map{{symbol{"network-host"}, std::move(host)},
                     {symbol{"port"}, std::move(port)},
                     {symbol{"scheme"}, std::move(scheme)}};
}

/// One round through the list, from its current host. An asterisk marks TLS.
std::vector<std::string> round_of(host_list hosts)
{
    std::vector<std::string> names;
    for (std::size_t i = 0; i < hosts.size(); ++i, hosts.advance())
        names.push_back(hosts.current().url.host + (hosts.current().url.tls ? "*" : ""));
    return names;
}

host_list listing(bool tls)
{
    net::url first;
    first.host = "first";
    first.tls = tls;
    return host_list{{first}};
}

void advertise(host_list& hosts, value_list entries)
{
    hosts.learn(value_map{{symbol{"failover-server-list"}, std::move(entries)}});
}

TEST(RecoveryRules, AMalformedAdvertisedHostDoesNotHideTheOthers)
{
    auto hosts = listing(false);
    advertise(hosts, {value{"no map"}, advertised("negative", -1), advertised("large", 65'536),
                      advertised("text", "5672"), advertised("", 5672), advertised("good", 5672)});
    EXPECT_THAT(round_of(hosts), testing::ElementsAre("first", "good"));
}

TEST(RecoveryRules, AnAdvertisedHostCanAddTlsButNotRemoveIt)
{
    value_list const entries{advertised("a", 5671, "amqps"), advertised("b", 5672, "amqp"),
                             advertised("c", 5672)};
    auto plain = listing(false);
    advertise(plain, entries);
    EXPECT_THAT(round_of(plain), testing::ElementsAre("first", "a*", "b", "c"));
    auto secure = listing(true);
    advertise(secure, entries);
    EXPECT_THAT(round_of(secure), testing::ElementsAre("first*", "a*", "c*"));
}

TEST(RecoveryRules, TheAdvertisedHostInUseStaysWhenItAdvertisesOthers)
{
    auto hosts = listing(false);
    advertise(hosts, {advertised("a", 5672), advertised("b", 5672)});
    hosts.advance();
    hosts.advance();
    advertise(hosts, {advertised("c", 5672)});
    EXPECT_THAT(round_of(hosts), testing::ElementsAre("b", "c", "first"));
}

TEST(RecoveryRules, AfterALongCalmEveryOtherHostIsTriedAtOnceAgain)
{
    move_pacing pacing;
    EXPECT_TRUE(pacing.try_move(2, 1s));
    EXPECT_FALSE(pacing.try_move(2, 2s));
    EXPECT_TRUE(pacing.try_move(2, 10s));
    EXPECT_TRUE(pacing.try_move(3, 1h));
    EXPECT_TRUE(pacing.try_move(3, 1h));
    EXPECT_FALSE(pacing.try_move(3, 1h));
}

}  // namespace
}  // namespace sluice::client::detail::recovery_rules_test
